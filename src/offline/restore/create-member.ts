/** Builds a member in `member.restoring` under the data directory's lock, and renames it after fsync. */
import { dirname, join, resolve } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import { describingFailure } from "../../platform/file-error.ts";
import { tryRemove } from "../../platform/try-remove.ts";
import { DataDirLock, DataDirLockedError } from "../../server/bootstrap/data-dir-lock.ts";
import { renameRestoredWal } from "../../server/bootstrap/interrupted-restore.ts";
import { verifyPersistedState } from "../../server/bootstrap/persisted-state.ts";
import type { NewCluster } from "./new-cluster.ts";
import { type RestoreHost, writeWal } from "./new-member.ts";
import { checkRestorePaths, type RestorePaths } from "./paths.ts";

/** A member or another restore that has just taken the lock creates its first file within this time. */
const LOCK_WAIT_MS = 500;

export interface StagedMember {
  readonly memberDir: string;
  readonly databasePath: string;
}

interface Filled {
  readonly cluster: NewCluster;
}

/** Durable when the promise resolves; a failure leaves nothing. @param fill - writes the database, without fsync. */
export async function createMember<Result extends Filled>(
  host: RestoreHost,
  options: { readonly dataDir: string; readonly walDir: string | undefined },
  fill: (staged: StagedMember) => Promise<Result>,
): Promise<Result> {
  const { disk, log } = host;
  const paths = checkRestorePaths(disk, options);
  const { dataDir, walDir } = paths;
  const created = makeDirectories(disk, [dataDir]);
  let lock: Pick<DataDirLock, "release"> | undefined;
  try {
    lock = await lockEmptyDirectory(host, paths);
    // Checked again: another process may have filled the directory before it was locked.
    const result = await installMember(host, fill, checkRestorePaths(disk, options), created);
    verifyPersistedState({ disk, log, dataDir, walDir, isExact: true });
    lock.release();
    return result;
  } catch (error) {
    lock?.release();
    for (const directory of error instanceof DataDirLockedError ? [] : created.reverse()) {
      if (disk.exists(directory) && disk.list(directory).length === 0)
        tryRemove(disk, directory, log, { recursive: true });
    }
    throw error;
  }
}

/**
 * A process that holds the lock on an empty directory is a member whose files were moved away or deleted. Scripts stop
 * it during the restore or only afterwards, so the restore cannot wait for it.
 *
 * @throws {DataDirLockedError} if another restore is running.
 */
async function lockEmptyDirectory(
  host: RestoreHost,
  { dataDir, walDir, memberDir }: RestorePaths,
): Promise<Pick<DataDirLock, "release">> {
  const { disk, log } = host;
  try {
    return await DataDirLock.acquire(host, { dataDir, walDir }, LOCK_WAIT_MS);
  } catch (error) {
    if (!(error instanceof DataDirLockedError)) throw error;
  }
  if (disk.exists(memberDir) || disk.exists(join(dataDir, "member"))) throw new DataDirLockedError(dataDir);
  log.warn("a member still runs on the files that were removed from this directory; stop it now", {
    "data-dir": dataDir,
  });
  return { release: disk.inheritOwner(dataDir, [dataDir, walDir]) };
}

/** @param created - the directories that this restore has created; extended here. */
async function installMember<Result extends Filled>(
  host: RestoreHost,
  fill: (staged: StagedMember) => Promise<Result>,
  { dataDir, memberDir, newWalDir, walDir, isWalSeparate }: RestorePaths,
  created: string[],
): Promise<Result> {
  const { disk, log } = host;
  if (isWalSeparate) created.push(...makeDirectories(disk, [dirname(walDir)]));
  const unfinished = [memberDir, newWalDir];
  const stopInheriting = disk.inheritOwner(dataDir, [newWalDir]);
  let result: Result;
  try {
    for (const stagingDir of unfinished) disk.remove(stagingDir, { recursive: true });
    const snapDir = join(memberDir, "snap");
    const inner = makeDirectories(disk, [snapDir, dirname(newWalDir)]);
    const databasePath = join(snapDir, "db");
    result = await fill({ memberDir, databasePath });
    await syncFile(disk, databasePath);
    await writeWal(host, result.cluster, { walDir: newWalDir, snapDir });
    for (const directory of inner.reverse()) await disk.syncDirectory(directory);
    for (const directory of created) await disk.syncDirectory(dirname(directory));
    if (isWalSeparate) await disk.syncDirectory(dirname(walDir));
    disk.rename(memberDir, join(dataDir, "member"));
  } catch (error) {
    for (const stagingDir of unfinished) tryRemove(disk, stagingDir, log, { recursive: true });
    throw error;
  } finally {
    stopInheriting();
  }
  // The member exists after this fsync.
  await disk.syncDirectory(dataDir);
  if (isWalSeparate) await renameRestoredWal(disk, walDir);
  return result;
}

/** @returns the directories that were created, parents first. */
function makeDirectories(disk: Disk, paths: readonly string[]): string[] {
  const created: string[] = [];
  for (const path of paths) {
    const missing: string[] = [];
    for (let at = resolve(path); !disk.exists(at); at = dirname(at)) missing.unshift(at);
    describingFailure("mkdir", path, () => disk.makeDirectory(path));
    created.push(...missing);
  }
  return created;
}

async function syncFile(disk: Disk, path: string): Promise<void> {
  const file = disk.open(path, "write");
  try {
    await file.sync();
  } finally {
    file.close();
  }
}
