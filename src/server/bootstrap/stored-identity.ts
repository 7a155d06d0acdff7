/** What a data directory says of the member that ran on it, without opening it for one. */
import { join } from "node:path";
import { CorruptionError } from "../../base/corruption.ts";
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
  /** As it has published itself; undefined when it has not come so far, or the database cannot be read. */
  readonly member: ClusterMember | undefined;
}

/** @returns undefined when no member has run there, or its log is damaged: the start finds out more. */
export function storedIdentity(disk: Disk, dataDir: string, walDir?: string): StoredIdentity | undefined {
  if (!hasWal(disk, dataDir, walDir)) return undefined;
  const directory = walDir ?? join(dataDir, "member", "wal");
  const { NodeID: id, ClusterID: clusterId } =
    unlessDamaged(() => Metadata.decode(readMetadata(disk, directory))) ?? {};
  if (id === undefined || clusterId === undefined) return undefined;
  const path = join(dataDir, "member", "snap", "db");
  const member = disk.exists(path) ? unlessDamaged(() => readMember(disk, path, id)) : undefined;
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

function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
