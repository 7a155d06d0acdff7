/**
 * Records that this member found its ID already used after it had created its WAL, so that a restart cannot take
 * the directory for the original. The marker is an empty file, `member/used-id`. Upstream etcd ignores it.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";

const name = "used-id";

export function hasUsedIdMarker(disk: Disk, memberDir: string): boolean {
  return disk.exists(join(memberDir, name));
}

/** Synchronous: the process is about to exit, and no Raft message may be handled meanwhile. */
export function writeUsedIdMarker(disk: Disk, memberDir: string): void {
  disk.open(join(memberDir, name), "create", 0o600).close();
  disk.syncDirectorySync(memberDir);
}

/** For a new WAL, and for a forced new cluster, which has no peer that could know another directory. */
export async function removeUsedIdMarker(disk: Disk, memberDir: string): Promise<void> {
  if (!hasUsedIdMarker(disk, memberDir)) return;
  disk.remove(join(memberDir, name));
  await disk.syncDirectory(memberDir);
}
