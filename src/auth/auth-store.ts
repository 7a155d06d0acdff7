/**
 * Users, roles and their permissions. This is replicated state: only applied log entries change it, and its rows are
 * identical to etcd's. The auth revision counts the changes. Permission checks are in authorizer.ts. Source: etcd
 * server/auth/store.go.
 */
import { asBuffer, compareBytes, equalBytes } from "../base/bytes.ts";
import { goSortInSteps } from "../base/go-sort.ts";
import { ShardedMap } from "../base/sharded-map.ts";
import { runToCompletion, type Steps, WorkMeter } from "../base/steps.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import { encodeName } from "../wire/exact-names.ts";
import {
  type Permission,
  Permission_Type as PermissionType,
  type Role,
  UserAddOptions,
} from "../wire/gen/authpb/auth.ts";
import type {
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
} from "../wire/gen/etcdserverpb/rpc.ts";
import {
  type AuthBackend,
  type AuthReader,
  checkNameLength,
  deleteRole,
  deleteUser,
  readEnabled,
  readNames,
  readRevision,
  readRole,
  readUser,
  type StoredUser,
  writeEnabled,
  writeRevision,
  writeRole,
  writeUser,
} from "./auth-rows.ts";
import { Authorizer, type AuthorizerOptions, type AuthState, type UserGrants } from "./authorizer.ts";
import { type Caller, rootRole, rootUser } from "./caller.ts";
import { keyInterval } from "./key-intervals.ts";
import { buildRoleAccess, loadRoleAccess, type RoleAccess } from "./role-access.ts";
import type { Tokens } from "./tokens.ts";

export interface AuthStoreOptions extends AuthorizerOptions {
  readonly tokens: Tokens;
  readonly meter?: WorkMeter;
  /** Returns the bcrypt hash. Only entries proposed by etcd before 3.5 contain plaintext passwords. */
  readonly hashPassword: (password: string) => string;
  /** Never receives a password, a hash or a token. */
  readonly info: (message: string, fields?: Readonly<Record<string, unknown>>) => void;
}

/** The permission that etcd reports for the root role, regardless of what is stored. */
const rootPermission: Permission = {
  permType: PermissionType.READWRITE,
  key: new Uint8Array(0),
  rangeEnd: Uint8Array.of(0),
};

export class AuthStore implements AuthState {
  readonly tokens: Tokens;
  readonly meter: WorkMeter;
  readonly authorizer: Authorizer;
  #roles = new ShardedMap<string, RoleAccess>();
  readonly #backend: AuthBackend;
  readonly #options: AuthStoreOptions;
  #isEnabled = false;
  #revision = 0;

  private constructor(backend: AuthBackend, options: AuthStoreOptions) {
    this.#backend = backend;
    this.#options = options;
    this.tokens = options.tokens;
    this.meter = options.meter ?? new WorkMeter();
    this.authorizer = new Authorizer(this, options);
  }

