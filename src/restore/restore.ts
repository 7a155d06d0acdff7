/**
 * `snapshot restore`: a data directory for a member of a new cluster, out of a snapshot. What it holds:
 *
 *     member/snap/db                      the snapshot with the members replaced by the new ones, index n, term 1
 *     member/snap/<term 1>-<n>.snap       those members once more
 *     member/wal/                         their n additions, committed, and the record of that .snap
 *
 * Everything is staged in `member.restoring` and renamed after fsync, so an interrupted restore leaves no member. Upstream
 * builds in place. A dedicated WAL is renamed last; if that is interrupted, the member finishes it at startup. Source:
 * etcdutl/snapshot/v3_snapshot.go.
 */
import { dirname, join, resolve } from "node:path";
import type { Disk } from "../platform/disk.ts";
import { tryRemove } from "../platform/try-remove.ts";
import { verifyPersistedState } from "../server/bootstrap/persisted-state.ts";
import { checkDatabase } from "../storage/bbolt/check.ts";
import { BoltDb } from "../storage/bbolt/db.ts";
import { Backend } from "../storage/backend/backend.ts";
import { DataDirLock, DataDirLockedError } from "../server/bootstrap/data-dir-lock.ts";
import { nameRestoredLog } from "../server/bootstrap/interrupted-restore.ts";
import { decodeKeyValue } from "../wire/hot/key-value.ts";
import { describingFailure } from "../platform/file-error.ts";
import { copySnapshot } from "./copy-snapshot.ts";
import { type ClusterFlags, type NewCluster, newCluster } from "./new-cluster.ts";
import { addMembers, bumpRevision, type RestoreHost, trimMembers, writeWal } from "./new-member.ts";
import { checkRestorePaths, type RestorePaths } from "./paths.ts";

export type { RestoreHost } from "./new-member.ts";

export interface RestoreOptions extends ClusterFlags {
  readonly snapshotPath: string;
  readonly dataDir: string;
  /** Undefined: inside the data directory. */
  readonly walDir: string | undefined;
  readonly skipHashCheck: boolean;
  /** Revisions to skip, so that no client sees a revision reused. All earlier revisions count as compacted. 0 skips none. */
  readonly bumpRevision: number;
  /** Only logged: quorate does not use mmap. */
  readonly initialMmapSize: bigint;
}

/** The default `--etcd-prefix` of the Kubernetes API server. */
const kubernetesPrefix = "/registry/";
const newestRowsLooked = 1000;
/** Nothing is written while the restore waits for something, so the timer has no work. */
const batchIntervalMs = 3_600_000;

/**
 * Durable when the promise resolves.
 *
 * @throws {Error} with etcd's text; nothing is left behind then.
 */
export async function restoreSnapshot(host: RestoreHost, options: RestoreOptions): Promise<void> {
  const { disk, log } = host;
  const cluster = newCluster(options);
  const { dataDir, walDir } = checkRestorePaths(disk, options);
  const fields = {
    path: options.snapshotPath,
    "wal-dir": options.walDir ?? walDir,
    "data-dir": options.dataDir,
    "snap-dir": join(dataDir, "member", "snap"),
    "initial-memory-map-size": options.initialMmapSize,
  };
  log.info("restoring snapshot", fields);
  const made = makeDirectories(disk, [dataDir]);
  let lock: DataDirLock | undefined;
  try {
    lock = await DataDirLock.tryAcquire(disk, { dataDir, walDir });
    if (lock === undefined) throw new DataDirLockedError(options.dataDir);
    // Checked again: another process may have filled the directory before it was locked.
    await installMember(host, options, cluster, checkRestorePaths(disk, options), made);
    log.info("restored snapshot", fields);
    verifyPersistedState({ disk, log, dataDir, walDir, isExact: true });
  } catch (error) {
    lock?.release();
    for (const directory of error instanceof DataDirLockedError ? [] : made.reverse()) {
      if (disk.exists(directory) && disk.list(directory).length === 0)
        tryRemove(disk, directory, log, { recursive: true });
    }
    throw error;
  }
  lock.release();
}

