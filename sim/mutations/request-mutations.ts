/** Bugs on a request's way through Raft: what is proposed, what is applied, and which caller gets the result. */
import { RawNode } from "../../src/raft/raw-node.ts";
import { Applier } from "../../src/server/apply/applier.ts";
import { decodeEntryRequest } from "../../src/server/apply/entry-request.ts";
import { Consensus } from "../../src/server/consensus/consensus.ts";
import { Proposals } from "../../src/server/consensus/proposals.ts";
import { noCall } from "../../src/server/contract/member.ts";
import { EtcdMember } from "../../src/server/etcd-member.ts";
import { EtcdError } from "../../src/wire/errors.ts";
import { decodeTxnRequest } from "../../src/wire/hot/txn-request.ts";
import type { RequestOp } from "../../src/wire/hot/types.ts";
import { repeatRequestIds } from "../world/colliding-ids.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import type { Mutation, PlanHints } from "./mutation.ts";

const colliding: PlanHints = { collisions: "counters", faults: ["compareHashes"], fills: false };
const recentEntriesMax = 16;

export const requestMutations = {
  "applies-local-request": {
    description:
      "a member applies its own pending transaction instead of another member's entry with the same request ID",
    hints: colliding,
    install: () => {
      let local: Uint8Array | undefined;
      const unmatch = matchByIdAlone((entry) => (local = entry));
      const unwrap = wrap(Applier.prototype, "apply", function (this: Applier, apply, request, ...rest) {
        const own = local && decodeEntryRequest(local);
        local = undefined;
        return apply.call(this, own?.kind === "txn" && request.kind === "txn" ? own : request, ...rest);
      });
      return () => [unwrap, unmatch].forEach((undo) => undo());
    },
  },
  "result-of-another-request": {
    description: "a caller gets the result of another member's entry with the same request ID",
    hints: colliding,
    install: () => matchByIdAlone(() => undefined),
  },
  "predictable-request-ids": {
    description:
      "request counters do not start at random, so identical requests on two members become identical entries",
    hints: { ...colliding, collisions: "clocks" },
    disabledInvariant: "applied once",
    install: () => repeatRequestIds(true),
  },
  "txn-checked-on-stale-state": {
    description: "a member rejects a transaction as a future revision by its local state, without a ReadIndex",
    hints: { faults: ["badNetwork"], fills: false, pace: { meanMs: 1_000, longestMs: 3_000 } },
    install: () =>
      wrap(EtcdMember.prototype, "propose", function (this: EtcdMember, propose, kind, request, callback, ...rest) {
        const isFuture = (op: RequestOp): boolean =>
          op.kind === "txn"
            ? op.txn.success.some(isFuture)
            : op.kind === "range" && op.range.revision > this.store.currentRevision;
        if (kind !== "txn" || !decodeTxnRequest(request).success.some(isFuture))
          propose.call(this, kind, request, callback, ...rest);
        else callback(new EtcdError("futureRevision"), undefined);
      }),
  },
  "former-leader-revokes": {
    description: "the revocation of an expired lease outlives the leader's term and is forwarded to the next leader",
    hints: { faults: ["fullWriteBuffer"], fills: false, pace: { meanMs: 2_000, longestMs: 3_000 } },
    install: () =>
      wrap(
        Consensus.prototype,
        "proposeAsLeader",
        function (this: Consensus, _proposeAsLeader, kind, request, callback, caller) {
          this.propose(kind, request, callback, noCall, caller);
        },
      ),
  },
} as const satisfies Record<string, Mutation>;

/**
 * Matches a waiter with any entry of the same kind that has its ID. Another kind would crash the response's encoder before
 * a checker sees anything.
 *
 * @param onMismatch - receives the entry that the waiter proposed.
 */
function matchByIdAlone(onMismatch: (entry: Uint8Array) => void): Undo {
  let recent: Uint8Array[] = [];
  const undos = [
    wrap(RawNode.prototype, "proposeBatch", function (this: RawNode, proposeBatch, entries, isBound) {
      recent = [...recent, ...entries].slice(-recentEntriesMax);
      proposeBatch.call(this, entries, isBound);
    }),
    wrap(Proposals.prototype, "waiterOf", function (this: Proposals, waiterOf, id, data) {
      const own = recent.find((entry) => entry !== data && waiterOf.call(this, id, entry) >= 0);
      if (own === undefined || !haveSameKind(own, data)) return waiterOf.call(this, id, data);
      onMismatch(own);
      return waiterOf.call(this, id, own);
    }),
  ];
  return () => undos.forEach((undo) => undo());
}

function haveSameKind(a: Uint8Array, b: Uint8Array): boolean {
  return decodeEntryRequest(a).kind === decodeEntryRequest(b).kind;
}
