/**
 * `.snap` files: Raft snapshots on disk. Their payload is small (membership as JSON); the data itself is in the
 * database. Source: etcd server/etcdserver/api/snap/{snapshotter,db}.go.
 *
 * ```text
 * <term>-<index>.snap   1 crc  varint, CRC-32C of 2      never 0
 *                       2 data raftpb.Snapshot           never empty
 * <index>.snap.db       a database that a leader sent, complete, not yet in place
 * db.tmp.*              left over by a defragmentation that did not finish
 * *.broken              a .snap that could not be read
 * ```
 */
import { join } from "node:path";
import { hex16 } from "../../base/hex.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import { CorruptionError } from "../../base/corruption.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { tryRemove, tryRemoveAsync } from "../../platform/try-remove.ts";
import { decodeSnapshot, encodeSnapshot } from "../../wire/raft/snapshot-codec.ts";
import type { SnapMetrics } from "./snap-metrics.ts";
import { RaftDecodeError, Reader } from "../../wire/raft/reader.ts";
import { sizeOfVarint, writeVarint } from "../../wire/hot/wire-writer.ts";
import { isEmptySnapshot, type Snapshot } from "../../wire/raft/types.ts";

/** etcd leaves the mode of these files to the umask; quorate restricts them to the owner. */
const PERMISSIONS = 0o600;

/** A snapshot record in the WAL, which a `.snap` file must match. */
export interface SnapshotRecord {
  readonly index: number;
  readonly term: number;
}

export function snapshotFileName(record: SnapshotRecord): string {
  return `${hex16(record.term)}-${hex16(record.index)}.snap`;
}

/** Name of the database received with the snapshot at `index`. */
export function snapshotDatabaseName(index: number): string {
  return `${hex16(index)}.snap.db`;
}

/** Parses the index from the name of a received database; undefined for any other name. */
export function parseSnapshotDatabaseName(name: string): number | undefined {
  const match = /^([0-9a-f]{16})\.snap\.db$/.exec(name);
  return match === null ? undefined : Number.parseInt(match[1], 16);
}

/**
 * Writes a snapshot; the file and its directory entry are durable when the promise resolves. It is written under a
 * temporary name, so that a crash leaves no partial file (etcd writes in place and relies on the checksum).
 *
 * @param measure - where to record the duration, if given.
 * @throws {DiskError} No file is left behind then.
 */
export async function saveSnapshot(
  disk: Disk,
  directory: string,
  snapshot: Snapshot,
  measure?: { readonly clock: Clock; readonly metrics: SnapMetrics },
): Promise<void> {
  if (isEmptySnapshot(snapshot)) return;
  const path = join(directory, snapshotFileName(snapshot.metadata));
  const temporary = `${path}.tmp`;
  const now = (): number => measure?.clock.monotonic() ?? 0;
  const startedMs = now();
  try {
    const file = await disk.openAsync(temporary, "create", PERMISSIONS);
    try {
      await file.truncateAsync(0);
      const bytes = encodeSnapshotFile(snapshot);
      measure?.metrics.encodeSeconds.observe((now() - startedMs) / 1000);
      await file.write(bytes, 0);
      const writtenMs = now();
      await file.sync();
      measure?.metrics.fsyncSeconds.observe((now() - writtenMs) / 1000);
    } finally {
      await file.closeAsync();
    }
    await disk.renameAsync(temporary, path);
    await disk.syncDirectory(directory);
    measure?.metrics.totalSeconds.observe((now() - startedMs) / 1000);
  } catch (error) {
    await tryRemoveAsync(disk, temporary);
    throw error;
  }
}

/**
 * Loads the newest readable snapshot that is recorded in the WAL. Unreadable files are renamed to `<name>.broken`, and
 * leftovers of a defragmentation are removed.
 *
 * @param records - valid snapshot records of the WAL.
 */
export function loadNewestSnapshot(
  disk: Disk,
  log: Logger,
  directory: string,
  records: readonly SnapshotRecord[],
): Snapshot | undefined {
  for (const name of listSnapshots(disk, log, directory)) {
    const snapshot = loadOrQuarantine(disk, log, join(directory, name));
    if (snapshot === undefined) continue;
    const { index, term } = snapshot.metadata;
    if (records.some((record) => record.index === index && record.term === term)) return snapshot;
  }
  return undefined;
}

/**
 * Term and index of the newest `.snap` file, from its name: zeros if there is none, undefined if the name is malformed.
 */
