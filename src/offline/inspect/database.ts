/** Reads the buckets, rows and storage version of a database file that no member has open. */
import type { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { buckets, type Bucket, type PairVisitor } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import { metaKeys } from "../../storage/backend/schema.ts";

/** Reads one committed state. */
export function inTransaction<Value>(db: BoltDb, read: (tx: Tx) => Value): Value {
  const tx = db.begin(false);
  try {
    return read(tx);
  } finally {
    tx.rollback();
  }
}

/** Every pair of a bucket, in order; nothing when there is no such bucket. Keys and values are views of the file's pages. */
export function* pairsOf(tx: Tx, { bytes }: Bucket): Generator<[key: Uint8Array, value: Uint8Array]> {
  const bucket = tx.bucket(bytes);
  if (bucket === undefined) return;
  const cursor = bucket.cursor();
  for (let found = cursor.first(); found; found = cursor.next()) yield [cursor.key, cursor.value];
}

/** Visits the pairs of a bucket in order. Memory is reused, so keys and values are valid only during the visit. */
export function scanBucket(tx: Tx, name: Uint8Array, visit: PairVisitor, from?: Uint8Array): void {
  const bucket = tx.bucket(name);
  if (bucket === undefined) return;
  const scan = tx.openTransientScan();
  try {
    const cursor = bucket.cursor(scan);
    let found = from === undefined ? cursor.first() : cursor.seek(from);
    while (found && visit(cursor.key, cursor.value)) found = cursor.next();
  } finally {
    scan.close();
  }
}

/** Main revision of the newest row; 0 when there is none. */
export function newestRevision(tx: Tx): number {
  const cursor = tx.bucket(buckets.key.bytes)?.cursor();
  return cursor?.last() === true ? decodeRowKey(cursor.key).main : 0;
}

/** Names of the buckets, in order. */
export function bucketNames(tx: Tx): Uint8Array[] {
  const names: Uint8Array[] = [];
  const cursor = tx.cursor();
  for (let found = cursor.first(); found; found = cursor.next()) names.push(new Uint8Array(cursor.key));
  return names;
}

/** Such as `3.6.0`; empty before 3.6. */
export function storageVersion(tx: Tx): string {
  const value = metaValue(tx, metaKeys.storageVersion);
  return value === undefined ? "" : Buffer.from(value).toString("latin1");
}

/** Main revision of the last scheduled compaction, finished or not; -1 if there was none. */
export function compactRevision(tx: Tx): number {
  const marks = [metaKeys.scheduledCompactRevision, metaKeys.finishedCompactRevision].map((key) => {
    const value = metaValue(tx, key);
    return value === undefined ? -1 : decodeRowKey(value).main;
  });
  return Math.max(...marks);
}

function metaValue(tx: Tx, key: Uint8Array): Uint8Array | undefined {
  return tx.bucket(buckets.meta.bytes)?.get(key);
}
