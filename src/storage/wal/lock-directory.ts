import { type DirectoryLock, type Disk, DiskError } from "../../platform/disk.ts";

/** Excludes a quorate member that has another data directory but the same `--wal-dir`. */
export async function lockDirectory(disk: Disk, directory: string): Promise<DirectoryLock> {
  const lock = await disk.tryLockDirectory(directory);
  if (lock !== undefined) return lock;
  throw new DiskError("EWOULDBLOCK", directory, `${directory}: the WAL is locked by another process`);
}
