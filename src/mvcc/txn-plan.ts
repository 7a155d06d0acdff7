/**
 * Plans a transaction before it writes: evaluates all compares, including nested ones, on the state before the
 * transaction, and checks the operations on the chosen branches. The plan alone decides whether the transaction is
 * executed, so it must not depend on whether a client waits for the response. Source: etcd
 * server/etcdserver/txn/txn.go.
 */
import { withItem } from "../base/short-list.ts";
import type { Steps } from "../base/steps.ts";
import { EtcdError } from "../wire/errors.ts";
import type { PutRequest, RangeRequest, TxnRequest } from "../wire/hot/types.ts";
import { holdsForKey, holdsForRange } from "./compare.ts";
import type { ReadView } from "./read-view.ts";

/** The checks in which etcd's versions differ. */
export interface TxnRules {
  /** Whether a top-level range can reject a transaction. A nested range always can. */
  readonly checksTopRanges: boolean;
  /** Whether any put's error takes precedence over the error of an earlier range. */
  readonly checksPutsFirst: boolean;
  /** Whether a put reports a missing lease before a missing key. */
  readonly checksLeaseFirst: boolean;
}

export const allRangesChecked: TxnRules = { checksTopRanges: true, checksPutsFirst: false, checksLeaseFirst: false };

/**
 * @returns whether each transaction's compares hold, depth first along the chosen branches.
 * @throws {EtcdError} `compacted`, `futureRevision`, `keyNotFound`, `leaseNotFound`.
 */
export function* planTxn(view: ReadView, txn: TxnRequest, rules: TxnRules): Steps<boolean[]> {
  const plan: Plan = { view, rules, path: [], rangeError: undefined };
  yield* add(plan, txn, rules.checksTopRanges);
  if (plan.rangeError !== undefined) throw plan.rangeError;
  return plan.path;
}

/** Unlike a range request, a range in a transaction may not name a negative revision after a compaction. */
export function errorOfRange(view: ReadView, { revision }: RangeRequest): EtcdError | undefined {
  if (revision === 0 || (revision >= view.compactRevision && revision <= view.revision)) return undefined;
  return new EtcdError(revision > view.revision ? "futureRevision" : "compacted");
}

interface Plan {
  readonly view: ReadView;
  readonly rules: TxnRules;
  path: boolean[];
  rangeError: EtcdError | undefined;
}

function* add(plan: Plan, txn: TxnRequest, checksRanges: boolean): Steps<void> {
  const { view, rules } = plan;
  const { meter, counters } = view.core;
  let holds = true;
  for (let at = 0; holds && at < txn.compare.length; at++) {
    const compare = txn.compare[at];
    counters.ranges++;
    holds = holdsForKey(view, compare) ?? (yield* holdsForRange(view, compare));
    if (meter.spend()) yield;
  }
  plan.path = withItem(plan.path, holds);
  for (const op of holds ? txn.success : txn.failure) {
    if (op.kind === "txn") yield* add(plan, op.txn, true);
    else if (op.kind === "put") checkPut(plan, op.put);
    else if (op.kind === "range" && checksRanges) plan.rangeError ??= errorOfRange(view, op.range);
    if (plan.rangeError !== undefined && !rules.checksPutsFirst) throw plan.rangeError;
    if (meter.spend(1 / 4)) yield;
  }
}

function checkPut({ view, rules }: Plan, { key, lease, ignoreValue, ignoreLease }: PutRequest): void {
  const { core, revision } = view;
  const lacksKey = (ignoreValue || ignoreLease) && !core.exists(key, revision);
  const lacksLease = lease !== 0n && !core.leases.has(lease);
  if (lacksLease && (rules.checksLeaseFirst || !lacksKey)) throw new EtcdError("leaseNotFound");
  if (lacksKey) throw new EtcdError("keyNotFound");
}
