/**
 * Finds the peers of a member in whatever is still readable in its data directory. Flags are not enough: the first member of a
 * cluster that grew by `member add`, as kubeadm's does, lists only itself in `--initial-cluster`.
 *
 * The result can include removed members, whose address may belong to another cluster by now.
 */
import { join } from "node:path";
import { CorruptionError } from "../base/corruption.ts";
import { type ClusterMember, parseMember } from "../membership/member.ts";
import { decodeV2Store } from "../membership/v2store.ts";
import { type Disk, DiskError } from "../platform/disk.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { BoltDb } from "../storage/bbolt/db.ts";
import { parseSnapshotDatabaseName, readSnapshotFile } from "../storage/snap/snap-files.ts";
import { readConfChanges } from "../storage/wal/salvage.ts";
import { decodeConfChange } from "../wire/raft/conf-change-codec.ts";

/** Peer URLs without duplicates, the most reliable first. */
export function storedPeerUrls(disk: Disk, snapDir: string, walDir: string): string[] {
  const names = readable(() => disk.list(snapDir)).toReversed();
  const databases = names.filter((name) => name === "db" || parseSnapshotDatabaseName(name) !== undefined);
  const snapshots = names.filter((name) => name.endsWith(".snap"));
  const changes = readable(() => readConfChanges(disk, walDir)).toReversed();
  const members = [
    ...databases.flatMap((name) => readable(() => membersInDatabase(disk, join(snapDir, name)))),
    ...snapshots.flatMap((name) =>
      readable(() => decodeV2Store(readSnapshotFile(disk, join(snapDir, name)).data).table.list()),
    ),
    ...changes
      .map(({ data }) => decodeConfChange(data).context)
      .flatMap((context) => readable(() => (context.length === 0 ? [] : [parseMember(context)]))),
  ];
  return [...new Set(members.flatMap(({ peerUrls }) => peerUrls))];
}

function membersInDatabase(disk: Disk, path: string): ClusterMember[] {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    const members: ClusterMember[] = [];
    const rows = db.peek().bucket(buckets.members.bytes)?.cursor();
    if (rows === undefined) return [];
    for (rows.first(); rows.valid; rows.next()) members.push(...readable(() => [parseMember(rows.value)]));
    return members;
  } finally {
    db.close();
  }
}

function readable<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read();
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof DiskError || error instanceof SyntaxError) return [];
    throw error;
  }
}
