/** Bugs that linearizability allows: a write that takes effect late or out of order, and a misleading term in a response. */
import { Proposals } from "../../src/server/consensus/proposals.ts";
import { ServiceContext } from "../../src/server/services/service-context.ts";
import { HeaderEncoder } from "../../src/wire/hot/response-header.ts";
import { wrap } from "../world/wrap.ts";
import { type Mutation, type PlanHints, withLookup } from "./mutation.ts";

const ordering: PlanHints = { ordering: true, faults: ["compareHashes"], fills: false, collisions: "none" };

export const orderMutations = {
  "proposal-outlives-call": {
    description: "a queued or dead proposal is passed to Raft although its call has ended",
    hints: { faults: ["isolate"], fills: false, pace: { meanMs: 2_000, longestMs: 4_000 } },
    install: () =>
      wrap(Proposals.prototype, "propose", function (this: Proposals, propose, kind, bytes, done, now, owner, caller) {
        propose.call(this, kind, bytes, done, now, { cancelled: false, window: owner.window }, caller);
      }),
  },
  "queue-overtakes-repeats": {
    description: "queued proposals are passed to a new leader before those of the earlier term are decided",
    hints: { ...ordering, failovers: ["stalledLeaderKilled"] },
    install: () =>
      wrap(Proposals.prototype, "flush", function (this: Proposals, flush) {
        withLookup(
          () => undefined,
          () => flush.call(this),
        );
      }),
  },
  "repeats-after-later-write": {
    description: "a lost proposal is submitted again although a later one has been applied",
    hints: { ...ordering, failovers: ["lostProposals"] },
    install: () =>
      wrap(Proposals.prototype, "waiterOf", function (this: Proposals, waiterOf, id, entry) {
        // Only a repeatable proposal counts as the last one applied.
        return withLookup(
          (pending) => Object.assign(pending, { isRepeatable: false }),
          () => waiterOf.call(this, id, entry),
        );
      }),
  },
  "header-has-current-term": {
    description: "a response header has the member's current term, although the member has applied no entry of it",
    hints: { ...ordering, faults: ["isolate"], flags: ["--pre-vote=false"], pace: { meanMs: 3_000, longestMs: 4_000 } },
    install: () =>
      wrap(ServiceContext.prototype, "header", function (this: ServiceContext, _header, revision) {
        return new HeaderEncoder(this.member).encode(revision, this.member.raft.term);
      }),
  },
} as const satisfies Record<string, Mutation>;
