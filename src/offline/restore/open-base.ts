/** Downloads a base or a saved snapshot, checks it, and opens it for a replay. */
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { equalBytes } from "../../base/bytes.ts";
import { type BackupMetadata, isConverted, isOriginalName, isReadableName, recordNames } from "../../backup/catalog.ts";
import { decryptChunks, isIdentityProblem } from "../../backup/encrypt.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { DamageError, isDamage, type Repository } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import { StoreError, unlessPermanent } from "../../backup/store/object-store.ts";
import { writeChunks } from "../../backup/store/transfer.ts";
import { messageOf } from "../../base/errors.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { formatOfPath, type GivenFile, UnpackError } from "../unpack/file-format.ts";
import { digestSize, hasDigest } from "../../wire/snapshot-digest.ts";
import { Replay, type ReplayOptions } from "./replay.ts";

export interface OpenBaseOptions extends ReplayOptions {
  /** Undefined for a saved snapshot. */
  readonly timeline: string | undefined;
  /** A new file for the database. */
  readonly path: string;
  readonly onBytes?: ((count: number) => void) | undefined;
}

export interface OpenBase {
  readonly replay: Replay;
  /** Undefined if it is missing or corrupt. */
  readonly record: BackupMetadata | undefined;
  /** Set if the record did not confirm the stored bytes, and the base was checked by its own digest instead. */
  readonly recordProblem: string | undefined;
}

const chunkBytes = 1 << 20;

/** Undefined if the record is missing or corrupt. @throws {DamageError} if it belongs to another timeline. */
export async function readRecord(
  { store }: Repository,
  timeline: string | undefined,
  { key }: Base,
): Promise<BackupMetadata | undefined> {
  const record: (BackupMetadata & { timeline?: unknown }) | undefined = await getMetadata(store, key);
  if (record !== undefined && timeline !== undefined && record.timeline !== timeline)
    throw new DamageError(`${store.url}/${key} is foreign: it belongs to another timeline`);
  return record;
}

export function differsFromRecord(url: string): DamageError {
  return new DamageError(`${url} is truncated, corrupt or foreign: its SHA-256 differs from the recorded one`);
}

/** The caller removes the file after a failure. @throws {Error} that names the object. */
export async function openBase(
  platform: Platform,
  repository: Repository,
  base: Base,
  options: OpenBaseOptions,
): Promise<OpenBase> {
  const { disk } = platform;
  const { path, timeline } = options;
  const url = `${repository.store.url}/${base.key}`;
  const isUnrecorded = base.isUnrecorded === true;
  const record = isUnrecorded ? undefined : await readRecord(repository, timeline, base).catch(unlessPermanent);
  const { size, sha256, isPacked } = await fetchSnapshot(disk, repository, base, options);
  const given = { name: url, isDecrypted: base.isEncrypted };
  // The record has the SHA-256 of the original file.
  const isRenamed = record === undefined ? !isOriginalName(base.key) : isConverted(base.key, record);
  const isCopy = isPacked || (timeline === undefined && isRenamed);
  const isConfirmed = !isPacked && sha256 === record?.sha256;
  const damage = (): Error => {
    if (isUnrecorded) return new DamageError(`${url} is corrupt: its content does not match its SHA-256`);
    if (isCopy && !isPacked && !isReadableName(base.key))
      return new UnpackError(
        given,
        "is corrupt, or in an unknown format; if it is encrypted or packed, convert it back",
      );
    return record === undefined
      ? new DamageError(`${url} is truncated, corrupt or foreign, and has no record`)
      : differsFromRecord(url);
  };
  if (!hasDigest(size) || !(await removeDigest(disk, path, size - digestSize, !isConfirmed))) throw damage();
  const replay = await Replay.open(platform, path, base.timeMs, options);
  if (isConfirmed) return { replay, record, recordProblem: undefined };
  // The snapshot is intact. Either its record is not, or another snapshot has taken its place.
  const { index, revision } = replay.point;
  const isExpected = revision === base.revision && (timeline === undefined || index === base.index);
  if (isExpected && (record === undefined || (await replay.hash()).hash === record.hash)) {
    const problem = `${repository.store.url}/${recordNames(base.key)[0]} is ${record === undefined ? "unreadable, missing or " : ""}corrupt`;
    return { replay, record, recordProblem: isUnrecorded || (isCopy && record !== undefined) ? undefined : problem };
  }
  await replay.close();
  throw damage();
}

