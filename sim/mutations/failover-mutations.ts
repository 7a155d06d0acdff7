/** Each mutation removes one condition for submitting a proposal again, or for an early election. */
import { RawNode } from "../../src/raft/raw-node.ts";
import { Consensus } from "../../src/server/consensus/consensus.ts";
import { LeaderLoss } from "../../src/server/consensus/leader-loss.ts";
import { Proposals } from "../../src/server/consensus/proposals.ts";
import { MessageType, NONE } from "../../src/wire/raft/types.ts";
import type { Failover } from "../plan/failovers.ts";
import { wrap } from "../world/wrap.ts";
import { type Mutation, type PlanHints, withLookup } from "./mutation.ts";

export const failoverMutations = {
  "bound-term-ignored": {
    description: "the receiver of a proposal ignores the term to which it is bound",
    hints: only("lateProposals"),
    install: () =>
      wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
        return receive.call(this, message.type === MessageType.Prop ? { ...message, term: 0 } : message);
      }),
  },
  "repeats-unbound": {
    description: "a proposal that was sent without a term is submitted again",
    hints: only("lateProposals"),
    install: () =>
      wrap(RawNode.prototype, "proposeBatch", function (this: RawNode, proposeBatch, entries) {
        proposeBatch.call(this, entries, false);
      }),
  },
  "repeats-on-new-leader": {
    description: "a proposal is submitted again when the leader changes, before an entry of its term is applied",
    hints: only("missedCommits"),
    install: () =>
      wrap(Consensus.prototype, "beginCycle", function (this: Consensus, beginCycle, nowMs) {
        if (this.node.lead !== NONE) this.proposals.termApplied(this.node.term);
        beginCycle.call(this, nowMs);
      }),
  },
  "repeats-after-snapshot": {
    description: "a proposal is submitted again although an installed snapshot may contain it",
    hints: only("missedCommits", "--snapshot-count=5", "--snapshot-catchup-entries=2"),
    install: () => wrap(Proposals.prototype, "entriesSkipped", () => undefined),
  },
  "repeats-applied": {
    description: "an applied proposal is submitted again while its response waits for the NOSPACE alarm",
    hints: only("overQuota"),
    install: () =>
      wrap(Proposals.prototype, "waiterOf", function (this: Proposals, waiterOf, id, entry) {
        // `waiterOf` marks a copy of the proposal, and does not count it as the last one applied.
        return withLookup(
          (pending) => ({ ...pending, isRepeatable: false }),
          () => waiterOf.call(this, id, entry),
        );
      }),
  },
  "elects-in-leader-lease": {
    description: "followers replace a leader that refuses connections before its leader lease has ended",
    hints: only("proxyRestart", "--pre-vote=true"),
    install: () =>
      wrap(LeaderLoss.prototype, "streamOpened", function (this: LeaderLoss, streamOpened, peerId) {
        streamOpened.call(this, peerId, 1);
      }),
  },
} as const satisfies Record<string, Mutation>;

function only(failover: Failover, ...flags: string[]): PlanHints {
  return { failovers: [failover], faults: ["compareHashes"], fills: false, collisions: "none", flags };
}
