/**
 * Records that the cluster has removed this member, which its own Raft log may not show. The marker is an empty file,
 * `member/removed-<time>`, with the earliest time for `--quorate-auto-join` to rejoin. Upstream etcd ignores it.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";

const pattern = /^removed-(\d{1,15})$/;

/** @returns the time in milliseconds since 1970, or undefined without a marker. */
export function readRemovedMarker(disk: Disk, memberDir: string): number | undefined {
  const name = markers(disk, memberDir).at(0);
  return name === undefined ? undefined : Number(pattern.exec(name)?.[1]);
}

/** Replaces any earlier marker. Synchronous: the member is not serving. */
export function writeRemovedMarker(disk: Disk, memberDir: string, rejoinAtMs: number): void {
  const name = `removed-${Math.floor(rejoinAtMs)}`;
  const earlier = markers(disk, memberDir).at(0);
  if (earlier === undefined) disk.open(join(memberDir, name), "create", 0o600).close();
  else if (earlier !== name) disk.rename(join(memberDir, earlier), join(memberDir, name));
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
