import { join } from "node:path";
import type { Disk } from "../platform/disk.ts";
import { DataDirLock } from "../server/bootstrap/data-dir-lock.ts";

/** Whether a member started on `dataDir` would wait for another process. */
export async function isDataDirInUse(disk: Disk, dataDir: string): Promise<boolean> {
  if (!disk.exists(join(dataDir, "member"))) return false;
  const lock = await DataDirLock.tryAcquire(disk, { dataDir, isReadOnly: true });
  lock?.release();
  return lock === undefined;
}
