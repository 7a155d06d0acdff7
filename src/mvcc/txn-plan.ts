/**
 * What happens before a transaction writes: all compares, nested ones too, are evaluated on the state before it, and the
 * operations on the chosen branches are checked in order. Source: etcd server/etcdserver/txn/txn.go, release 3.6.
 */
import { withItem } from "../base/short-list.ts";
import type { Steps } from "../base/steps.ts";
import { EtcdError } from "../wire/errors.ts";
import type { PutRequest, RangeRequest, TxnRequest } from "../wire/hot/types.ts";
import { holdsForKey, holdsForRange } from "./compare.ts";
import type { ReadView } from "./read-view.ts";

/** How a top-level range with an unreadable revision is handled. */
type TopRanges =
  /** Ignored: upstream drops top-level ranges on members where no client waits. */
  | "skip"
  /** The client gets the error, but the writes happen, as on the other members. */
  | "remember"
  | "throw";

export class TxnPlan {
  /** Whether each transaction's compares hold, depth first along the chosen branches. */
  path: boolean[] = [];
  /** What the client gets instead of the response, after everything is executed. */
  error: EtcdError | undefined;
  readonly #view: ReadView;
  readonly #topRanges: TopRanges;

  constructor(view: ReadView, topRanges: TopRanges) {
    this.#view = view;
    this.#topRanges = topRanges;
  }

  /** @throws {EtcdError} the first error, if any prevents the writes. */
  *add(txn: TxnRequest, isTop = true): Steps<void> {
    const view = this.#view;
    const { meter, counters } = view.core;
    let holds = true;
    for (let at = 0; holds && at < txn.compare.length; at++) {
      const compare = txn.compare[at];
      counters.ranges++;
      holds = compare.rangeEnd.length === 0 ? holdsForKey(view, compare) : yield* holdsForRange(view, compare);
      if (meter.spend()) yield;
    }
    this.path = withItem(this.path, holds);
    for (const op of holds ? txn.success : txn.failure) {
      if (op.kind === "txn") yield* this.add(op.txn, false);
      else if (op.kind === "put") this.#checkPut(op.put);
      else if (op.kind === "range") this.#checkRange(op.range, isTop ? this.#topRanges : "throw");
      if (meter.spend(1 / 4)) yield;
    }
  }

  #checkPut({ key, lease, ignoreValue, ignoreLease }: PutRequest): void {
    const { core, revision } = this.#view;
    if ((ignoreValue || ignoreLease) && !core.exists(key, revision)) throw this.error ?? new EtcdError("keyNotFound");
    if (lease !== 0n && !core.leases.has(lease)) throw this.error ?? new EtcdError("leaseNotFound");
  }

  /** Unlike a range request, a range in a transaction may not name a negative revision after a compaction. */
  #checkRange({ revision }: RangeRequest, handling: TopRanges): void {
    const view = this.#view;
    if (handling === "skip" || revision === 0) return;
    if (revision >= view.compactRevision && revision <= view.revision) return;
    this.error ??= new EtcdError(revision > view.revision ? "futureRevision" : "compacted");
    if (handling === "throw") throw this.error;
  }
}