/** @param made - the directories that this restore has created; extended here. */
async function installMember(
  host: RestoreHost,
  options: RestoreOptions,
  cluster: NewCluster,
  { dataDir, memberDir, newWalDir, walDir, isWalSeparate }: RestorePaths,
  made: string[],
): Promise<void> {
  const { disk, log } = host;
  if (isWalSeparate) made.push(...makeDirectories(disk, [dirname(walDir)]));
  const unfinished = [memberDir, newWalDir];
  const stopInheriting = disk.inheritOwner(dataDir, [newWalDir]);
  try {
    for (const remains of unfinished) disk.remove(remains, { recursive: true });
    const snapDir = join(memberDir, "snap");
    const inner = makeDirectories(disk, [snapDir, dirname(newWalDir)]);
    await writeDatabase(host, options, cluster, join(snapDir, "db"));
    await writeWal(host, cluster, { walDir: newWalDir, snapDir });
    for (const directory of inner.reverse()) await disk.syncDirectory(directory);
    for (const directory of made) await disk.syncDirectory(dirname(directory));
    if (isWalSeparate) await disk.syncDirectory(dirname(walDir));
    disk.rename(memberDir, join(dataDir, "member"));
  } catch (error) {
    for (const remains of unfinished) tryRemove(disk, remains, log, { recursive: true });
    throw error;
  } finally {
    stopInheriting();
  }
  // The member exists after this fsync.
  await disk.syncDirectory(dataDir);
  if (isWalSeparate) await nameRestoredLog(disk, walDir);
}

/** @returns those that were missing, parents first. */
function makeDirectories(disk: Disk, paths: readonly string[]): string[] {
  const made: string[] = [];
  for (const path of paths) {
    const missing: string[] = [];
    for (let at = resolve(path); !disk.exists(at); at = dirname(at)) missing.unshift(at);
    describingFailure("mkdir", path, () => disk.makeDirectory(path));
    made.push(...missing);
  }
  return made;
}

async function writeDatabase(
  { disk, clock, log }: RestoreHost,
  options: RestoreOptions,
  cluster: NewCluster,
  path: string,
): Promise<void> {
  await copySnapshot(disk, options.snapshotPath, path, options);
  // Without a digest, only this check can detect corruption.
  if (options.skipHashCheck) checkIntegrity(disk, path);
  const backend = await Backend.open(disk, clock, log, path, { batchIntervalMs, noSync: true });
  try {
    trimMembers(backend, log);
    if (options.bumpRevision > 0) bumpRevision(backend, options.bumpRevision, log);
    else if (holdsKubernetes(backend)) {
      log.info(
        "hint: this is Kubernetes' data, whose clients must never see a revision go back: unless nothing has run since the snapshot was taken, restore with --bump-revision 1000000000 --mark-compacted",
      );
    }
    addMembers(backend, cluster, log);
    await backend.commit();
  } finally {
    await backend.close();
  }
  const file = disk.open(path, "write");
  try {
    await file.sync();
  } finally {
    file.close();
  }
}

function checkIntegrity(disk: Disk, path: string): void {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    const faults = checkDatabase(db);
    if (faults.length === 0) return;
    const head = `snapshot file integrity check failed. ${faults.length} errors found.`;
    throw new Error([head, ...faults].join("\n"));
  } finally {
    db.close();
  }
}

/** Whether one of the newest rows is an API server's: there, something is renewed every few seconds. */
function holdsKubernetes(backend: Backend): boolean {
  const newest = backend.lastRow()?.main ?? 0;
  let found = false;
  backend.scanRows(
    { main: Math.max(0, newest - newestRowsLooked), sub: 0 },
    undefined,
    (_main, _sub, _tombstone, row) => {
      found = Buffer.from(decodeKeyValue(row).key).indexOf(kubernetesPrefix) === 0;
      return !found;
    },
  );
  return found;
}
