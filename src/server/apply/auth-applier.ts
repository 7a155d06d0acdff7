/**
 * Checks the permissions of an entry's caller against the state at that entry, which is the same on every member, and
 * applies the requests about users and roles.
 *
 * On members that did not propose a transaction, etcd drops its top-level ranges before checking permissions, because
 * no response is needed. Such a range therefore cannot decide whether the transaction is applied. On the proposer, a
 * forbidden range replaces the response with an error but does not prevent the writes. Source: etcd
 * server/etcdserver/apply/apply_auth.go.
 */
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Caller } from "../../auth/caller.ts";
import {
  type LeasedKeys,
  requireDeleteRange,
  requireLeaseWrite,
  requirePut,
  requireTopRanges,
  requireTxn,
} from "../../auth/request-permissions.ts";
import type { Steps } from "../../base/steps.ts";
import type { Membership } from "../../membership/membership.ts";
import { isNew } from "../../membership/version.ts";
import { EtcdError } from "../../wire/errors.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import type { RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import type { AuthOutcome } from "../contract/apply-result.ts";

/** A request about users and roles. */
export type AuthRequest = Extract<RaftRequest, { readonly payload: Uint8Array }>;

export interface AuthApplierParts {
  readonly auth: AuthStore;
  readonly leases: LeasedKeys;
  readonly membership: Pick<Membership, "clusterVersion">;
}

export class AuthApplier {
  readonly #auth: AuthStore;
  readonly #leases: LeasedKeys;
  readonly #membership: Pick<Membership, "clusterVersion">;

  constructor({ auth, leases, membership }: AuthApplierParts) {
    this.#auth = auth;
    this.#leases = leases;
    this.#membership = membership;
  }

  get isEnabled(): boolean {
    return this.#auth.isEnabled;
  }

  /**
   * Whether the caller of an entry may do what it asks for. Requires {@link isEnabled}.
   *
   * @throws {EtcdError} the rejection, the same on every member.
   */
  *requirePermission(request: RaftRequest): Steps<void> {
    const caller = callerOf(request);
    switch (request.kind) {
      case "put":
        return yield* requirePut(this.#auth, this.#leases, caller, request.put);
      case "deleteRange":
        return requireDeleteRange(this.#auth, caller, request.deleteRange);
      case "txn":
        return yield* requireTxn(this.#auth, this.#leases, caller, withoutTopRanges(request.txn));
      case "leaseRevoke":
        return yield* requireLeaseWrite(this.#auth, this.#leases, caller, request.leaseRevoke.ID);
      case "authStatus":
        if (!isNew(this.#membership.clusterVersion)) this.#auth.requireAdmin(caller);
        return;
      case "authEnable":
      case "authDisable":
      case "authUserAdd":
      case "authUserDelete":
      case "authUserChangePassword":
      case "authUserGrantRole":
      case "authUserRevokeRole":
      case "authUserList":
      case "authRoleAdd":
      case "authRoleDelete":
      case "authRoleGrantPermission":
      case "authRoleRevokePermission":
      case "authRoleList":
        return this.#auth.requireAdmin(caller);
      default:
    }
  }

  /** The error that replaces the response to a permitted transaction; undefined if there is none. */
  topRangeRefusal(request: RaftRequest, txn: TxnRequest): EtcdError | undefined {
    if (!this.#auth.isEnabled) return undefined;
    try {
      requireTopRanges(this.#auth, callerOf(request), txn);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return error;
    }
    return undefined;
  }

  /**
   * @param tokenIndex - what a token assigned by this entry names.
   * @returns undefined for a read-only request without a local client. @throws {EtcdError} the outcome for the
   *   proposer.
   */
  *apply(request: AuthRequest, tokenIndex: number, isProposer: boolean): Steps<AuthOutcome | undefined> {
    const auth = this.#auth;
    const { payload } = request;
    switch (request.kind) {
      case "authEnable":
        auth.enable();
        return done;
      case "authDisable":
        auth.disable();
        return done;
      case "authenticate": {
        const { name, simpleToken } = InternalAuthenticateRequest.decode(payload);
        const token = auth.authenticate(name, { prefix: simpleToken, index: tokenIndex, isProposer });
        return { kind: "authenticate", token };
      }
      case "authUserAdd":
        auth.addUser(rpc.AuthUserAddRequest.decode(payload));
        return done;
      case "authUserDelete":
        auth.deleteUser(rpc.AuthUserDeleteRequest.decode(payload).name);
        return done;
      case "authUserChangePassword":
        auth.changePassword(rpc.AuthUserChangePasswordRequest.decode(payload));
        return done;
      case "authUserGrantRole":
        auth.grantRole(rpc.AuthUserGrantRoleRequest.decode(payload));
        return done;
      case "authUserRevokeRole":
        auth.revokeRole(rpc.AuthUserRevokeRoleRequest.decode(payload));
        return done;
      case "authRoleAdd":
        auth.addRole(rpc.AuthRoleAddRequest.decode(payload).name);
        return done;
      case "authRoleDelete":
        yield* auth.deleteRole(rpc.AuthRoleDeleteRequest.decode(payload).role);
        return done;
      case "authRoleGrantPermission":
        yield* auth.grantPermission(rpc.AuthRoleGrantPermissionRequest.decode(payload));
        return done;
      case "authRoleRevokePermission":
        yield* auth.revokePermission(rpc.AuthRoleRevokePermissionRequest.decode(payload));
        return done;
      default:
        return isProposer ? yield* this.#read(request) : undefined;
    }
  }

  *#read(request: AuthRequest): Steps<AuthOutcome> {
    const auth = this.#auth;
    const caller = callerOf(request);
    switch (request.kind) {
      case "authStatus":
        return { kind: "authStatus", enabled: auth.isEnabled, authRevision: auth.revision };
      case "authUserList":
        return { kind: "authNames", names: yield* auth.userNames() };
      case "authRoleList":
        return { kind: "authNames", names: yield* auth.roleNames() };
      case "authUserGet": {
        const { name } = rpc.AuthUserGetRequest.decode(request.payload);
        if (name !== caller.username) auth.requireAdmin(caller);
        return { kind: "authNames", names: auth.rolesOf(name) };
      }
      default: {
        const { role } = rpc.AuthRoleGetRequest.decode(request.payload);
        if (!auth.hasRole(caller.username, role)) auth.requireAdmin(caller);
        return { kind: "authPermissions", permissions: yield* auth.permissionsOf(role) };
      }
    }
  }
}

const done: AuthOutcome = { kind: "authChange" };

function callerOf({ username, authRevision }: RaftRequest): Caller {
  return { username, revision: Number(authRevision) };
}

function withoutTopRanges(txn: TxnRequest): TxnRequest {
  const keeps = (op: RequestOp): boolean => op.kind !== "range";
  return { compare: txn.compare, success: txn.success.filter(keeps), failure: txn.failure.filter(keeps) };
}
