/**
 * Reads a data directory or snapshot file without changing it. A data directory is locked against members and other
 * recoveries.
 */
import { createHash } from "node:crypto";
import { basename, join, resolve } from "node:path";
import { CorruptionError } from "../../base/corruption.ts";
import { parseId, parseMember } from "../../membership/member.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import { findMovedAside } from "../../storage/backend/moved-aside.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { checkDatabase } from "../../storage/bbolt/check.ts";
import { DataDirLock } from "../../server/bootstrap/data-dir-lock.ts";
import { readConfChanges, restoredMembers } from "../../server/bootstrap/restored-database.ts";
import { BOOTSTRAP_TERM } from "../../server/cluster/identity/log-history.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { parseSnapshotDatabaseName } from "../../storage/snap/snap-files.ts";
import { type WalPosition, type WalSalvage, salvageWal } from "../../storage/wal/salvage.ts";
import { walExists } from "../../storage/wal/segment.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { inTransaction, pairsOf } from "../../offline/inspect/database.ts";
import { digestSize, hasDigest } from "../../wire/snapshot-digest.ts";
import type { DatabaseInfo, Source } from "./source.ts";

/** The paths of a member's files. */
export interface MemberPaths {
  readonly snapDir: string;
  readonly walDir: string;
  readonly database: string;
}

/** @param walDir - `--wal-dir`. */
export function memberPaths(dataDir: string, walDir = join(dataDir, "member", "wal")): MemberPaths {
  const snapDir = join(dataDir, "member", "snap");
  return { snapDir, walDir, database: join(snapDir, "db") };
}

/** The source's `--wal-dir`; undefined if its WAL is in the data directory. */
export function dedicatedWalOf({ name, walDir }: Source): string | undefined {
  return walDir === memberPaths(name).walDir ? undefined : walDir;
}

/** The lock ends with `release` or with the process. */
export interface SourceLock {
  /** Closes the database. The directories stay locked. */
  readonly unlockDatabase: () => void;
  readonly release: () => void;
}

export const noLock: SourceLock = { unlockDatabase: () => undefined, release: () => undefined };

export interface LockedSource extends SourceLock {
  readonly source: Source;
}

/** Another process has locked these files. */
export class InUseError extends Error {
  override readonly name = "InUseError";
}

/**
 * @param dedicated - `--wal-dir`, if the member used it.
 * @throws {InUseError} if a member runs on it.
 * @throws {DiskError} when it cannot be read at all.
 */
