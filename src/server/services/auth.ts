/**
 * `etcdserverpb.Auth`: users and roles. Every request goes through Raft, including reads. Passwords are never proposed:
 * an entry contains a bcrypt hash, or the name of a user whose password was verified.
 */
import { isUtf8 } from "node:buffer";
import { checkNameLength } from "../../auth/auth-rows.ts";
import { promised } from "../../base/promised.ts";
import { assert } from "../../base/assert.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { isV37OrLater } from "../../membership/version.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  decodeName,
  decodeWithNames,
  encodeName,
  encodeWithNames,
  type GeneratedCodec,
} from "../../wire/exact-names.ts";
import { Permission, Permission_Type } from "../../wire/gen/authpb/auth.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { encodeWithList } from "../../wire/long-list.ts";
import { encodeUserAdd, unknownOptionsOf } from "../../wire/user-add.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import type { ApplyResult, AuthOutcome, AuthResult } from "../contract/apply-result.ts";
import type { PasswordCaller, ProposalCallback } from "../contract/member.ts";
import type { MessageCodec, ServiceContext } from "./service-context.ts";
import type { UnmeteredKind } from "./proposer.ts";
import type { MethodRegistry } from "./token-gate.ts";

interface HeaderOnly {
  header: rpc.ResponseHeader | undefined;
}

