/**
 * Observes every Raft node in the process by wrapping methods of the production classes, and reports to
 * {@link RaftInvariants}. The product has no hooks for this.
 */
import { hash } from "node:crypto";
import { updateCrc32c } from "../../src/base/crc32c.ts";
import { PeerTransport } from "../../src/peer/transport.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { Raft } from "../../src/raft/raft.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { Applied } from "../../src/server/consensus/applied.ts";
import { describeConfState } from "../../src/raft/describe.ts";
import { type ConfState, type Entry, MessageType } from "../../src/wire/raft/types.ts";
import type { RaftInvariants, ObservedEntry } from "../checkers/raft-invariants.ts";
import { type Undo, wrap } from "./wrap.ts";

/** @returns a function that ends the observation. */
export function observeRaft(invariants: RaftInvariants): Undo {
  const appliedBy = new WeakMap<RawNode, number>();
  /** The ID of the node that produced each ConfState. */
  const owners = new WeakMap<ConfState, bigint>();
  /** The last term in which each process campaigned. A candidate's vote for itself is never sent. */
  const campaigns = new WeakMap<PeerTransport, number>();
  const undos = [
    wrap(RawNode.prototype, "ready", function (this: RawNode, ready) {
      const result = ready.call(this);
      const { committedEntries, snapshot } = result;
      if (snapshot !== undefined) appliedBy.set(this, snapshot.metadata.index);
      if (committedEntries.length > 0) {
        invariants.committed(this.id, committedEntries.map(toCommittedEntry), appliedBy.get(this));
        appliedBy.set(this, committedEntries[committedEntries.length - 1].index);
      }
      return result;
    }),
    wrap(RaftLog.prototype, "append", function (this: RaftLog, append, entries) {
      if (entries.length > 0) invariants.appended(entries.map(toSeenEntry), this.term(entries[0].index - 1));
      return append.call(this, entries);
    }),
    wrap(Raft.prototype, "becomeLeader", function (this: Raft, becomeLeader) {
      const { log } = this;
      invariants.elected(this.id, this.term, {
        firstIndex: log.firstIndex(),
        lastIndex: log.lastIndex(),
        term: (index) => log.term(index),
      });
      becomeLeader.call(this);
    }),
    wrap(Raft.prototype, "maybeCommit", function (this: Raft, maybeCommit) {
      const hasMoved = maybeCommit.call(this);
      const { log, term, tracker } = this;
      if (hasMoved) {
        const { incoming } = tracker.config.voters;
        const matches = tracker.ordered.filter(({ id }) => incoming.has(id)).map(({ match }) => match);
        const index = log.committed;
        invariants.commitAdvanced(this.id, { term, index, entryTerm: log.term(index), matches });
      }
      return hasMoved;
    }),
    wrap(RawNode.prototype, "applyConfChange", function (this: RawNode, applyConfChange, change) {
      const confState = applyConfChange.call(this, change);
      owners.set(confState, this.id);
      return confState;
    }),
    wrap(Applied.prototype, "setConfState", function (this: Applied, setConfState, confState) {
      setConfState.call(this, confState);
      const id = owners.get(confState);
      // The ConfChange entry is still being applied, so `index` is the entry before it.
      if (id !== undefined) invariants.configured(id, this.index + 1, describeConfState(confState));
    }),
    wrap(PeerTransport.prototype, "send", function (this: PeerTransport, send, messages) {
      for (const { type, reject, from, to, term } of messages) {
        if (type === MessageType.Vote) campaigns.set(this, term);
        if (type !== MessageType.VoteResp || reject) continue;
        if (campaigns.get(this) === term) invariants.voted(from, term, from);
        invariants.voted(from, term, to);
      }
      send.call(this, messages);
    }),
  ];
  return () => undos.forEach((undo) => undo());
}

function toSeenEntry({ index, term, type, data }: Entry): ObservedEntry {
  return { index, term, digest: updateCrc32c(type, data) };
}

function toCommittedEntry(entry: Entry): ObservedEntry {
  return { ...toSeenEntry(entry), request: entry.data.length === 0 ? undefined : hash("sha256", entry.data, "base64") };
}
