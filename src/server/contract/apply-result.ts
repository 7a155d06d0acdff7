/**
 * The result of applying an entry, for its proposer. `revision` is the value for the response header. Bytes are views
 * of what the store keeps, valid only during the current event loop iteration.
 */
import type { RowPin } from "../../mvcc/read-view.ts";
import type { AlarmMember } from "../../alarm/alarm-store.ts";
import type { Permission } from "../../wire/gen/authpb/auth.ts";
import type { DeleteRangeResponse, PutResponse, TxnResponse } from "../../wire/hot/types.ts";

export type ApplyResult =
  | PutResult
  | DeleteRangeResult
  | TxnResult
  | CompactionResult
  | LeaseGrantResult
  | LeaseResult
  | AlarmResult
  | AuthResult
  | MembershipResult;

export interface PutResult {
  readonly kind: "put";
  readonly revision: number;
  readonly response: PutResponse;
  readonly pin?: RowPin | undefined;
}

export interface DeleteRangeResult {
  readonly kind: "deleteRange";
  readonly revision: number;
  readonly response: DeleteRangeResponse;
  /** Released after the proposer's callback, which must retain it to read deferred pairs later. */
  readonly pin?: RowPin | undefined;
}

export interface TxnResult {
  readonly kind: "txn";
  readonly revision: number;
  readonly response: TxnResponse;
  /** Released after the proposer's callback, which must retain it to read deferred pairs later. */
  readonly pin?: RowPin | undefined;
}

export interface CompactionResult {
  readonly kind: "compaction";
  readonly revision: number;
  /** Calls back once the rows are durably deleted from the backend. `physical` requests respond at that point. */
  whenPhysicallyDone(callback: () => void): void;
}

export interface LeaseGrantResult {
  readonly kind: "leaseGrant";
  readonly revision: number;
  readonly leaseId: bigint;
  /** The granted TTL, which is at least the minimum. */
  readonly ttlSeconds: number;
}

export interface LeaseResult {
  readonly kind: "leaseRevoke" | "leaseCheckpoint";
  readonly revision: number;
}

export interface AlarmResult {
  readonly kind: "alarm";
  /** The listed alarms, or the alarm that was activated or deactivated. */
  readonly alarms: readonly AlarmMember[];
}

/** The result of a request about users or roles. */
export type AuthResult = AuthOutcome & { readonly revision: number };

export type AuthOutcome =
  | { readonly kind: "authChange" }
  /** The token is empty if no local client waits for it. */
  | { readonly kind: "authenticate"; readonly token: string }
  | { readonly kind: "authStatus"; readonly enabled: boolean; readonly authRevision: number }
  /** Users, roles, or the roles of a user. */
  | { readonly kind: "authNames"; readonly names: readonly string[] }
  | { readonly kind: "authPermissions"; readonly permissions: readonly Permission[] };

export interface MembershipResult {
  readonly kind:
    | "clusterVersionSet"
    | "clusterMemberAttrSet"
    | "downgradeInfoSet"
    | "downgradeVersionTest"
    | "confChange";
}