export class AuthService {
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
  }

  register(server: MethodRegistry): void {
    this.#registerPasswords(server);
    this.#registerChanges(server);
    this.#registerQueries(server);
  }

  #registerPasswords(server: MethodRegistry): void {
    const unary = this.#unary.bind(this);
    server.unary(
      path("Authenticate"),
      unary(rpc.AuthenticateRequest, rpc.AuthenticateResponse, async ({ name, password }, reply, call) => {
        const { token, revision } = await this.#authenticate(name, password, call);
        reply({ header: this.#context.coldHeader(revision), token });
      }),
    );
    server.unary(
      path("UserAdd"),
      unary(rpc.AuthUserAddRequest, rpc.AuthUserAddResponse, async (request, reply, call, received) => {
        const unknownOptions = decodeRequest(unknownOptionsOf, received);
        checkNameLength(request.name);
        if (request.options?.noPassword !== true) await this.#hash(request, { call, requestBytes: received.length });
        const bytes = encodeUserAdd(request, unknownOptions);
        reply({ header: await this.#change("authUserAdd", bytes, call) });
      }),
    );
    server.unary(
      path("UserChangePassword"),
      unary(
        rpc.AuthUserChangePasswordRequest,
        rpc.AuthUserChangePasswordResponse,
        async (request, reply, call, raw) => {
          if (request.password !== "") await this.#hash(request, { call, requestBytes: raw.length });
          const bytes = encodeWithNames(rpc.AuthUserChangePasswordRequest, request);
          reply({ header: await this.#change("authUserChangePassword", bytes, call) });
        },
      ),
    );
  }

  #registerChanges(server: MethodRegistry): void {
    const change = <Request>(
      method: string,
      kind: UnmeteredKind,
      request: GeneratedCodec<Request>,
      response: GeneratedCodec<HeaderOnly>,
    ): void => {
      const handler = this.#unary(request, response, async (message, reply, call) => {
        reply({ header: await this.#change(kind, encodeWithNames(request, message), call) });
      });
      server.unary(path(method), handler);
    };
    change("AuthEnable", "authEnable", rpc.AuthEnableRequest, rpc.AuthEnableResponse);
    change("AuthDisable", "authDisable", rpc.AuthDisableRequest, rpc.AuthDisableResponse);
    change("UserDelete", "authUserDelete", rpc.AuthUserDeleteRequest, rpc.AuthUserDeleteResponse);
    change("UserGrantRole", "authUserGrantRole", rpc.AuthUserGrantRoleRequest, rpc.AuthUserGrantRoleResponse);
    change("UserRevokeRole", "authUserRevokeRole", rpc.AuthUserRevokeRoleRequest, rpc.AuthUserRevokeRoleResponse);
    server.unary(
      path("RoleAdd"),
      this.#unary(rpc.AuthRoleAddRequest, rpc.AuthRoleAddResponse, async (request, reply, call) => {
        checkNameLength(request.name);
        reply({ header: await this.#change("authRoleAdd", encodeWithNames(rpc.AuthRoleAddRequest, request), call) });
      }),
    );
    change("RoleDelete", "authRoleDelete", rpc.AuthRoleDeleteRequest, rpc.AuthRoleDeleteResponse);
    server.unary(
      path("RoleGrantPermission"),
      this.#unary(
        rpc.AuthRoleGrantPermissionRequest,
        rpc.AuthRoleGrantPermissionResponse,
        async (request, reply, call) => {
          await this.#checkGrant(request, call);
          const bytes = encodeWithNames(rpc.AuthRoleGrantPermissionRequest, request);
          reply({ header: await this.#change("authRoleGrantPermission", bytes, call) });
        },
      ),
    );
    change(
      "RoleRevokePermission",
      "authRoleRevokePermission",
      rpc.AuthRoleRevokePermissionRequest,
      rpc.AuthRoleRevokePermissionResponse,
    );
  }

  #registerQueries(server: MethodRegistry): void {
    const unary = this.#unary.bind(this);
    const header = ({ revision }: AuthResult): rpc.ResponseHeader => this.#context.coldHeader(revision);
    server.unary(
      path("AuthStatus"),
      unary(rpc.AuthStatusRequest, rpc.AuthStatusResponse, async (request, reply, call) => {
        const bytes = encodeWithNames(rpc.AuthStatusRequest, request);
        const result = await this.#propose("authStatus", bytes, call, "authStatus");
        reply({ header: header(result), enabled: result.enabled, authRevision: BigInt(result.authRevision) });
      }),
    );
    server.unary(
      path("UserGet"),
      unary(rpc.AuthUserGetRequest, rpc.AuthUserGetResponse, async (request, reply, call) => {
        const bytes = encodeWithNames(rpc.AuthUserGetRequest, request);
        const result = await this.#propose("authUserGet", bytes, call, "authNames");
        reply({ header: header(result), roles: [...result.names] });
      }),
    );
    server.unary(
      path("UserList"),
      unary(rpc.AuthUserListRequest, rpc.AuthUserListResponse, async (request, _reply, call) => {
        const bytes = encodeWithNames(rpc.AuthUserListRequest, request);
        const result = await this.#propose("authUserList", bytes, call, "authNames");
        this.#respondWithList(call, header(result), result.names, encodeName);
      }),
    );
    server.unary(
      path("RoleGet"),
      unary(rpc.AuthRoleGetRequest, rpc.AuthRoleGetResponse, async (request, _reply, call) => {
        const bytes = encodeWithNames(rpc.AuthRoleGetRequest, request);
        const result = await this.#propose("authRoleGet", bytes, call, "authPermissions");
        this.#respondWithList(call, header(result), result.permissions, (each) => Permission.encode(each).finish());
      }),
    );
    server.unary(
      path("RoleList"),
      unary(rpc.AuthRoleListRequest, rpc.AuthRoleListResponse, async (request, _reply, call) => {
        const bytes = encodeWithNames(rpc.AuthRoleListRequest, request);
        const result = await this.#propose("authRoleList", bytes, call, "authNames");
        this.#respondWithList(call, header(result), result.names, encodeName);
      }),
    );
  }

  /**
   * Creates a handler that preserves names that are not UTF-8. etcd 3.7 rejects such names, and cannot decode an entry
   * with one.
   */
  #unary<Request, Response>(
    request: GeneratedCodec<Request>,
    response: GeneratedCodec<Response>,
    handle: (
      request: Request,
      reply: (response: Response) => void,
      call: UnaryCall,
      bytes: Uint8Array,
    ) => Promise<void>,
  ): (call: UnaryCall, bytes: Uint8Array) => void {
    const decodeString = (bytes: Uint8Array): string => {
      if (isUtf8(bytes) || !isV37OrLater(this.#context.member.membership.clusterVersion)) return decodeName(bytes);
      throw new EtcdError("unmarshalling", { detail: "string field contains invalid UTF-8" });
    };
    const exact = <T>(codec: GeneratedCodec<T>): MessageCodec<T> => ({
      decode: (bytes) => decodeWithNames(codec, bytes, decodeString),
      encode: (message) => ({ finish: () => encodeWithNames(codec, message) }),
    });
    return this.#context.unary(exact(request), exact(response), handle);
  }

  /** Rejects a grant that would succeed without reducing access. Applying cannot, because upstream members apply it too. */
  async #checkGrant({ name, perm }: rpc.AuthRoleGrantPermissionRequest, call: UnaryCall): Promise<void> {
    if (perm === undefined || perm.permType === Permission_Type.READWRITE) return;
    const { member, callers } = this.#context;
    await promised((done) => member.readIndex(done, call, "applied"));
    // Applying rejects other callers, who must not learn the role's permissions.
    if (member.auth.isEnabled && !callers.isAdmin(call)) return;
    const check = member.auth.wouldKeepAccess(name, perm);
    if (await slicerOf(member.platform.clock).run("permission check", check))
      throw new EtcdError("permissionNotReplaced");
  }

  /** The list responses all consist of a header and the list in field 2. */
  #respondWithList<Item>(
    call: UnaryCall,
    header: rpc.ResponseHeader,
    items: readonly Item[],
    encode: (item: Item) => Uint8Array,
  ): void {
    const head = rpc.AuthUserListResponse.encode({ header, users: [] }).finish();
    const steps = encodeWithList(head, { field: 2, items, encode }, this.#context.meter);
    this.#context.respondInSlices(call, "auth list", steps);
  }

  /**
   * Checks the password against the stored hash, then assigns the token through Raft. Starts over if users changed in
   * between.
   */
  async #authenticate(name: string, password: string, call: UnaryCall): Promise<{ token: string; revision: number }> {
    const { member } = this.#context;
    if (member.dataDir.mayBeLastCopy) return this.#authenticateLocally(name, password, call);
    await promised((done) => member.readIndex(done, call));
    for (;;) {
      const checkedRevision = member.auth.revision;
      await this.#checkPassword(name, password, { call, requestBytes: name.length + password.length });
      const request = { name, password: "", simpleToken: member.auth.tokens.newPrefix() };
      const bytes = encodeWithNames(InternalAuthenticateRequest, request);
      const result = await this.#propose("authenticate", bytes, call, "authenticate");
      if (checkedRevision === member.auth.revision || call.cancelled) return result;
    }
  }

  /** Without Raft, so that root can save a snapshot of the last copy. No other member knows such a simple token. */
  async #authenticateLocally(
    name: string,
    password: string,
    call: UnaryCall,
  ): Promise<{ token: string; revision: number }> {
    const { auth, store } = this.#context.member;
    const checkedRevision = auth.revision;
    await this.#checkPassword(name, password, { call, requestBytes: name.length + password.length });
    if (checkedRevision !== auth.revision) return this.#authenticate(name, password, call);
    const token = auth.authenticate(name, { prefix: auth.tokens.newPrefix(), index: 0, isProposer: true });
    return { token, revision: store.currentRevision };
  }

  async #checkPassword(name: string, password: string, caller: PasswordCaller): Promise<void> {
    const { auth, passwords, platform } = this.#context.member;
    let stored: string | undefined;
    let rejection = new EtcdError("authFailed");
    try {
      stored = auth.passwordHashOf(name);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason === "authNotEnabled") throw error;
      rejection = error;
    }
    if (await passwords.matches(password, stored, name, caller)) return;
    const log = platform.log.withCaller("server/services/auth.ts");
    // An unknown name may be a password that was typed into the wrong field.
    const user = stored !== undefined || rejection.reason === "noPasswordUser" ? name : "<unknown user>";
    if (rejection.reason === "authFailed") log.info("invalid password", { "user-name": user });
    log.warn("invalid authentication was requested", { user, error: rejection });
    throw rejection;
  }

  async #hash(request: { password: string; hashedPassword: string }, caller: PasswordCaller): Promise<void> {
    const hash = await this.#context.member.passwords.hash(request.password, caller);
    request.hashedPassword = Buffer.from(hash).toString("base64");
    request.password = "";
  }

  async #change(kind: UnmeteredKind, request: Uint8Array, call: UnaryCall): Promise<rpc.ResponseHeader> {
    const { revision } = await this.#propose(kind, request, call, "authChange");
    return this.#context.coldHeader(revision);
  }

  #propose<Kind extends AuthOutcome["kind"]>(
    kind: UnmeteredKind,
    request: Uint8Array,
    call: UnaryCall,
    outcome: Kind,
  ): Promise<Extract<ApplyResult, { readonly kind: Kind }>> {
    const { member, proposer } = this.#context;
    return new Promise((resolve, reject) => {
      const settle: ProposalCallback = (error, result) => {
        if (error !== undefined) return reject(error);
        assert(result?.kind === outcome, "result of another kind of proposal");
        resolve(result as Extract<ApplyResult, { readonly kind: Kind }>);
      };
      // An Authenticate request has no token yet.
      if (kind === "authenticate") member.propose(kind, request, settle, call);
      else proposer.propose(call, kind, request, settle);
    });
  }
}

function path(method: string): string {
  return `/etcdserverpb.Auth/${method}`;
}
