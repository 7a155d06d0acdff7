/**
 * The layout of the data directory, and the checks that it is usable.
 *
 *     <data-dir>/member/snap/db                      the backend
 *     <data-dir>/member/snap/<term>-<index>.snap     raft snapshots
 *     <data-dir>/member/wal/                         the WAL, unless --wal-dir is set
 */
import { dirname, join, relative } from "node:path";
import { DiskError, type Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { removeTemporaryCopies } from "../../storage/backend/defrag.ts";
import { newestSnapshotName } from "../../storage/snap/snap-files.ts";
import { BOOTSTRAP_TERM } from "../cluster/identity/log-history.ts";
import { DataDirLock } from "./data-dir-lock.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import type { MemberConfig } from "../contract/config.ts";
import { finishRestore, rejectUnfinishedRestore } from "./interrupted-restore.ts";
import { MismatchedDataError, StartError } from "../contract/start-error.ts";

const DIRECTORY_PERMISSIONS = 0o700;

/**
 * Creates the data directory if it is missing, and waits until no other process uses it.
 * @throws {StartError} when it is not a writable directory.
 */
export function lockDataDir(
  { dataDir, walDir, unsafeNoFsync }: MemberConfig,
  platform: Platform,
): Promise<DataDirLock> {
  const { disk, clock } = platform;
  const log = platform.log.withCaller("server/bootstrap/data-dir.ts");
  const parents = missingDirectories(disk, dataDir).slice(1);
  prepare(disk, log, dataDir, "data directory");
  if (!unsafeNoFsync) syncDirectoryEntries(disk, parents);
  return DataDirLock.acquire({ disk, clock, log }, { dataDir, walDir });
}

/**
 * Creates the missing subdirectories of a locked data directory and removes temporary files left by interrupted copies.
 * @throws {StartError} if a directory is unusable or does not hold a complete member.
 */
export async function openDataDir(disk: Disk, log: Logger, config: MemberConfig): Promise<DataDir> {
  const memberDir = join(config.dataDir, "member");
  const snapDir = join(memberDir, "snap");
  const walDir = config.walDir ?? join(memberDir, "wal");
  if (disk.exists(join(config.dataDir, "proxy")))
    throw new StartError("v2 http proxy has already been deprecated in 3.6");
  rejectUnfinishedRestore(disk, config.dataDir);
  prepare(disk, log, memberDir, "member directory");
  prepare(disk, log, snapDir, "snapshot directory");
  removeTemporaryCopies(disk, snapDir, log);
  const backendPath = join(snapDir, "db");
  await finishRestore(disk, log, { walDir, backendPath });
  const hasWal = disk.exists(walDir) && disk.list(walDir).some((name) => name.endsWith(".wal"));
  const hasBackend = disk.exists(backendPath);
  if (hasWal) prepare(disk, log, walDir, "WAL directory");
  else if (hasUsedSnapshots(disk, snapDir, hasBackend)) throwMissingWal(snapDir, walDir);
  // A fully fsynced WAL is still lost if the entry of a parent directory is not durable.
  else if (!config.unsafeNoFsync) {
    const walParents = missingDirectories(disk, dirname(walDir));
    if (walParents.length > 0) prepare(disk, log, dirname(walDir), "WAL directory");
    syncDirectoryEntries(disk, [config.dataDir, memberDir, snapDir, ...walParents]);
  }
  return { memberDir, snapDir, walDir, backendPath, hasWal, hasBackend };
}

/** The snapshot that a restore writes beside its database does not show that the member has run. */
function hasUsedSnapshots(disk: Disk, snapDir: string, hasBackend: boolean): boolean {
  return (newestSnapshotName(disk, snapDir)?.term ?? Infinity) > (hasBackend ? BOOTSTRAP_TERM : 0);
}

/**
 * Rejects snapshots or a used database without a WAL. etcd would bootstrap a new cluster around them and skip its first
 * entries.
 *
 * @throws {StartError} always.
 */
export function throwMissingWal(dataPath: string, walDir: string): never {
  throw new MismatchedDataError(
    `${dataPath} holds data of a member but there is no WAL in ${walDir}; specify its location with ` +
      "--wal-dir, restore the directory from a backup, or remove it to start an empty member",
  );
}

/** `--wal-dir` may name the data directory itself, whose lock then covers the WAL. */
export function isWalInDataDirRoot({ dataDir, walDir }: MemberConfig): boolean {
  return walDir !== undefined && relative(dataDir, walDir) === "";
}

/** The directories that must be created for `path`, including `path` itself. */
export function missingDirectories(disk: Disk, path: string): string[] {
  const missing: string[] = [];
  for (let at = path; !disk.exists(at); at = dirname(at)) missing.push(at);
  return missing;
}

/** Makes directory entries durable. An interrupted start may have created the directories without syncing them. */
export function syncDirectoryEntries(disk: Disk, directories: Iterable<string>): void {
  for (const directory of directories) {
    try {
      disk.syncDirectorySync(dirname(directory));
    } catch (error) {
      // The parent of the data directory may belong to another user, who is then responsible for it.
      if (!(error instanceof DiskError) || error.code !== "EACCES") throw error;
    }
  }
}

function prepare(disk: Disk, log: Logger, path: string, description: string): void {
  try {
    if (disk.exists(path)) {
      const { permissions } = disk.stat(path);
      // Kubernetes' fsGroup adds the setgid bit, which grants no access.
      if ((permissions & 0o777) !== DIRECTORY_PERMISSIONS) {
        log.warn("check file permission", {
          error: `directory ${JSON.stringify(path)} exist, but the permission is "d${modeText(permissions)}". The recommended permission is "-${modeText(DIRECTORY_PERMISSIONS)}" to prevent possible unprivileged access to the data`,
        });
      }
    } else {
      disk.makeDirectory(path, DIRECTORY_PERMISSIONS);
    }
    const probe = join(path, ".touch");
    disk.open(probe, "create", 0o600).close();
    // Another process may be probing too: this runs before the lock is taken.
    disk.remove(probe, { recursive: true });
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    throw new StartError(`cannot access ${description}: ${cause.message}`, { cause });
  }
}

/** Formats a mode like Go's `os.FileMode`: `rwx------`, preceded by any special bits. */
function modeText(permissions: number): string {
  const special = "ugt".replace(/./g, (letter, index: number) => (permissions & (0o4000 >> index) ? letter : ""));
  return (
    special + "rwxrwxrwx".replace(/./g, (letter, index: number) => (permissions & (0o400 >> index) ? letter : "-"))
  );
}
