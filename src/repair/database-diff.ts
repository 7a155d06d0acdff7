/**
 * Compares two database files of one cluster row by row. Unlike HashKV this works for files at different revisions and compact
 * revisions, covers leases, users and roles, and identifies the rows that differ. A step may block for its reads.
 */
import { asBuffer, copyBytes } from "../base/bytes.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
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
  *checkRows(meter: WorkMeter): Steps<void> {
    const pair = new PairReader();
    const rows = this.cursor(buckets.key);
    if (rows === undefined) return;
    for (rows.first(); rows.valid; rows.next()) {
      decodeRowKey(rows.key);
      const { value } = rows;
      pair.read(value);
      if (meter.spendBytes(value.length)) yield;
    }
  }

  close(): void {
    this.#db.close();
  }
}

export function isSameValue(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}

/** @returns the first `countMax` rows whose difference neither replication lag nor compaction explains. */
export function* diffDatabases(
  a: DatabaseCopy,
  b: DatabaseCopy,
  countMax: number,
  meter: WorkMeter,
): Steps<RowAddress[]> {
  const found: RowAddress[] = [];
  function* collect(bucket: Bucket, isUnexplained: (row: JoinedRow) => boolean): Steps<void> {
    yield* joinRows(bucket, [a, b], meter, (row) => {
      if (!isSameValue(row.inA, row.inB) && isUnexplained(row)) found.push({ bucket, key: copyBytes(row.key) });
      return found.length >= countMax;
    });
  }
  yield* collect(buckets.key, ({ key, inA, inB }) => {
    const [holder, other] = inA === undefined ? [b, a] : [a, b];
    const { main } = decodeRowKey(key);
    const isExpected = main > other.compactRevision && (main <= other.revision || other.index > holder.index);
    return isExpected || (inA !== undefined && inB !== undefined);
  });
  for (const [holder, other] of [
    [a, b],
    [b, a],
  ]) {
    if (found.length >= countMax) break;
    for (const key of yield* lostBelowCompaction(holder, other, meter)) found.push({ bucket: buckets.key, key });
  }
  const isSameAuth = isSameValue(a.get(buckets.auth, authRevisionKey), b.get(buckets.auth, authRevisionKey));
  for (const bucket of isSameAuth ? [buckets.authRoles, buckets.authUsers] : [])
    yield* collect(bucket, (row) => !differsOnlyBySalt(row));
  // A lease ID can be granted again with another TTL, so leases are comparable only at the same index.
  if (a.index === b.index) yield* collect(buckets.lease, isOtherLease);
  return found.slice(0, countMax);
}

/** Members that persist checkpoints append the remaining TTL to the row. */
function isOtherLease({ inA, inB }: JoinedRow): boolean {
  const length = Math.min(inA?.length ?? 0, inB?.length ?? 0);
  return !isSameValue(inA?.subarray(0, length), inB?.subarray(0, length));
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

/** The keys of the rows of `holder` that were live at the compact revision of `other`, and that `other` therefore must have kept. */
function* lostBelowCompaction(
  holder: DatabaseCopy,
  other: DatabaseCopy,
  meter: WorkMeter,
): Steps<Iterable<Uint8Array>> {
  // A holder that ends earlier cannot show which rows were superseded.
  if (holder.revision < other.compactRevision) return [];
  const pair = new PairReader();
  const missing = new Map<string, Uint8Array>();
  yield* joinRows(buckets.key, [holder, other], meter, ({ key, inA, inB }) => {
    const { main, tombstone } = decodeRowKey(key);
    if (main > other.compactRevision) return true;
    const value = inA ?? inB;
    // The row that a revision bump writes is empty.
    if (value === undefined || value.length === 0 || (inB !== undefined && missing.size === 0)) return false;
    const userKey = asBuffer(pair.read(value).key).toString("latin1");
    if (inB === undefined && !tombstone) missing.set(userKey, copyBytes(key));
    else missing.delete(userKey);
    return false;
  });
  return missing.values();
}

/** Views. */
interface JoinedRow {
  readonly key: Uint8Array;
  readonly inA: Uint8Array | undefined;
  readonly inB: Uint8Array | undefined;
}

/** A full outer join, in key order. @param visit - returns true to end it. */
function* joinRows(
  bucket: Bucket,
  [a, b]: readonly [DatabaseCopy, DatabaseCopy],
  meter: WorkMeter,
  visit: (row: JoinedRow) => boolean,
): Steps<void> {
  const [left, right] = [a.cursor(bucket), b.cursor(bucket)];
  let leftKey = left?.first() === true ? left.key : undefined;
  let rightKey = right?.first() === true ? right.key : undefined;
  for (;;) {
    const key =
      leftKey === undefined || (rightKey !== undefined && Buffer.compare(rightKey, leftKey) < 0) ? rightKey : leftKey;
    if (key === undefined) return;
    const inA = isSameValue(leftKey, key) ? left?.value : undefined;
    const inB = isSameValue(rightKey, key) ? right?.value : undefined;
    if (visit({ key, inA, inB })) return;
    if (meter.spendBytes((inA ?? inB)?.length ?? 0)) yield;
    if (inA !== undefined) leftKey = left?.next() === true ? left.key : undefined;
    if (inB !== undefined) rightKey = right?.next() === true ? right.key : undefined;
  }
}
