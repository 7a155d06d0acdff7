/** Recognizes the requests under "Where upstream members disagree" in docs/reference/compatibility.md that can change keys. */
import { requireTopRanges } from "../../auth/request-permissions.ts";
import { runToCompletion } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import type { RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import { applyRulesOf } from "./apply-rules.ts";
import { callerOf } from "./request-checks.ts";
import type { MemberState } from "./state.ts";

/** etcd 3.5 and older patch releases skip some checks of permissions and alarms. */
const disputedReasons: readonly EtcdError["reason"][] = [
  "permissionDenied",
  "userEmpty",
  "authOldRevision",
  "noSpace",
  "corrupt",
];

export function isDisputedRejection({ reason }: EtcdError): boolean {
  return disputedReasons.includes(reason);
}

/** Whether a top-level range is compacted, in the future or forbidden, which only its proposer may notice. Call it before applying. */
export function proposerMayReject(
  { membership, store, auth }: MemberState,
  request: RaftRequest,
  txn: TxnRequest,
): boolean {
  if (applyRulesOf(membership.clusterVersion).checksTopRanges) return false;
  const isUnreadable = (op: RequestOp): boolean =>
    op.kind === "range" &&
    op.range.revision !== 0 &&
    (op.range.revision < store.compactRevision || op.range.revision > store.currentRevision);
  if (txn.success.some(isUnreadable) || txn.failure.some(isUnreadable)) return true;
  try {
    if (auth.isEnabled) runToCompletion(requireTopRanges(auth.authorizer, callerOf(request), txn));
    return false;
  } catch (error) {
    if (error instanceof EtcdError) return true;
    throw error;
  }
}
