/**
 * Rejects proposals when the applied index lags too far behind the commit index. @see etcd server/etcdserver/util.go,
 * `exceedsRequestLimit`
 */
import type { RequestKind } from "../../wire/hot/raft-request.ts";

/** Maximum number of committed entries that are not yet applied. */
const gapMax = 5_000;
/** The higher limit for requests that reduce load, with the `PriorityRequest` feature gate. */
const priorityGapMax = 10_000;

/** @param unapplied - entries that are committed and not applied. */
export function isTooFarBehind(unapplied: number, kind: RequestKind, hasPriorities: boolean): boolean {
  const isPriority = hasPriorities && kind === "leaseRevoke";
  return unapplied > (isPriority ? priorityGapMax : gapMax);
}
