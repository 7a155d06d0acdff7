/** Applies the requests about users and roles. Source: etcd server/etcdserver/apply/apply_auth.go. */
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Steps } from "../../base/steps.ts";
import { decodeWithNames } from "../../wire/exact-names.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import { encodedOptionsOf } from "../../wire/user-add.ts";
import type { AuthOutcome } from "../contract/apply-result.ts";
import { callerOf } from "./request-checks.ts";

/** A request about users and roles. */
export type AuthRequest = Extract<RaftRequest, { readonly payload: Uint8Array }>;

export class AuthApplier {
  readonly #auth: AuthStore;

  constructor(auth: AuthStore) {
    this.#auth = auth;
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
        const { name, simpleToken } = decodeWithNames(InternalAuthenticateRequest, payload);
        const token = auth.authenticate(name, { prefix: simpleToken, index: tokenIndex, isProposer });
        return { kind: "authenticate", token };
      }
      case "authUserAdd":
        auth.addUser(decodeWithNames(rpc.AuthUserAddRequest, payload), encodedOptionsOf(payload));
        return done;
      case "authUserDelete":
        auth.deleteUser(decodeWithNames(rpc.AuthUserDeleteRequest, payload).name);
        return done;
      case "authUserChangePassword":
        auth.changePassword(decodeWithNames(rpc.AuthUserChangePasswordRequest, payload));
        return done;
      case "authUserGrantRole":
        auth.grantRole(decodeWithNames(rpc.AuthUserGrantRoleRequest, payload));
        return done;
      case "authUserRevokeRole":
        auth.revokeRole(decodeWithNames(rpc.AuthUserRevokeRoleRequest, payload));
        return done;
      case "authRoleAdd":
        auth.addRole(decodeWithNames(rpc.AuthRoleAddRequest, payload).name);
        return done;
      case "authRoleDelete":
        yield* auth.deleteRole(decodeWithNames(rpc.AuthRoleDeleteRequest, payload).role);
        return done;
      case "authRoleGrantPermission":
        yield* auth.grantPermission(decodeWithNames(rpc.AuthRoleGrantPermissionRequest, payload));
        return done;
      case "authRoleRevokePermission":
        yield* auth.revokePermission(decodeWithNames(rpc.AuthRoleRevokePermissionRequest, payload));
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
        const { name } = decodeWithNames(rpc.AuthUserGetRequest, request.payload);
        if (name !== caller.username) auth.requireAdmin(caller);
        return { kind: "authNames", names: auth.rolesOf(name) };
      }
      default: {
        const { role } = decodeWithNames(rpc.AuthRoleGetRequest, request.payload);
        if (!auth.hasRole(caller.username, role)) auth.requireAdmin(caller);
        return { kind: "authPermissions", permissions: yield* auth.permissionsOf(role) };
      }
    }
  }
}

const done: AuthOutcome = { kind: "authChange" };
