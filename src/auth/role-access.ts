/** The keys that each role may read and write. Users share these sets, so a permission change rebuilds only one role. */
import { copyBytes } from "../base/bytes.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { type Permission, Permission_Type as PermissionType } from "../wire/gen/authpb/auth.ts";
import { type AuthReader, readNames, readRole } from "./auth-rows.ts";
import { keyInterval, type KeyInterval, type KeyRuns, mergeIntervals } from "./key-intervals.ts";

export interface RoleAccess {
  readonly read: KeyRuns;
  readonly write: KeyRuns;
}

export function* buildRoleAccess(permissions: readonly Permission[], meter: WorkMeter): Steps<RoleAccess> {
  const read: KeyInterval[] = [];
  const write: KeyInterval[] = [];
  for (const { permType, key, rangeEnd } of permissions) {
    if (meter.spendBytes(key.length + rangeEnd.length)) yield;
    const interval = keyInterval(copyBytes(key), copyBytes(rangeEnd));
    if (interval === undefined) continue;
    const isBoth = permType === PermissionType.READWRITE;
    if (isBoth || permType === PermissionType.READ) read.push(interval);
    if (isBoth || permType === PermissionType.WRITE) write.push(interval);
  }
  return { read: yield* mergeIntervals(read, meter), write: yield* mergeIntervals(write, meter) };
}

/** All roles of a database, by name. */
export function* loadRoleAccess(reader: AuthReader, meter: WorkMeter): Steps<Map<string, RoleAccess>> {
  const roles = new Map<string, RoleAccess>();
  for (const name of yield* readNames(reader, buckets.authRoles, meter)) {
    const role = yield* readRole(reader, name, meter);
    if (role !== undefined) roles.set(name, yield* buildRoleAccess(role.keyPermission, meter));
  }
  return roles;
}
