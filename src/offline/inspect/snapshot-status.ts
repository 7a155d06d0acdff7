/** Computes the result of `etcdutl snapshot status`. */
import { equalBytes } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { checkDatabase } from "../../storage/bbolt/check.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { bucketNames, inTransaction, newestRevision, scanBucket, storageVersion } from "./database.ts";
import { liveRows } from "./live-rows.ts";
import type { TemporaryFiles } from "./temporary-files.ts";

export interface SnapshotStatus {
  /** CRC-32C over the name and all pairs of every bucket, in order. */
  readonly hash: number;
  /** The revision of the newest row. */
  readonly revision: number;
  /** Keys whose newest row is not a tombstone. */
  readonly totalKey: number;
  /** The database size, excluding trailing bytes of the file. */
  readonly totalSize: number;
  /** Empty before 3.6. */
  readonly version: string;
}

/** @throws {Error} when the file is corrupt. */
export function snapshotStatus(db: BoltDb, createFile: TemporaryFiles): SnapshotStatus {
  const errors = checkDatabase(db);
  if (errors.length > 0) {
    const head = `snapshot file integrity check failed. ${errors.length} errors found.`;
    throw new Error([head, ...errors].join("\n"));
  }
  return inTransaction(db, (tx) => statusOf(tx, createFile));
}

function statusOf(tx: Tx, createFile: TemporaryFiles): SnapshotStatus {
  let hash = 0;
  const add = (key: Uint8Array, value: Uint8Array): boolean => {
    hash = updateCrc32c(updateCrc32c(hash, key), value);
    return true;
  };
  const revision = newestRevision(tx);
  let totalKey = 0;
  for (const name of bucketNames(tx)) {
    hash = updateCrc32c(hash, name);
    if (equalBytes(name, buckets.key.bytes)) totalKey = liveRows(tx, Infinity, createFile, { onRow: add }).size;
    else scanBucket(tx, name, add);
  }
  return { hash, revision, totalKey, totalSize: tx.size, version: storageVersion(tx) };
}
