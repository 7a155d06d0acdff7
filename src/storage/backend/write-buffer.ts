/**
 * The writes of one batch that are not yet in the tree. Once sealed, a buffer is immutable, and it stays readable until
 * its contents are durable in the tree.
 *
 * Rows of the `key` bucket are append-only; an out-of-order row starts a new buffer. The other buckets are maps.
 */
import { emptyBytes, latin1Of } from "../../base/bytes.ts";
import { allBuckets, type Bucket } from "./bucket.ts";
import { rowKeySize } from "./row-key.ts";
import { BufferedRows } from "./buffered-rows.ts";

/** Estimated memory overhead of one write, in addition to its bytes. */
const writeOverheadBytes = 64;

/** A buffered write to a bucket other than `key`. An undefined `value` is a delete. */
export interface BufferedPair {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

export class WriteBuffer {
  /** Rows that were put, mostly the newest revisions. */
  readonly puts = new BufferedRows();
  /** Rows that were deleted, normally by a compaction. Invariant: no row is in both `puts` and `deletes`. */
  deletes = new BufferedRows();
  /** Indexed by `Bucket.index`. */
  #pairs: (Map<string, BufferedPair> | undefined)[] = allBuckets.map(() => undefined);
  operations = 0;
  bytes = 0;
  /** A pinned view reads this buffer, so only appends are allowed. */
  pinned = false;
  #putBytes = 0;

  /** A copy of a sealed buffer without its row puts. */
  withoutPuts(): WriteBuffer {
    const rest = new WriteBuffer();
    rest.deletes = this.deletes;
    rest.#pairs = this.#pairs;
    rest.operations = this.operations - this.puts.length;
    rest.bytes = this.bytes - this.#putBytes;
    return rest;
  }

  /** True when adding the row is an append, which pinned views do not see. */
  appends(main: number, sub: number, tombstone: boolean): boolean {
    return this.puts.isAfterLast(main, sub, tombstone) && this.deletes.isAfterLast(main, sub, tombstone);
  }

  appendRow(main: number, sub: number, tombstone: boolean, value: Uint8Array): void {
    this.puts.append(main, sub, tombstone, value);
    this.#count(rowKeySize + value.length);
    this.#putBytes += rowKeySize + value.length + writeOverheadBytes;
  }

  acceptsDelete(main: number, sub: number, tombstone: boolean): boolean {
    return this.deletes.isAfterLast(main, sub, tombstone) && this.puts.find(main, sub, tombstone, this.puts.length) < 0;
  }

  deleteRow(main: number, sub: number, tombstone: boolean): void {
    this.deletes.append(main, sub, tombstone, emptyBytes);
    this.#count(rowKeySize);
  }

  setPair(bucket: Bucket, key: Uint8Array, value: Uint8Array | undefined): void {
    let pairs = this.#pairs[bucket.index];
    if (pairs === undefined) {
      pairs = new Map();
      this.#pairs[bucket.index] = pairs;
    }
    pairs.set(latin1Of(key), { key, value });
    this.#count(key.length + (value?.length ?? 0));
  }

  pair(bucket: Bucket, name: string): BufferedPair | undefined {
    return this.#pairs[bucket.index]?.get(name);
  }

  pairs(bucket: Bucket): ReadonlyMap<string, BufferedPair> | undefined {
    return this.#pairs[bucket.index];
  }

  #count(bytes: number): void {
    this.operations++;
    this.bytes += bytes + writeOverheadBytes;
  }
}
