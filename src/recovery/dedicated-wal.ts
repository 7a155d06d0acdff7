/**
 * The new log of a member that has its log in a directory of its own (`--wal-dir`). That is a mount point as a rule, which cannot
 * be renamed. So the files in it are:
 *
 *     <wal-dir>/recovering.tmp                 the new log, complete
 *     <wal-dir>/*.wal ──► before-…/            1. what was there before stays
 *     <wal-dir>/recovering.tmp ──► recovered.tmp
 *     <wal-dir>/recovered.tmp/*.wal ──► .      2. the new log takes its place
 */
import { join } from "node:path";
import type { Disk } from "../platform/disk.ts";

const completeName = "recovered.tmp";

/** Where the new log is made. */
export function stagedWalDir(walDir: string): string {
  return join(walDir, "recovering.tmp");
}

/** Goes on wherever an earlier call was cut off. Durable when the promise resolves. */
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
