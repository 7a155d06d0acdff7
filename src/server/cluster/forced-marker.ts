/**
 * Records that `--force-new-cluster` was used on this data directory, which the WAL does not distinguish from ordinary member
 * removals. The marker is an empty file, `member/forced`. Upstream etcd ignores it.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";

const name = "forced";

export function hasForcedMarker(disk: Disk, memberDir: string): boolean {
  return disk.exists(join(memberDir, name));
}

/** Durable when the promise resolves. */
export async function writeForcedMarker(disk: Disk, memberDir: string): Promise<void> {
  const file = await disk.openAsync(join(memberDir, name), "create", 0o600);
  await file.closeAsync();
  await disk.syncDirectory(memberDir);
}