/** Downloads, decrypts and unpacks. @returns the size of the result, and the SHA-256 of the stored bytes. */
export async function fetchSnapshot(
  disk: Disk,
  repository: Repository,
  base: Base,
  options: OpenBaseOptions,
): Promise<{ readonly size: number; readonly sha256: string; readonly isPacked: boolean }> {
  const { path, timeline } = options;
  const { size, sha256 } = await download(disk, repository, base, options);
  const given = { name: `${repository.store.url}/${base.key}`, isDecrypted: base.isEncrypted };
  const isPacked = timeline === undefined && formatOfPath(disk, path) !== undefined;
  return { size: isPacked ? await unpackInPlace(disk, path, given) : size, sha256, isPacked };
}

/** @returns the size of the decrypted file, and the SHA-256 of the stored bytes. */
async function download(
  disk: Disk,
  { store, identities }: Repository,
  base: Base,
  { path, onBytes }: OpenBaseOptions,
): Promise<{ readonly size: number; readonly sha256: string }> {
  const url = `${store.url}/${base.key}`;
  if (base.isEncrypted && identities.length === 0) throw new Error(`${url} is encrypted: give --identity-file`);
  const hash = createHash("sha256");
  async function* stored(): AsyncGenerator<Uint8Array> {
    let size = 0;
    for await (const chunk of store.get(base.key)) {
      size += chunk.length;
      if (size > base.size) throw differsFromRecord(url);
      hash.update(chunk);
      onBytes?.(size);
      yield chunk;
    }
  }
  try {
    const size = await writeChunks(disk, path, base.isEncrypted ? decryptChunks(identities, stored()) : stored());
    return { size, sha256: hash.digest("hex") };
  } catch (cause) {
    if (cause instanceof StoreError || cause instanceof DiskError || isDamage(cause)) throw cause;
    const message = `cannot restore ${url}: ${messageOf(cause)}`;
    // age authenticates every chunk.
    throw isIdentityProblem(message) ? new Error(message, { cause }) : new DamageError(message, { cause });
  }
}

/** The packed file is unlinked first, so that the caller has only one file to remove. @returns the new size. */
async function unpackInPlace(disk: Disk, path: string, given: GivenFile): Promise<number> {
  const { unpackSnapshot } = await import("../unpack/unpack.ts");
  const directory = dirname(path);
  const freeBytes = (await disk.volume(directory))?.freeBytes ?? Infinity;
  const source = await disk.openAsync(path, "read");
  try {
    await disk.removeAsync(path);
    const file = await disk.openAsync(path, "createNew", 0o600);
    try {
      await unpackSnapshot(source, given, { file, directory, freeBytes, spaceAdvice: "choose a larger disk" });
      return file.size();
    } finally {
      await file.closeAsync();
    }
  } finally {
    await source.closeAsync();
  }
}

/** Truncates a snapshot file to the database. @returns false if the digest was checked and is wrong. */
async function removeDigest(disk: Disk, path: string, length: number, isChecked: boolean): Promise<boolean> {
  const file = await disk.openAsync(path, "write");
  try {
    if (isChecked) {
      const hash = createHash("sha256");
      const buffer = new Uint8Array(chunkBytes);
      for (let position = 0; position < length; position += chunkBytes) {
        const chunk = buffer.subarray(0, Math.min(chunkBytes, length - position));
        hash.update(chunk.subarray(0, await file.read(chunk, position)));
      }
      const digest = buffer.subarray(0, digestSize);
      await file.read(digest, length);
      if (!equalBytes(digest, hash.digest())) return false;
    }
    await file.truncateAsync(length);
    return true;
  } finally {
    await file.closeAsync();
  }
}