export function newestSnapshotName(disk: Disk, directory: string): SnapshotRecord | undefined {
  const names = disk.list(directory).filter((name) => name.endsWith(".snap"));
  if (names.length === 0) return { index: 0, term: 0 };
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/.exec(names[names.length - 1]);
  if (match === null) return undefined;
  const [term, index] = [Number(`0x${match[1]}`), Number(`0x${match[2]}`)];
  return Number.isSafeInteger(term) && Number.isSafeInteger(index) ? { index, term } : undefined;
}

/** Renames the snapshots and received databases after `index` to `*.broken`. Durable when the promise resolves. */
export async function quarantineSnapshotsAfter(disk: Disk, directory: string, index: number): Promise<void> {
  for (const name of disk.list(directory)) {
    const hex = /([0-9a-f]{16})\.snap(?:\.db)?$/.exec(name)?.[1];
    if (hex === undefined || Number.parseInt(hex, 16) <= index) continue;
    disk.rename(join(directory, name), join(directory, `${name}.broken`));
  }
  await disk.syncDirectory(directory);
}

/** Deletes the received databases that are older than the snapshot at `index`, ignoring failures. */
export async function removeOrphanedDatabases(
  disk: Disk,
  log: Logger,
  directory: string,
  index: number,
): Promise<void> {
  for (const name of await disk.listAsync(directory)) {
    const databaseIndex = parseSnapshotDatabaseName(name);
    if (databaseIndex === undefined || databaseIndex >= index) continue;
    log.info("found orphaned .snap.db file; deleting", { path: name });
    await tryRemoveAsync(disk, join(directory, name), log);
  }
}

/** Reads one file. @throws {CorruptionError} when it is not a snapshot with the right checksum. */
export function readSnapshotFile(disk: Disk, path: string): Snapshot {
  const file = disk.open(path, "read");
  let bytes: Uint8Array;
  try {
    bytes = new Uint8Array(file.size());
    file.readSync(bytes, 0);
  } finally {
    file.close();
  }
  if (bytes.length === 0) throw new CorruptionError({ path }, "snap: empty snapshot");
  try {
    const { crc, data } = decodeEnvelope(bytes);
    if (crc === 0 || data.length === 0) throw new CorruptionError({ path }, "snap: empty snapshot");
    if (updateCrc32c(0, data) !== crc) throw new CorruptionError({ path }, "snap: crc mismatch");
    return decodeSnapshot(data);
  } catch (error) {
    if (!(error instanceof RaftDecodeError)) throw error;
    throw new CorruptionError({ path }, `not a snapshot: ${error.message}`, undefined, { cause: error });
  }
}

/** The bytes of a `.snap` file. */
export function encodeSnapshotFile(snapshot: Snapshot): Uint8Array {
  const data = encodeSnapshot(snapshot);
  const crc = updateCrc32c(0, data);
  const bytes = new Uint8Array(2 + sizeOfVarint(crc) + sizeOfVarint(data.length) + data.length);
  bytes[0] = 0x08;
  let offset = writeVarint(bytes, 1, crc);
  bytes[offset++] = 0x12;
  offset = writeVarint(bytes, offset, data.length);
  bytes.set(data, offset);
  return bytes;
}

function decodeEnvelope(bytes: Uint8Array): { crc: number; data: Uint8Array } {
  const reader = new Reader(bytes);
  let crc = 0;
  let data: Uint8Array = new Uint8Array(0);
  for (let key = reader.key(); key !== 0; key = reader.key()) {
    if (key === 0x08) crc = reader.counter();
    else if (key === 0x12) data = reader.view();
    else reader.skip(key);
  }
  return { crc, data };
}

/** Names of the snapshots, newest first (by term, then index: the names sort that way). */
function listSnapshots(disk: Disk, log: Logger, directory: string): string[] {
  const names: string[] = [];
  for (const name of disk.list(directory)) {
    if (name.endsWith(".snap")) names.push(name);
    else if (name.startsWith("db.tmp")) {
      log.info("found orphaned defragmentation file; deleting", { path: name });
      tryRemove(disk, join(directory, name), log);
    } else if (name !== "db") log.warn("found unexpected non-snap file; skipping", { path: name });
  }
  return names.reverse();
}

function loadOrQuarantine(disk: Disk, log: Logger, path: string): Snapshot | undefined {
  try {
    return readSnapshotFile(disk, path);
  } catch (error) {
    const broken = `${path}.broken`;
    log.warn("failed to read a snap file", { path, error });
    try {
      disk.rename(path, broken);
      log.warn("renamed to a broken snap file", { path, "broken-path": broken });
    } catch (renameError) {
      log.warn("failed to rename a broken snap file", { path, "broken-path": broken, error: renameError });
    }
    return undefined;
  }
}