export async function readDataDir(disk: Disk, dataDir: string, dedicated?: string): Promise<LockedSource> {
  const { snapDir, walDir } = memberPaths(dataDir, dedicated);
  if (!disk.exists(join(dataDir, "member"))) {
    throw new DiskError("ENOENT", dataDir, `${dataDir} is not a member's data directory: there is no member/ in it`);
  }
  const lock = await lockSource(disk, dataDir, dedicated);
  try {
    const damage: string[] = [];
    const databaseDamage: string[] = [];
    const databases = readDatabases(disk, snapDir, databaseDamage).map((found) => asRestored(disk, walDir, found));
    const wal = readWal(disk, walDir, damage, databases.at(0)?.position);
    damage.push(...databaseDamage);
    const ids = wal.metadata === undefined ? undefined : Metadata.decode(wal.metadata);
    const source: Source = {
      name: dataDir,
      kind: "disk",
      isHere: true,
      walDir,
      memberId: ids?.NodeID,
      clusterId: ids?.ClusterID,
      databases,
      stretches: wal.runs,
      hasWholeLog: wal.metadata !== undefined && wal.errors.length === 0,
      damage,
      writtenMs: Math.max(newestWrite(disk, snapDir), newestWrite(disk, walDir)),
    };
    return { source, ...lock };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** @param clusterId - from the backup's file name, if known. */
export function readSnapshot(disk: Disk, path: string, clusterId: bigint | undefined): LockedSource {
  const damage: string[] = [];
  if (!matchesDigest(disk, path)) damage.push(`${path}: the contents do not match the SHA-256 at the end of the file`);
  const facts = damage.length === 0 ? readDatabase(disk, path, damage) : undefined;
  const source: Source = {
    name: path,
    kind: "backup",
    isHere: true,
    walDir: "",
    memberId: undefined,
    clusterId,
    databases: facts === undefined ? [] : [facts],
    stretches: [],
    hasWholeLog: false,
    damage,
    writtenMs: disk.stat(path).modifiedMs,
  };
  return { source, ...noLock };
}

/** @throws {InUseError} */
export async function lockSource(disk: Disk, dataDir: string, walDir: string | undefined): Promise<SourceLock> {
  const inUse = new InUseError(`${dataDir} is in use: stop the member that runs on it, or wait for the other recovery`);
  const lock = await DataDirLock.tryAcquire(disk, { dataDir, walDir, isReadOnly: true });
  if (lock === undefined) throw inUse;
  const unlockDatabase = (): void => lock.unlockDatabase();
  if (walDir === undefined || resolve(walDir) === resolve(dataDir) || !disk.exists(walDir))
    return { unlockDatabase, release: () => lock.release() };
  try {
    const walLock = await disk.tryLockDirectory(walDir);
    if (walLock === undefined) throw inUse;
    const release = (): void => {
      walLock.release();
      lock.release();
    };
    return { unlockDatabase, release };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** A restore's consistent index is its number of members. The WAL of a database beyond this index is not read twice. */
const RESTORED_INDEX_MAX = 100;

/** A restored database may still have the former cluster's members, and a term that would outrank newer disks. */
function asRestored(disk: Disk, walDir: string, database: DatabaseInfo): DatabaseInfo {
  const { index } = database.position;
  if (index > RESTORED_INDEX_MAX || !walExists(disk, walDir)) return database;
  const table = restoredMembers(readConfChanges(disk, walDir), index);
  if (table === undefined) return database;
  const position = { index, term: BOOTSTRAP_TERM };
  return { ...database, position, members: table.list(), removedIds: table.removedIds() };
}

const noWal: WalSalvage = { metadata: undefined, runs: [], errors: [] };

function readWal(disk: Disk, walDir: string, damage: string[], applied: WalPosition | undefined): WalSalvage {
  if (!walExists(disk, walDir)) {
    damage.push(`${walDir}: there is no WAL (pass --wal-dir if the member used it)`);
    return noWal;
  }
  const salvage = salvageWal(disk, walDir, applied);
  damage.push(...salvage.errors);
  return salvage;
}

/** Reads the database, and newer snapshot databases received from a leader. */
function readDatabases(disk: Disk, snapDir: string, damage: string[]): DatabaseInfo[] {
  const names = disk.exists(snapDir) ? disk.list(snapDir) : [];
  const database = findMovedAside(disk, snapDir).database ?? join(snapDir, "db");
  if (!disk.exists(database)) damage.push(`${database}: there is no database`);
  return names
    .filter((name) => name === basename(database) || parseSnapshotDatabaseName(name) !== undefined)
    .map((name) => readDatabase(disk, join(snapDir, name), damage))
    .filter((facts) => facts !== undefined)
    .sort((a, b) => b.position.index - a.position.index);
}

/** Undefined when it is corrupt; `damage` then gives the cause. */
export function readDatabase(disk: Disk, path: string, damage: string[]): DatabaseInfo | undefined {
  try {
    const db = BoltDb.open(disk, path, { readOnly: true });
    try {
      const errors = checkDatabase(db);
      if (errors.length === 0) return inTransaction(db, (tx) => factsOf(tx, path, db.meta.highWater * tx.pageSize));
      const more = errors.length > 1 ? ` (and ${errors.length - 1} more errors)` : "";
      damage.push(withPath(path, errors[0] + more));
    } finally {
      db.close();
    }
  } catch (error) {
    if (!(error instanceof CorruptionError || error instanceof SyntaxError)) throw error;
    damage.push(withPath(path, error.message));
  }
  return undefined;
}

function withPath(path: string, problem: string): string {
  return problem.startsWith(path) ? problem : `${path}: ${problem}`;
}

function factsOf(tx: Tx, path: string, sizeBytes: number): DatabaseInfo {
  const rows = { get: (bucket: { bytes: Uint8Array }, key: Uint8Array) => tx.bucket(bucket.bytes)?.get(key) };
  const cursor = tx.bucket(buckets.key.bytes)?.cursor();
  return {
    path,
    position: { index: readConsistentIndex(rows), term: readTerm(rows) },
    revision: cursor?.last() === true ? decodeRowKey(cursor.key).main : 1,
    sizeBytes,
    members: [...pairsOf(tx, buckets.members)].map(([, value]) => parseMember(value)),
    removedIds: [...pairsOf(tx, buckets.membersRemoved)].map(([key]) => parseId(Buffer.from(key).toString("latin1"))),
  };
}

function newestWrite(disk: Disk, directory: string): number {
  if (!disk.exists(directory)) return 0;
  const names = disk.list(directory).filter((name) => /^db$|\.(snap|wal)$/.test(basename(name)));
  return Math.max(0, ...names.map((name) => disk.stat(join(directory, name)).modifiedMs));
}

/** True also for a plain database file, which has no digest. */
function matchesDigest(disk: Disk, path: string): boolean {
  const file = disk.open(path, "read");
  try {
    if (!hasDigest(file.size())) return true;
    const end = file.size() - digestSize;
    const hash = createHash("sha256");
    const buffer = new Uint8Array(1 << 20);
    for (let position = 0; position < end; position += buffer.length) {
      hash.update(buffer.subarray(0, Math.min(file.readSync(buffer, position), end - position)));
    }
    return hash.digest().equals(buffer.subarray(0, file.readSync(buffer, end)));
  } finally {
    file.close();
  }
}
