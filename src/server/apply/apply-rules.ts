/**
 * The cases in which etcd versions apply the same entry differently. The cluster version selects the rules, because it
 * is replicated state; docs/reference/compatibility.md lists the consequences for mixed-version clusters.
 */
import { isV37OrLater, type Version } from "../../membership/version.ts";
import type { TxnRules } from "../../mvcc/txn-plan.ts";

export interface ApplyRules extends TxnRules {
  readonly authStatusNeedsAdmin: boolean;
  /** See auth/permission-tree.ts. */
  readonly ordersPermissionsByEnd: boolean;
}

/** Up to 3.6, all members but the proposer drop the top-level ranges of a transaction before any check. */
const etcd36: ApplyRules = {
  checksTopRanges: false,
  checksPutsFirst: false,
  checksLeaseFirst: false,
  authStatusNeedsAdmin: true,
  ordersPermissionsByEnd: false,
};

const etcd35: ApplyRules = { ...etcd36, checksPutsFirst: true };

const etcd37: ApplyRules = {
  checksTopRanges: true,
  checksPutsFirst: false,
  checksLeaseFirst: true,
  authStatusNeedsAdmin: false,
  ordersPermissionsByEnd: true,
};

/** A cluster that has not decided on its version follows 3.6. */
export function applyRulesOf(clusterVersion: Version | undefined): ApplyRules {
  if (isV37OrLater(clusterVersion)) return etcd37;
  return clusterVersion?.minor === 5 ? etcd35 : etcd36;
}
