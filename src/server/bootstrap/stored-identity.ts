/** Reads the identity of the member that owns a data directory, without starting the member. */
import { join } from "node:path";
import { unlessCorrupt } from "../../base/corruption.ts";
import { type ClusterMember, formatId, parseMember } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { readMetadata } from "../../storage/wal/wal-reader.ts";
import { walExists } from "../../storage/wal/segment.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";

export interface StoredIdentity {
  readonly id: bigint;
  readonly clusterId: bigint;
  /** The member's published attributes; undefined if it never published them or the database is unreadable. */
  readonly member: ClusterMember | undefined;
}

/** @returns undefined when no member has run there, or its WAL is corrupt, which startup then reports. */
export function storedIdentity(disk: Disk, dataDir: string, walDir?: string): StoredIdentity | undefined {
  if (!hasWal(disk, dataDir, walDir)) return undefined;
  const directory = walDir ?? join(dataDir, "member", "wal");
  const { NodeID: id, ClusterID: clusterId } =
    unlessCorrupt(() => Metadata.decode(readMetadata(disk, directory))) ?? {};
  if (id === undefined || clusterId === undefined) return undefined;
  const path = join(dataDir, "member", "snap", "db");
  const member = disk.exists(path) ? unlessCorrupt(() => readMember(disk, path, id)) : undefined;
  return { id, clusterId, member: member?.name === "" ? undefined : member };
}

export function hasWal(disk: Disk, dataDir: string, walDir = join(dataDir, "member", "wal")): boolean {
  return disk.exists(walDir) && walExists(disk, walDir);
}

function readMember(disk: Disk, path: string, id: bigint): ClusterMember | undefined {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    const tx = db.begin(false);
    const row = tx.bucket(buckets.members.bytes)?.get(Buffer.from(formatId(id)));
    const member = row === undefined ? undefined : parseMember(row);
    tx.rollback();
    return member;
  } finally {
    db.close();
  }
}
