/** The keys that each role may read and write. Users share these sets, so a permission change rebuilds only one role. */
import { copyBytes, emptyBytes, isOpenEnded } from "../base/bytes.ts";
import { ShardedMap } from "../base/sharded-map.ts";
import { runToCompletion, type Steps, WorkMeter } from "../base/steps.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { type Permission, Permission_Type as PermissionType } from "../wire/gen/authpb/auth.ts";
import { type AuthReader, readNames, readRole } from "./auth-rows.ts";
import {
  isInverted,
  keyInterval,
  type KeyInterval,
  KeyIntervals,
  type KeyRuns,
  mergeIntervals,
  successor,
} from "./key-intervals.ts";
import { type Bounds, PermissionTree } from "./permission-tree.ts";

/** A role's read permissions or its write permissions. */
interface Granted {
  readonly runs: KeyRuns;
  /** Each permission, in stored order. */
  readonly bounds: readonly Bounds[];
}

export interface RoleAccess {
  readonly read: Granted;
  readonly write: Granted;
}

/** A user's read permissions or write permissions. */
export class UserPermissions {
  readonly #roles: readonly Granted[];
  readonly #intervals: KeyIntervals;
  #tree: PermissionTree | undefined;

  /** @param roles - in the order of the user's row. */
  constructor(roles: readonly Granted[]) {
    this.#roles = roles;
    this.#intervals = new KeyIntervals(roles.map(({ runs }) => runs));
  }

  /** Whether a key or range is permitted. @param ordersByEnd - see permission-tree.ts. */
  cover(key: Uint8Array, rangeEnd: Uint8Array, ordersByEnd: boolean): boolean {
    if (rangeEnd.length === 0) return this.#intervals.hasKey(key);
    if (!isInverted(key, rangeEnd)) return this.#intervals.hasRange(key, rangeEnd);
    return runToCompletion(this.tree(ordersByEnd, new WorkMeter())).permitsInverted(key, rangeEnd);
  }

  /** Built on first use, as only inverted ranges need it. */
  *tree(ordersByEnd: boolean, meter: WorkMeter): Steps<PermissionTree> {
    if (this.#tree?.ordersByEnd === ordersByEnd) return this.#tree;
    const tree = new PermissionTree(ordersByEnd);
    for (const role of this.#roles) {
      for (const bounds of role.bounds) {
        tree.insert(bounds);
        if (meter.spend(4)) yield;
      }
    }
    return (this.#tree = tree);
  }
}

export function* buildRoleAccess(permissions: readonly Permission[], meter: WorkMeter): Steps<RoleAccess> {
  const read = yield* grantedFor(PermissionType.READ, permissions, meter);
  return { read, write: yield* grantedFor(PermissionType.WRITE, permissions, meter) };
}

function* grantedFor(type: PermissionType, permissions: readonly Permission[], meter: WorkMeter): Steps<Granted> {
  const intervals: KeyInterval[] = [];
  const bounds: Bounds[] = [];
  for (const permission of permissions) {
    if (meter.spendBytes(permission.key.length + permission.rangeEnd.length)) yield;
    if (permission.permType !== type && permission.permType !== PermissionType.READWRITE) continue;
    const [start, rangeEnd] = [copyBytes(permission.key), copyBytes(permission.rangeEnd)];
    const interval = keyInterval(start, rangeEnd);
    if (interval !== undefined) intervals.push(interval);
    const end = interval?.end ?? (rangeEnd.length === 0 ? successor(start) : rangeEnd);
    bounds.push({ start, end: isOpenEnded(rangeEnd) ? emptyBytes : end });
  }
  return { runs: yield* mergeIntervals(intervals, meter), bounds };
}

/** All roles of a database, by name. */
export function* loadRoleAccess(reader: AuthReader, meter: WorkMeter): Steps<ShardedMap<string, RoleAccess>> {
  const roles = new ShardedMap<string, RoleAccess>();
  for (const name of yield* readNames(reader, buckets.authRoles, meter)) {
    const role = yield* readRole(reader, name, meter);
    if (role !== undefined) roles.set(name, yield* buildRoleAccess(role.keyPermission, meter));
  }
  return roles;
}
