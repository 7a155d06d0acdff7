/**
 * Compares two database files of one cluster row by row. Unlike HashKV this works for files at different revisions and compact
 * revisions, covers leases, users and roles, and identifies the rows that differ.
 */
import { asBuffer, copyBytes } from "../base/bytes.ts";
import { PairReader } from "../mvcc/stored-pair.ts";
import type { Disk } from "../platform/disk.ts";
import { type Bucket, buckets } from "../storage/backend/bucket.ts";
import { decodeRowKey } from "../storage/backend/row-key.ts";
import { readConsistentIndex, readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import type { Cursor } from "../storage/bbolt/cursor.ts";
import { BoltDb } from "../storage/bbolt/db.ts";
import type { Tx } from "../storage/bbolt/tx.ts";

const pageCacheBytes = 1 << 20;
const authRevisionKey = Buffer.from("authRevision");

export interface RowAddress {
  readonly bucket: Bucket;
  readonly key: Uint8Array;
}

/** A database file that is open for reading. */
export class DatabaseCopy {
  readonly name: string;
  readonly index: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly #db: BoltDb;
  readonly #tx: Tx;

  /** @param name - for messages. @throws {CorruptionError} */
  constructor(disk: Disk, path: string, name: string) {
    this.name = name;
    this.#db = BoltDb.open(disk, path, { readOnly: true, pageCacheBytes });
    try {
      this.#tx = this.#db.peek();
      this.index = readConsistentIndex(this);
      this.compactRevision = Math.max(readScheduledCompact(this) ?? 0, readFinishedCompact(this) ?? 0);
      const rows = this.cursor(buckets.key);
      this.revision = Math.max(rows?.last() === true ? decodeRowKey(rows.key).main : 1, this.compactRevision);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    return this.#tx.bucket(bucket.bytes)?.get(key);
  }

  cursor(bucket: Bucket): Cursor | undefined {
    return this.#tx.bucket(bucket.bytes)?.cursor();
  }

  /** Decodes every revision, as a member does at startup. {@link diffDatabases} relies on it. @throws {CorruptionError} */
  checkRows(): void {
    const pair = new PairReader();
    const rows = this.cursor(buckets.key);
    if (rows === undefined) return;
    for (rows.first(); rows.valid; rows.next()) {
      decodeRowKey(rows.key);
      pair.read(rows.value);
    }
  }

  close(): void {
    this.#db.close();
  }
}

export function isSameValue(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}

/** Yields the rows whose difference neither replication lag nor compaction explains. */
export function* diffDatabases(a: DatabaseCopy, b: DatabaseCopy): Generator<RowAddress> {
  yield* diffRevisions(a, b);
  const isSameAuth = isSameValue(a.get(buckets.auth, authRevisionKey), b.get(buckets.auth, authRevisionKey));
  for (const bucket of isSameAuth ? [buckets.authRoles, buckets.authUsers] : []) {
    for (const row of unequalRows(bucket, a, b)) if (!differsOnlyBySalt(row)) yield { bucket, key: row.key };
  }
  // A lease ID can be granted again with another TTL, so leases are comparable only at the same index.
  if (a.index !== b.index) return;
  for (const { key, inA, inB } of unequalRows(buckets.lease, a, b)) {
    // Members that persist checkpoints append the remaining TTL to the row.
    const length = Math.min(inA?.length ?? 0, inB?.length ?? 0);
    if (!isSameValue(inA?.subarray(0, length), inB?.subarray(0, length))) yield { bucket: buckets.lease, key };
  }
}

/** Before 3.5 each member hashed a new password itself, with a random salt. Such user rows survive upgrades. */
function differsOnlyBySalt({ inA, inB }: JoinedRow): boolean {
  const bcrypt = /\$2\w\$\d\d\$([\w./]{11})([\w./]{11})[\w./]{31}/;
  const [a, b] = [inA, inB].map((value) => (value === undefined ? "" : asBuffer(value).toString("latin1")));
  const [saltA, saltB] = [bcrypt.exec(a), bcrypt.exec(b)];
  // A flipped bit changes at most one half of the salt.
  const isOtherSalt = saltA !== null && saltB !== null && saltA[1] !== saltB[1] && saltA[2] !== saltB[2];
  return isOtherSalt && a.replace(bcrypt, "") === b.replace(bcrypt, "");
}

function* diffRevisions(a: DatabaseCopy, b: DatabaseCopy): Generator<RowAddress> {
  for (const { key, inA, inB } of unequalRows(buckets.key, a, b)) {
    const [holder, other] = inA === undefined ? [b, a] : [a, b];
    const { main } = decodeRowKey(key);
    const isExpected = main > other.compactRevision && (main <= other.revision || other.index > holder.index);
    if (isExpected || (inA !== undefined && inB !== undefined)) yield { bucket: buckets.key, key };
  }
  yield* lostBelowCompaction(a, b);
  yield* lostBelowCompaction(b, a);
}

/** Rows of `holder` that were live at the compact revision of `other`, and that `other` therefore must have kept. */
function* lostBelowCompaction(holder: DatabaseCopy, other: DatabaseCopy): Generator<RowAddress> {
  // A holder that ends earlier cannot show which rows were superseded.
  if (holder.revision < other.compactRevision) return;
  const pair = new PairReader();
  const missing = new Map<string, Uint8Array>();
  for (const { key, inA, inB } of joinRows(buckets.key, holder, other)) {
    const { main, tombstone } = decodeRowKey(key);
    if (main > other.compactRevision) break;
    const value = inA ?? inB;
    // The row that a revision bump writes is empty.
    if (value === undefined || value.length === 0 || (inB !== undefined && missing.size === 0)) continue;
    const userKey = asBuffer(pair.read(value).key).toString("latin1");
    if (inB === undefined && !tombstone) missing.set(userKey, copyBytes(key));
    else missing.delete(userKey);
  }
  for (const key of missing.values()) yield { bucket: buckets.key, key };
}

interface JoinedRow {
  readonly key: Uint8Array;
  readonly inA: Uint8Array | undefined;
  readonly inB: Uint8Array | undefined;
}

/** Keys are owned, values are views. */
function* unequalRows(bucket: Bucket, a: DatabaseCopy, b: DatabaseCopy): Generator<JoinedRow> {
  for (const row of joinRows(bucket, a, b))
    if (!isSameValue(row.inA, row.inB)) yield { ...row, key: copyBytes(row.key) };
}

/** A full outer join, in key order. */
function* joinRows(bucket: Bucket, a: DatabaseCopy, b: DatabaseCopy): Generator<JoinedRow> {
  const [left, right] = [a.cursor(bucket), b.cursor(bucket)];
  let leftKey = left?.first() === true ? left.key : undefined;
  let rightKey = right?.first() === true ? right.key : undefined;
  for (;;) {
    const key =
      leftKey === undefined || (rightKey !== undefined && Buffer.compare(rightKey, leftKey) < 0) ? rightKey : leftKey;
    if (key === undefined) return;
    const inA = isSameValue(leftKey, key) ? left?.value : undefined;
    const inB = isSameValue(rightKey, key) ? right?.value : undefined;
    yield { key, inA, inB };
    if (inA !== undefined) leftKey = left?.next() === true ? left.key : undefined;
    if (inB !== undefined) rightKey = right?.next() === true ? right.key : undefined;
  }
}
