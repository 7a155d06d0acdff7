/**
 * Rows of users and roles, equal to etcd's byte for byte:
 *
 *     auth       "authEnabled"   1 byte, 0 or 1
 *     auth       "authRevision"  u64 big-endian
 *     authUsers  name            authpb.User {1 name, 2 password (bcrypt text), 3 roles, 4 options}
 *     authRoles  name            authpb.Role {1 name, 2 keyPermission {1 permType, 2 key, 3 range_end}}
 *
 * Source: etcd server/storage/schema/auth*.go.
 */
import { asBuffer, copyBytes } from "../base/bytes.ts";
import { CorruptionError } from "../base/corruption.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { type BackendReader, type Bucket, buckets, keySizeMax } from "../storage/backend/bucket.ts";
import { scanBucket } from "../storage/backend/scan-bucket.ts";
import type { BackendWriter } from "../storage/backend/schema.ts";
import { EtcdError } from "../wire/errors.ts";
import { decodeName, encodeName, encodeWithNames } from "../wire/exact-names.ts";
import { Permission, Role, User } from "../wire/gen/authpb/auth.ts";
import { bytesField } from "../wire/hot/wire-reader.ts";
import { decodeLeniently } from "../wire/lenient-decode.ts";
import { MessageBuilder } from "../wire/message-builder.ts";
import { decodeWithList, encodeWithList } from "../wire/long-list.ts";

export type AuthReader = Pick<BackendReader, "get" | "range">;

/** The backend operations that the auth store uses. */
export interface AuthBackend extends AuthReader, BackendWriter {}

export interface StoredUser extends User {
  /** `options` as stored. etcd keeps unknown fields in them. */
  readonly encodedOptions: Uint8Array | undefined;
}

const permissionsField = 2;
const optionsField = 4;
const enabledKey = new Uint8Array(Buffer.from("authEnabled", "latin1"));
const revisionKey = new Uint8Array(Buffer.from("authRevision", "latin1"));

export function readEnabled(backend: AuthBackend): boolean {
  return backend.get(buckets.auth, enabledKey)?.[0] === 1;
}

export function writeEnabled(backend: AuthBackend, isEnabled: boolean): void {
  backend.put(buckets.auth, enabledKey, Uint8Array.of(isEnabled ? 1 : 0));
}

/** Returns 0 if the revision was never written. @throws {CorruptionError} if the row is not a counter. */
export function readRevision(backend: AuthBackend): number {
  const row = backend.get(buckets.auth, revisionKey);
  if (row === undefined) return 0;
  const revision = row.length === 8 ? Number(asBuffer(row).readBigUInt64BE()) : NaN;
  if (!Number.isSafeInteger(revision)) {
    throw new CorruptionError({ path: "auth/authRevision" }, "the row is not an 8-byte counter");
  }
  return revision;
}

export function writeRevision(backend: AuthBackend, revision: number): void {
  const row = new Uint8Array(8);
  new DataView(row.buffer).setBigUint64(0, BigInt(revision));
  backend.put(buckets.auth, revisionKey, row);
}

export function readUser(backend: AuthBackend, name: string): StoredUser | undefined {
  // The empty name belongs to callers without credentials and never has a row.
  const row = name === "" ? undefined : backend.get(buckets.authUsers, encodeName(name));
  if (row === undefined) return undefined;
  try {
    return { ...decodeLeniently(User, row), encodedOptions: bytesField(row, optionsField) };
  } catch (cause) {
    throw corruptRow("authUsers", cause);
  }
}

export function writeUser(backend: AuthBackend, user: StoredUser): void {
  const row = new MessageBuilder();
  row.append(encodeWithNames(User, { ...user, options: undefined }));
  if (user.encodedOptions !== undefined) row.bytesField(optionsField, user.encodedOptions);
  backend.put(buckets.authUsers, copyBytes(user.name), copyBytes(row.bytes));
}

export function deleteUser(backend: AuthBackend, user: User): void {
  backend.delete(buckets.authUsers, copyBytes(user.name));
}

/** The caller owns the result. */
export function* readRole(reader: AuthReader, name: string, meter: WorkMeter): Steps<Role | undefined> {
  const row = name === "" ? undefined : reader.get(buckets.authRoles, encodeName(name));
  if (row === undefined) return undefined;
  try {
    const decode = (bytes: Uint8Array): Permission => Permission.decode(bytes);
    const { head, items } = yield* decodeWithList(copyBytes(row), permissionsField, decode, meter);
    return { name: Role.decode(head).name, keyPermission: items };
  } catch (cause) {
    throw corruptRow("authRoles", cause);
  }
}

/** The write is part of the last step. */
export function* writeRole(backend: AuthBackend, { name, keyPermission }: Role, meter: WorkMeter): Steps<void> {
  const head = Role.encode({ name, keyPermission: [] }).finish();
  const encode = (permission: Permission): Uint8Array => Permission.encode(permission).finish();
  const row = yield* encodeWithList(head, { field: permissionsField, items: keyPermission, encode }, meter);
  backend.put(buckets.authRoles, copyBytes(name), row);
}

export function deleteRole(backend: AuthBackend, name: string): void {
  backend.delete(buckets.authRoles, copyBytes(encodeName(name)));
}

/** Returns all names in a bucket, in byte order. */
export function* readNames(reader: AuthReader, bucket: Bucket, meter: WorkMeter): Steps<string[]> {
  const names: string[] = [];
  yield* scanBucket(reader, bucket, meter, (key) => names.push(decodeName(key)));
  return names;
}

function corruptRow(bucket: string, cause: unknown): CorruptionError {
  const advice = "restore the member from a backup";
  return new CorruptionError({ path: bucket }, "a row is not in etcd's format", advice, { cause });
}

/** A name is a database key. @throws {EtcdError} `nameTooLong`. */
export function checkNameLength(name: string): void {
  if (encodeName(name).length > keySizeMax) throw new EtcdError("nameTooLong");
}
