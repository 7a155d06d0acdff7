/** Applies the requests about users and roles. Source: etcd server/etcdserver/apply/apply_auth.go. */
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Steps } from "../../base/steps.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import type { RaftRequest } from "../../wire/hot/raft-request.ts";
import { decodeLeniently } from "../../wire/lenient-decode.ts";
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
   * @param tokenIndex - the log index in a simple token assigned by this entry.
   * @returns undefined for a read-only request without a local client.
   * @throws {EtcdError} the outcome for the proposer.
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
        const { name, simpleToken } = decodeLeniently(InternalAuthenticateRequest, payload);
        const token = auth.authenticate(name, { prefix: simpleToken, index: tokenIndex, isProposer });
        return { kind: "authenticate", token };
      }
      case "authUserAdd":
        auth.addUser(decodeLeniently(rpc.AuthUserAddRequest, payload), encodedOptionsOf(payload));
        return done;
      case "authUserDelete":
        auth.deleteUser(decodeLeniently(rpc.AuthUserDeleteRequest, payload).name);
        return done;
      case "authUserChangePassword":
        auth.changePassword(decodeLeniently(rpc.AuthUserChangePasswordRequest, payload));
        return done;
      case "authUserGrantRole":
        auth.grantRole(decodeLeniently(rpc.AuthUserGrantRoleRequest, payload));
        return done;
      case "authUserRevokeRole":
        auth.revokeRole(decodeLeniently(rpc.AuthUserRevokeRoleRequest, payload));
        return done;
      case "authRoleAdd":
        auth.addRole(decodeLeniently(rpc.AuthRoleAddRequest, payload).name);
        return done;
      case "authRoleDelete":
        yield* auth.deleteRole(decodeLeniently(rpc.AuthRoleDeleteRequest, payload).role);
        return done;
      case "authRoleGrantPermission":
        yield* auth.grantPermission(decodeLeniently(rpc.AuthRoleGrantPermissionRequest, payload));
        return done;
      case "authRoleRevokePermission":
        yield* auth.revokePermission(decodeLeniently(rpc.AuthRoleRevokePermissionRequest, payload));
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
        const { name } = decodeLeniently(rpc.AuthUserGetRequest, request.payload);
        if (name !== caller.username) auth.authorizer.requireAdmin(caller);
        return { kind: "authNames", names: auth.rolesOf(name) };
      }
      default: {
        const { role } = decodeLeniently(rpc.AuthRoleGetRequest, request.payload);
        if (!auth.hasRole(caller.username, role)) auth.authorizer.requireAdmin(caller);
        return { kind: "authPermissions", permissions: yield* auth.permissionsOf(role) };
      }
    }
  }
}

const done: AuthOutcome = { kind: "authChange" };
