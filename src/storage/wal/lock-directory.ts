import { type Disk, DiskError } from "../../platform/disk.ts";
import { RemountableLock } from "../../platform/remountable-lock.ts";

/** Excludes a quorate member that has another data directory but the same `--wal-dir`. */
export async function lockDirectory(disk: Disk, directory: string): Promise<RemountableLock> {
  const lock = await RemountableLock.tryAcquire(disk, directory);
  if (lock !== undefined) return lock;
  throw new DiskError("EWOULDBLOCK", directory, `${directory}: the WAL is locked by another process`);
}
