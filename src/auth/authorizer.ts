/**
 * Checks a caller's permissions against the users and roles of the auth store. A key request from a caller who was
 * identified at an older auth revision is rejected. While authentication is disabled, every check passes.
 *
 * A user's permissions are cached until the next change. Source: etcd server/auth/{store,range_perm_cache}.go.
 */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { EtcdError } from "../wire/errors.ts";
import type { Caller } from "./caller.ts";
import { isInverted } from "./key-intervals.ts";
import { type RoleAccess, UserPermissions } from "./role-access.ts";

export interface UserGrants {
  readonly isRoot: boolean;
  /** In the order of the user's row. */
  readonly roles: readonly RoleAccess[];
}

/** The part of the auth store that the checks read. */
export interface AuthState {
  readonly isEnabled: boolean;
  readonly revision: number;
  readonly meter: WorkMeter;
  /** Undefined if the user does not exist. */
  grantsOf(username: string): UserGrants | undefined;
}

export interface AuthorizerOptions {
  /** Depends on the cluster version; see permission-tree.ts. Default: false. */
  readonly ordersPermissionsByEnd?: () => boolean;
  /** Called when a caller's name, usually a certificate's common name, matches no user. */
  readonly unknownUser: (name: string) => void;
}

/** One user's permissions at the current auth revision. */
interface Access {
  readonly isRoot: boolean;
  readonly roleCount: number;
  readonly read: UserPermissions;
  readonly write: UserPermissions;
}

export class Authorizer {
  readonly meter: WorkMeter;
  readonly #state: AuthState;
  readonly #options: AuthorizerOptions;
  readonly #access = new Map<string, Access>();
  /** The last name passed to `unknownUser`. It is not reported again, because one client may send many requests a second. */
  #lastUnknown: string | undefined;

  constructor(state: AuthState, options: AuthorizerOptions) {
    this.meter = state.meter;
    this.#state = state;
    this.#options = options;
  }

  /** Call whenever users or roles change. */
  clearCache(): void {
    this.#access.clear();
    this.#lastUnknown = undefined;
  }

  /** @throws {EtcdError} `userEmpty`, `authOldRevision`, `permissionDenied`. */
  requireRead(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array): void {
    const access = this.#accessAtRevision(caller);
    if (access === undefined || access.read.cover(key, rangeEnd, this.#ordersByEnd)) return;
    throw new EtcdError("permissionDenied");
  }

  /** As {@link requireRead}, for puts and deletes. */
  requireWrite(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array): void {
    const access = this.#accessAtRevision(caller);
    if (access === undefined || access.write.cover(key, rangeEnd, this.#ordersByEnd)) return;
    throw new EtcdError("permissionDenied");
  }

  /** Builds in steps the trees that the first check of an inverted range would otherwise build synchronously. */
  *prepareInvertedRanges({ username }: Caller): Steps<void> {
    const access = this.#state.isEnabled ? this.#accessOf(username) : undefined;
    if (access === undefined || access.isRoot) return;
    yield* access.read.tree(this.#ordersByEnd, this.meter);
    yield* access.write.tree(this.#ordersByEnd, this.meter);
  }

  get #ordersByEnd(): boolean {
    return this.#options.ordersPermissionsByEnd?.() ?? false;
  }

  /** @throws {EtcdError} `userEmpty`, `userNotFound`, `permissionDenied`. The caller's revision does not matter. */
  requireAdmin(caller: Caller): void {
    if (!this.#state.isEnabled) return;
    if (caller.username === "") throw new EtcdError("userEmpty");
    const access = this.#accessOf(caller.username);
    if (access === undefined) throw new EtcdError("userNotFound");
    if (!access.isRoot) throw new EtcdError("permissionDenied");
  }

  /** Whether {@link requireAdmin} passes. */
  isAdmin({ username }: Caller): boolean {
    return !this.#state.isEnabled || (username !== "" && this.#accessOf(username)?.isRoot === true);
  }

  /** Whether a read would be permitted if authentication were enabled at this revision. False for an inverted range. */
  wouldPermitRead(username: string, key: Uint8Array, rangeEnd: Uint8Array): boolean {
    const access = this.#accessOf(username);
    if (access === undefined || isInverted(key, rangeEnd)) return false;
    this.meter.charge(access.roleCount >>> 2);
    return access.isRoot || access.read.cover(key, rangeEnd, this.#ordersByEnd);
  }

  /** Returns undefined if everything is permitted. */
  #accessAtRevision({ username, revision }: Caller): Access | undefined {
    if (!this.#state.isEnabled) return undefined;
    if (revision === 0) throw new EtcdError("userEmpty");
    if (revision < this.#state.revision) throw new EtcdError("authOldRevision");
    const access = this.#accessOf(username);
    if (access === undefined) {
      if (this.#lastUnknown !== username) this.#options.unknownUser(username);
      this.#lastUnknown = username;
      throw new EtcdError("permissionDenied");
    }
    this.meter.charge(access.roleCount >>> 2);
    return access.isRoot ? undefined : access;
  }

  #accessOf(username: string): Access | undefined {
    let access = this.#access.get(username);
    if (access !== undefined) return access;
    access = this.#buildAccess(username);
    // Unknown names are not cached, so that unauthorized clients cannot fill the cache.
    if (access !== undefined) this.#access.set(username, access);
    return access;
  }

  #buildAccess(username: string): Access | undefined {
    const grants = this.#state.grantsOf(username);
    if (grants === undefined) return undefined;
    const { isRoot, roles } = grants;
    return {
      isRoot,
      roleCount: roles.length,
      read: new UserPermissions(roles.map((role) => role.read)),
      write: new UserPermissions(roles.map((role) => role.write)),
    };
  }
}
