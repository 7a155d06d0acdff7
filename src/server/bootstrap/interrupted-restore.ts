/**
 * Handles an interrupted `etcdutl snapshot restore` at startup. A restore builds and fsyncs the member under temporary
 * names, then renames in this order:
 *
 *     <data-dir>/member.restoring ──► <data-dir>/member     the member exists from here on
 *     <wal-dir>.restoring ──────────► <wal-dir>             only with a dedicated WAL directory
 *
 * Before the first rename there is no member, and startup must not bootstrap an empty cluster in its place. Between the
 * two renames the WAL is complete, and startup performs the second.
 */
import { dirname, join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { StartError } from "../contract/start-error.ts";

/** Where a restore builds the member, below the data directory. */
export const unfinishedMember = "member.restoring";

/** Where a restore builds a WAL outside the data directory. */
export function unfinishedWalDir(walDir: string): string {
  return `${walDir}.restoring`;
}

/** Renames the restored WAL directory to its final name; durable when the promise resolves. */
export async function renameRestoredWal(disk: Disk, walDir: string): Promise<void> {
  disk.rename(unfinishedWalDir(walDir), walDir);
  await disk.syncDirectory(dirname(walDir));
}

/** @throws {StartError} if a restore into `dataDir` was interrupted before it created the member directory. */
export function rejectUnfinishedRestore(disk: Disk, dataDir: string): void {
  const path = join(dataDir, unfinishedMember);
  if (!disk.exists(path) || disk.exists(join(dataDir, "member"))) return;
  throw new StartError(
    `a restore into ${dataDir} was interrupted, there is no member in it yet; run the restore again, ` +
      `or remove ${path} to start an empty member`,
  );
}

/** Finishes a restore that was interrupted between its two renames. */
export async function finishRestore(
  disk: Disk,
  log: Logger,
  { walDir, backendPath }: { readonly walDir: string; readonly backendPath: string },
): Promise<void> {
  if (disk.exists(walDir) || !disk.exists(unfinishedWalDir(walDir)) || !disk.exists(backendPath)) return;
  log.warn("a restore was interrupted before its WAL directory was renamed; completing the rename", {
    "wal-dir": walDir,
  });
  await renameRestoredWal(disk, walDir);
}
