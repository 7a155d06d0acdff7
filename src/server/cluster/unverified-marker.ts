/**
 * Records across restarts that the database came from a snapshot that no second member has confirmed. The marker is an empty
 * file, `member/unverified-<snapshot index>-<sender ID>`. Upstream etcd ignores it.
 */
import { join } from "node:path";
import { formatId, parseId } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";

export interface UnverifiedMarker {
  readonly index: number;
  readonly senderId: bigint;
}

/** In ascending index order. */
export function readMarkers(disk: Disk, memberDir: string): UnverifiedMarker[] {
  const markers = disk.list(memberDir).flatMap((name) => {
    const match = /^unverified-(\d+)-([0-9a-f]{1,16})$/.exec(name);
    return match === null ? [] : [{ index: Number(match[1]), senderId: parseId(match[2]) }];
  });
  return markers.sort((a, b) => a.index - b.index);
}

/** Durable when the promise resolves. */
export async function writeMarker(disk: Disk, memberDir: string, marker: UnverifiedMarker): Promise<void> {
  const file = await disk.openAsync(markerPath(memberDir, marker), "create", 0o600);
  await file.closeAsync();
  await disk.syncDirectory(memberDir);
}

export function markerPath(memberDir: string, { index, senderId }: UnverifiedMarker): string {
  return join(memberDir, `unverified-${index}-${formatId(senderId)}`);
}
