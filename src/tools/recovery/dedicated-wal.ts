/**
 * Installs the new WAL of a member with `--wal-dir`. That directory is usually a mount point and cannot be renamed, so its
 * files are moved:
 *
 *     <wal-dir>/recovering.tmp                 the new WAL, complete
 *     <wal-dir>/*.wal ──► before-…/            1. keep the old files
 *     <wal-dir>/recovering.tmp ──► recovered.tmp
 *     <wal-dir>/recovered.tmp/*.wal ──► .      2. install the new files
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";

const completeName = "recovered.tmp";

/** The staging directory of the new WAL. */
export function stagedWalDir(walDir: string): string {
  return join(walDir, "recovering.tmp");
}

/** Resumes an interrupted call. Durable when the promise resolves. */
export async function installWal(disk: Disk, walDir: string, previousMemberName: string): Promise<void> {
  const staged = stagedWalDir(walDir);
  const complete = join(walDir, completeName);
  if (disk.exists(staged)) {
    await moveSegments(disk, walDir, join(walDir, previousMemberName));
    disk.rename(staged, complete);
    await disk.syncDirectory(walDir);
  }
  if (!disk.exists(complete)) return;
  await moveSegments(disk, complete, walDir);
  disk.remove(complete, { recursive: true });
  await disk.syncDirectory(walDir);
}

async function moveSegments(disk: Disk, from: string, to: string): Promise<void> {
  disk.makeDirectory(to);
  for (const name of disk.list(from)) if (name.endsWith(".wal")) disk.rename(join(from, name), join(to, name));
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}
