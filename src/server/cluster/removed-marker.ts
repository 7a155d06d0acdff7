/**
 * Records that the cluster has removed this member, which its own Raft log may not show. The marker is an empty file,
 * `member/removed-<time>`, with the earliest time for `--quorate-auto-join` to rejoin. Upstream etcd ignores it.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";

const pattern = /^removed-(\d{1,15})$/;

/** @returns the time in milliseconds since 1970, or undefined without a marker. */
export function readRemovedMarker(disk: Disk, memberDir: string): number | undefined {
  const times = markers(disk, memberDir).map((name) => Number(pattern.exec(name)?.[1]));
  return times.length === 0 ? undefined : Math.max(...times);
}

/** Synchronous: the member is stopping. */
export function writeRemovedMarker(disk: Disk, memberDir: string, rejoinAtMs: number): void {
  disk.open(join(memberDir, `removed-${Math.floor(rejoinAtMs)}`), "create", 0o600).close();
  disk.syncDirectorySync(memberDir);
}

/** For a forced new cluster, in which the member is valid again. */
export async function removeRemovedMarker(disk: Disk, memberDir: string): Promise<void> {
  const names = markers(disk, memberDir);
  for (const name of names) disk.remove(join(memberDir, name));
  if (names.length > 0) await disk.syncDirectory(memberDir);
}

function markers(disk: Disk, memberDir: string): string[] {
  return disk.exists(memberDir) ? disk.list(memberDir).filter((name) => pattern.test(name)) : [];
}
