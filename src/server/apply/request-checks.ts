/**
 * The checks that reject a request before it has any effect, in etcd's order:
 *
 *     CORRUPT alarm ──► NOSPACE alarm ──► permissions
 *
 * They read only replicated state. Source: etcd server/etcdserver/apply.
 */
import { type AlarmStore, AlarmType } from "../../alarm/alarm-store.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Caller } from "../../auth/caller.ts";
import {
  type LeasedKeys,
  requireDeleteRange,
  requireLeaseWrite,
  requirePut,
  requireTxn,
} from "../../auth/request-permissions.ts";
import type { Steps } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import type { RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import type { ApplyRules } from "./apply-rules.ts";
import { txnCost } from "./quota.ts";

/** @throws {EtcdError} `corrupt`, `noSpace`. */
export function checkAlarms(alarms: AlarmStore, request: RaftRequest): void {
  if (alarms.isRaised(AlarmType.Corrupt) && blockedByCorruption.has(request.kind)) throw new EtcdError("corrupt");
  if (alarms.isRaised(AlarmType.NoSpace) && needsSpace(request)) throw new EtcdError("noSpace");
}

/** Requires that authentication is enabled. @throws {EtcdError} */
export function* checkPermissions(
  auth: AuthStore,
  leases: LeasedKeys,
  request: RaftRequest,
  rules: ApplyRules,
): Steps<void> {
  const caller = callerOf(request);
  switch (request.kind) {
    case "put":
      return yield* requirePut(auth.authorizer, leases, caller, request.put);
    case "deleteRange":
      return yield* requireDeleteRange(auth.authorizer, caller, request.deleteRange);
    case "txn": {
      const txn = rules.checksTopRanges ? request.txn : withoutTopRanges(request.txn);
      return yield* requireTxn(auth.authorizer, leases, caller, txn);
    }
    case "leaseRevoke":
      return yield* requireLeaseWrite(auth.authorizer, leases, caller, request.leaseRevoke.ID);
    case "authStatus":
      if (rules.authStatusNeedsAdmin) auth.authorizer.requireAdmin(caller);
      return;
    default:
      if (adminOnly.has(request.kind)) auth.authorizer.requireAdmin(caller);
  }
}

export function callerOf({ username, authRevision }: RaftRequest): Caller {
  return { username, revision: Number(authRevision) };
}

const blockedByCorruption = new Set<RaftRequest["kind"]>([
  "put",
  "deleteRange",
  "txn",
  "compaction",
  "leaseGrant",
  "leaseRevoke",
]);

const adminOnly = new Set<RaftRequest["kind"]>([
  "authEnable",
  "authDisable",
  "authUserAdd",
  "authUserDelete",
  "authUserChangePassword",
  "authUserGrantRole",
  "authUserRevokeRole",
  "authUserList",
  "authRoleAdd",
  "authRoleDelete",
  "authRoleGrantPermission",
  "authRoleRevokePermission",
  "authRoleList",
]);

function needsSpace(request: RaftRequest): boolean {
  return (
    request.kind === "put" || request.kind === "leaseGrant" || (request.kind === "txn" && txnCost(request.txn) > 0)
  );
}

function withoutTopRanges(txn: TxnRequest): TxnRequest {
  const isNotRange = (op: RequestOp): boolean => op.kind !== "range";
  return { compare: txn.compare, success: txn.success.filter(isNotRange), failure: txn.failure.filter(isNotRange) };
}