  /** Writes the initial revision if none exists. etcd also does this outside the Raft log, when a member first starts. */
  static *load(backend: AuthBackend, options: AuthStoreOptions): Steps<AuthStore> {
    const store = new AuthStore(backend, options);
    store.reload(yield* store.prepare(backend));
    if (store.#revision === 0) store.#incrementRevision();
    return store;
  }

  /** Runs {@link load} synchronously. */
  static open(backend: AuthBackend, options: AuthStoreOptions): AuthStore {
    return runToCompletion(AuthStore.load(backend, options));
  }

  /** Reads the roles of a database that is not in use yet, for {@link reload}. */
  prepare(reader: AuthReader): Steps<ShardedMap<string, RoleAccess>> {
    return loadRoleAccess(reader, this.meter);
  }

  /** Reloads the state after a snapshot has replaced the database. */
  reload(roles: ShardedMap<string, RoleAccess>): void {
    this.#roles = roles;
    // The entries that the snapshot covers may have changed a password or deleted a user.
    if (readRevision(this.#backend) !== this.#revision) this.tokens.invalidateAll();
    this.#isEnabled = readEnabled(this.#backend);
    this.#revision = readRevision(this.#backend);
    this.authorizer.clearCache();
  }

  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  /** Invariant: at least 1. */
  get revision(): number {
    return this.#revision;
  }

  /** Whether users and roles have never changed. Enabling authentication then needs a later revision. */
  get isUnused(): boolean {
    return this.#revision === 1;
  }

  grantsOf(username: string): UserGrants | undefined {
    const user = readUser(this.#backend, username);
    if (user === undefined) return undefined;
    return { isRoot: user.roles.includes(rootRole), roles: user.roles.flatMap((name) => this.#roles.get(name) ?? []) };
  }

  // Passwords and tokens

  /**
   * Returns a copy of the user's bcrypt hash.
   *
   * @throws {EtcdError} `authNotEnabled`, `authFailed` (no such user), `noPasswordUser`.
   */
  passwordHashOf(username: string): string {
    if (!this.#isEnabled) throw new EtcdError("authNotEnabled");
    const user = readUser(this.#backend, username);
    if (user === undefined) throw new EtcdError("authFailed");
    if (user.options?.noPassword === true) throw new EtcdError("noPasswordUser");
    return asBuffer(user.password).toString("latin1");
  }

  /** Returns the caller that a token identifies. @throws {EtcdError} `invalidAuthToken`. */
  callerOf(token: string): Caller {
    const caller = this.tokens.identify(token, this.#revision);
    if (caller === undefined) throw new EtcdError("invalidAuthToken");
    return caller;
  }

  /**
   * Applies an authentication; the password was checked before the entry was proposed.
   *
   * @returns the token.
   * @throws {EtcdError} `authNotEnabled`, `authFailed`, `verifyOnlyKey`.
   */
  authenticate(username: string, entry: { prefix: string; index: number; isProposer: boolean }): string {
    if (!this.#isEnabled) throw new EtcdError("authNotEnabled");
    const user = readUser(this.#backend, username);
    if (user === undefined || user.options?.noPassword === true) throw new EtcdError("authFailed");
    return this.tokens.assign({ username, revision: this.#revision, ...entry });
  }

  // Changes. Each increments the auth revision unless it throws or its comment states otherwise.

  /** Does not increment the revision. @throws {EtcdError} `rootUserNotExist`, `rootRoleNotExist`. */
  enable(): void {
    if (this.#isEnabled) return this.#options.info("authentication is already enabled; ignored auth enable request");
    const root = readUser(this.#backend, rootUser);
    if (root === undefined) throw new EtcdError("rootUserNotExist");
    if (!root.roles.includes(rootRole)) throw new EtcdError("rootRoleNotExist");
    writeEnabled(this.#backend, true);
    this.#isEnabled = true;
    this.#options.info("enabled authentication");
  }

  /** No-op if authentication is already disabled. */
  disable(): void {
    if (!this.#isEnabled) return;
    writeEnabled(this.#backend, false);
    this.#incrementRevision();
    this.#isEnabled = false;
    this.tokens.invalidateAll();
    this.#options.info("disabled authentication");
  }

  /**
   * @param entryOptions - the request's options as the entry encodes them.
   * @throws {EtcdError} `userEmpty`, `userAlreadyExists`, `noPasswordUser` (the hash is not base64).
   */
  addUser(request: AuthUserAddRequest, entryOptions?: Uint8Array): void {
    const { name } = request;
    if (name === "") throw new EtcdError("userEmpty");
    checkNameLength(name);
    if (readUser(this.#backend, name) !== undefined) throw new EtcdError("userAlreadyExists");
    const options = request.options ?? { noPassword: false };
    const password = options.noPassword ? new Uint8Array(0) : this.#storedPassword(request);
    const encodedOptions = entryOptions ?? UserAddOptions.encode(options).finish();
    writeUser(this.#backend, { name: encodeName(name), password, roles: [], options, encodedOptions });
    this.#incrementRevision();
    this.#options.info("added a user", { "user-name": name });
  }

  /** @throws {EtcdError} `invalidAuthManagement` (root, while authentication is on), `userNotFound`. */
  deleteUser(name: string): void {
    if (this.#isEnabled && name === rootUser) throw new EtcdError("invalidAuthManagement");
    deleteUser(this.#backend, this.#requireUser(name));
    this.#incrementRevision();
    this.tokens.invalidateUser(name);
    this.#options.info("deleted a user", { "user-name": name });
  }

  /** @throws {EtcdError} `userNotFound`, `noPasswordUser`. */
  changePassword(request: AuthUserChangePasswordRequest): void {
    const user = this.#requireUser(request.name);
    user.password = user.options?.noPassword === true ? new Uint8Array(0) : this.#storedPassword(request);
    writeUser(this.#backend, user);
    this.#incrementRevision();
    this.tokens.invalidateUser(request.name);
    this.#options.info("changed a password of a user", { "user-name": request.name });
  }

  /** No-op if the role is already granted. @throws {EtcdError} `userNotFound`, `roleNotFound`. */
  grantRole({ user: username, role }: AuthUserGrantRoleRequest): void {
    const user = this.#requireUser(username);
    if (role !== rootRole && !this.#roles.has(role)) throw new EtcdError("roleNotFound");
    if (user.roles.includes(role)) return;
    user.roles = [...user.roles, role].sort(compareNames);
    writeUser(this.#backend, user);
    this.#incrementRevision();
    this.#options.info("granted a role to a user", {
      "user-name": username,
      "user-roles": user.roles,
      "added-role-name": role,
    });
  }

  /** @throws {EtcdError} `invalidAuthManagement`, `userNotFound`, `roleNotGranted`. */
  revokeRole({ name, role }: AuthUserRevokeRoleRequest): void {
    if (this.#isEnabled && name === rootUser && role === rootRole) throw new EtcdError("invalidAuthManagement");
    const user = this.#requireUser(name);
    if (!user.roles.includes(role)) throw new EtcdError("roleNotGranted");
    this.#removeRole(user, role);
    this.#incrementRevision();
    this.#options.info("revoked a role from a user", { "user-name": name, "revoked-role-name": role });
  }

  /** @throws {EtcdError} `roleEmpty`, `roleAlreadyExists`. */
  addRole(name: string): void {
    if (name === "") throw new EtcdError("roleEmpty");
    checkNameLength(name);
    if (this.#roles.has(name)) throw new EtcdError("roleAlreadyExists");
    runToCompletion(this.#saveRole(name, []));
    this.#options.info("created a role", { "role-name": name });
  }

  /** Also revokes the role from all users. @throws {EtcdError} `invalidAuthManagement`, `roleNotFound`. */
  *deleteRole(name: string): Steps<void> {
    if (this.#isEnabled && name === rootRole) throw new EtcdError("invalidAuthManagement");
    if (!this.#roles.delete(name)) throw new EtcdError("roleNotFound");
    deleteRole(this.#backend, name);
    // All users lose the permissions in this step. Only later entries can observe the users' rows.
    this.#incrementRevision();
    for (const username of yield* this.userNames()) {
      const user = this.#requireUser(username);
      if (user.roles.includes(name)) this.#removeRole(user, name);
      if (this.meter.spend(4 + user.roles.length)) yield;
    }
    this.#options.info("deleted a role", { "role-name": name });
  }

  /** @throws {EtcdError} `permissionNotGiven`, `invalidAuthManagement` (invalid key range), `roleNotFound`. */
  *grantPermission({ name, perm }: AuthRoleGrantPermissionRequest): Steps<void> {
    if (perm === undefined) throw new EtcdError("permissionNotGiven");
    if (keyInterval(perm.key, perm.rangeEnd) === undefined) throw new EtcdError("invalidAuthManagement");
    const { keyPermission } = yield* this.#requireRole(name);
    let at = 0;
    for (; at < keyPermission.length && compareBytes(keyPermission[at].key, perm.key) < 0; at++) {
      if (this.meter.spend()) yield;
    }
    // As in etcd, only the first permission with this key is compared. If its range end differs, a duplicate can be
    // stored.
    if (at < keyPermission.length && hasSameRange(keyPermission[at], perm)) keyPermission[at].permType = perm.permType;
    else {
      keyPermission.push(perm);
      yield* goSortInSteps(keyPermission, (a, b) => compareBytes(a.key, b.key) < 0, this.meter);
    }
    yield* this.#saveRole(name, keyPermission);
    this.#options.info("granted/updated a permission to a role", { "role-name": name });
  }

  /** @throws {EtcdError} `roleNotFound`, `permissionNotGranted`. */
  *revokePermission({ role: name, key, rangeEnd }: AuthRoleRevokePermissionRequest): Steps<void> {
    const role = yield* this.#requireRole(name);
    const remaining: Permission[] = [];
    for (const permission of role.keyPermission) {
      if (!hasSameRange(permission, { key, rangeEnd })) remaining.push(permission);
      if (this.meter.spend()) yield;
    }
    if (remaining.length === role.keyPermission.length) throw new EtcdError("permissionNotGranted");
    yield* this.#saveRole(name, remaining);
    this.#options.info("revoked a permission on range", { "role-name": name });
  }

  // Queries. The caller owns the results.

  /** In byte order. */
  hasUser(name: string): boolean {
    return readUser(this.#backend, name) !== undefined;
  }

  userNames(): Steps<string[]> {
    return readNames(this.#backend, buckets.authUsers, this.meter);
  }

  /** In byte order. As in etcd, the list ends before the byte 0xff, which no UTF-8 name contains. */
  *roleNames(): Steps<string[]> {
    const names = yield* readNames(this.#backend, buckets.authRoles, this.meter);
    while (encodeName(names.at(-1) ?? "")[0] === 0xff) names.pop();
    return names;
  }

  hasRole(username: string, role: string): boolean {
    return readUser(this.#backend, username)?.roles.includes(role) ?? false;
  }

  /** @throws {EtcdError} `userNotFound`. */
  rolesOf(username: string): string[] {
    return this.#requireUser(username).roles;
  }

  /** @throws {EtcdError} `roleNotFound`. */
  *permissionsOf(name: string): Steps<Permission[]> {
    const { keyPermission } = yield* this.#requireRole(name);
    return name === rootRole ? [rootPermission] : keyPermission;
  }

  /** Whether {@link grantPermission} would leave a READWRITE permission for the same range in place. */
  *wouldKeepAccess(name: string, perm: Permission): Steps<boolean> {
    const role = yield* readRole(this.#backend, name, this.meter);
    let isFirstOfKey = true;
    for (const stored of role?.keyPermission ?? []) {
      if (this.meter.spend()) yield;
      if (!equalBytes(stored.key, perm.key)) continue;
      if (!isFirstOfKey && hasSameRange(stored, perm) && stored.permType === PermissionType.READWRITE) return true;
      isFirstOfKey = false;
    }
    return false;
  }

  /** Takes effect in the last step. */
  *#saveRole(name: string, keyPermission: Permission[]): Steps<void> {
    const access = yield* buildRoleAccess(keyPermission, this.meter);
    yield* writeRole(this.#backend, { name: encodeName(name), keyPermission }, this.meter);
    this.#roles.set(name, access);
    this.#incrementRevision();
  }

  #requireUser(name: string): StoredUser {
    const user = readUser(this.#backend, name);
    if (user === undefined) throw new EtcdError("userNotFound");
    return user;
  }

  *#requireRole(name: string): Steps<Role> {
    const role = yield* readRole(this.#backend, name, this.meter);
    if (role === undefined) throw new EtcdError("roleNotFound");
    return role;
  }

  #removeRole(user: StoredUser, role: string): void {
    writeUser(this.#backend, { ...user, roles: user.roles.filter((granted) => granted !== role) });
  }

  #storedPassword({ password, hashedPassword }: { password: string; hashedPassword: string }): Uint8Array {
    if (password !== "" && hashedPassword === "") return Buffer.from(this.#options.hashPassword(password), "latin1");
    const decoded = decodeBase64(hashedPassword);
    if (decoded === undefined) throw new EtcdError("noPasswordUser");
    return decoded;
  }

  #incrementRevision(): void {
    this.#revision++;
    writeRevision(this.#backend, this.#revision);
    this.authorizer.clearCache();
  }
}

function hasSameRange(permission: Permission, { key, rangeEnd }: Pick<Permission, "key" | "rangeEnd">): boolean {
  return equalBytes(permission.key, key) && equalBytes(permission.rangeEnd, rangeEnd);
}

/** Compares bytewise, like Go strings. */
function compareNames(a: string, b: string): number {
  return compareBytes(encodeName(a), encodeName(b));
}

/** Equivalent to Go's base64.StdEncoding: requires padding and ignores only line breaks. */
function decodeBase64(text: string): Uint8Array | undefined {
  const compact = text.replace(/[\r\n]/g, "");
  if (compact.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(compact)) return undefined;
  return new Uint8Array(Buffer.from(compact, "base64"));
}
