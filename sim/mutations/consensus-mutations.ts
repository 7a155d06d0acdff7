/** Bugs in Raft and in the peer protocol. Those in voting and fsync are in `mutations.ts`. */
import { PeerClient } from "../../src/peer/client.ts";
import { PeerTransport } from "../../src/peer/transport.ts";
import { Raft } from "../../src/raft/raft.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { Tracker } from "../../src/raft/tracker.ts";
import { HistoryCheck } from "../../src/server/cluster/identity/history-check.ts";
import { ReadIndex } from "../../src/server/consensus/read-index.ts";
import { SoleVoter } from "../../src/server/consensus/sole-voter.ts";
import { ConfChangeType, type Message, MessageType, NONE } from "../../src/wire/raft/types.ts";
import { wrap } from "../world/wrap.ts";
import { every, type Mutation, partitions } from "./mutation.ts";

export const consensusMutations = {
  "learner-counts": {
    description: "a learner's match index counts toward the quorum",
    hints: { faults: ["grow", "replace", "cut", "isolate"], pace: { meanMs: 700, longestMs: 6_000 } },
    install: () =>
      wrap(Tracker.prototype, "committedIndex", function (this: Tracker) {
        const matches = this.ordered.map(({ match }) => match).sort((one, other) => other - one);
        return matches[this.config.voters.incoming.size >> 1] ?? 0;
      }),
  },
  "commit-of-older-term": {
    description: "a leader commits entries of earlier terms by counting replicas",
    hints: { faults: ["isolate", "cut", "kill", "moveLeader"], pace: { meanMs: 900, longestMs: 3_000 } },
    install: () => {
      const undos = [
        wrap(RaftLog.prototype, "maybeCommit", function (this: RaftLog, _maybeCommit, _term, index) {
          if (index <= this.committed) return false;
          this.commitTo(index);
          return true;
        }),
        // With one entry per message, followers acknowledge entries of earlier terms separately.
        wrap(RaftLog.prototype, "entries", function (this: RaftLog, entries, index) {
          return entries.call(this, index, 0);
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
  "heartbeat-commits-all": {
    description: "heartbeats carry a commit index beyond the follower's match index",
    hints: { faults: partitions },
    install: () =>
      wrap(Raft.prototype, "send", function (this: Raft, send, message) {
        if (message.type === MessageType.Heartbeat) message.commit = this.log.committed;
        send.call(this, message);
      }),
  },
  "append-without-match": {
    description: "followers append without checking the term of the previous entry",
    hints: {
      faults: ["isolate", "moveLeader", "pause"],
      flags: ["--pre-vote=false"],
      pace: { meanMs: 250, longestMs: 2_500 },
    },
    install: () =>
      wrap(RaftLog.prototype, "maybeAppend", function (this: RaftLog, maybeAppend, term, index, entries, committed) {
        return maybeAppend.call(this, this.term(index) ?? term, index, entries, committed);
      }),
  },
  "missed-removal": {
    description: "a member occasionally ignores the removal of a peer, and still counts it in the quorum",
    hints: { faults: ["replace", "grow", "shrink", "kill"] },
    install: () => {
      const shouldTrigger = every(4);
      return wrap(RawNode.prototype, "applyConfChange", function (this: RawNode, applyConfChange, change) {
        const isRemoval = "nodeId" in change && change.type === ConfChangeType.RemoveNode;
        const isForgotten = isRemoval && change.nodeId !== this.id && shouldTrigger();
        return applyConfChange.call(this, isForgotten ? { ...change, nodeId: NONE } : change);
      });
    },
  },
  "snapshot-of-wrong-index": {
    description: "a snapshot is sent with an index that is one too high",
    hints: {
      faults: ["isolate", "powerFailure", "kill"],
      flags: ["--snapshot-count=20", "--snapshot-catchup-entries=5"],
    },
    install: () =>
      wrap(PeerTransport.prototype, "sendSnapshot", function (this: PeerTransport, sendSnapshot, message, image) {
        sendSnapshot.call(this, withNextIndex(message), image);
      }),
  },
  "read-before-applied": {
    description: "a linearizable read does not wait until the member has applied the read index",
    hints: { faults: ["slow", "slowDisk", "isolate", "badNetwork"] },
    install: () =>
      wrap(ReadIndex.prototype, "confirm", function (this: ReadIndex, confirm, context) {
        confirm.call(this, context, 0);
      }),
  },
  "removed-leader-reads": {
    description:
      "the removed leader of two members serves reads without a quorum, and the other member campaigns immediately",
    hints: { members: 2, faults: ["shrink", "grow"], fills: false },
    disabledInvariant: "leader lease",
    install: () => {
      const undos = [
        wrap(Tracker.prototype, "isSoleVoter", function (this: Tracker) {
          return this.config.voters.incoming.size === 1;
        }),
        wrap(SoleVoter.prototype, "mayHaveRemovedLeader", () => false),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
  "pair-of-five-reads": {
    description: "a leader and the voter that asks confirm a read in a cluster of any size",
    hints: { members: 5, faults: ["drift"], failovers: ["leaderInMinority"], fills: false, ordering: true },
    install: () =>
      wrap(Tracker.prototype, "isQuorumPair", function (this: Tracker, _isQuorumPair, one, other) {
        return one !== other && this.config.voters.has(one) && this.config.voters.has(other);
      }),
  },
  "empty-member-votes": {
    description: "a member with an empty volume does not learn from its peers that its ID has been used",
    hints: { faults: ["lostVolume"], fills: false, pace: { meanMs: 2_000, longestMs: 1_000 } },
    install: () => {
      const undos = [
        wrap(PeerClient.prototype, "members", async function (this: PeerClient, members, ...request) {
          const cluster = await members.call(this, ...request);
          return { ...cluster, members: cluster.members.map((member) => ({ ...member, clientUrls: [] })) };
        }),
        wrap(HistoryCheck.prototype, "check", () => Promise.resolve("open")),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
} as const satisfies Record<string, Mutation>;

function withNextIndex(message: Message): Message {
  const { snapshot } = message;
  if (snapshot === undefined) return message;
  const { metadata } = snapshot;
  return { ...message, snapshot: { ...snapshot, metadata: { ...metadata, index: metadata.index + 1 } } };
}
