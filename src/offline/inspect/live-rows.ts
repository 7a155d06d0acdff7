/**
 * Finds the row that holds each key's value, without keeping the keys in memory. A table of limited size maps a 96-bit fingerprint
 * of the key to its newest row. If the keys do not fit, they are divided by fingerprint, and the file is scanned once for each part.
 *
 * Fingerprints are seeded randomly. Among 100 million keys, the probability of any collision is below 10^-13.
 */
import { randomFillSync } from "node:crypto";
import { hashKey } from "../../base/key-hash.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { scanBucket } from "./database.ts";

/** A table of 24 MiB. */
const keysPerScanDefault = 1_250_000;
const loadFactor = 0.8;
/** Three words of fingerprint, then the state: one of the two below, or {@link firstRow} plus the row number. */
const slotWords = 4;
const [empty, deleted, firstRow] = [0, 1, 2];

/** A set of rows of the `key` bucket, which are numbered from 0 in order. One bit per row. */
export class RowSet {
  size = 0;
  readonly #bits: Uint8Array;

  constructor(rowCount: number) {
    this.#bits = new Uint8Array(Math.ceil(rowCount / 8));
  }

  /** @param row - not in the set yet. */
  add(row: number): void {
    this.#bits[row >>> 3] |= 1 << (row & 7);
    this.size++;
  }

  has(row: number): boolean {
    return (this.#bits[row >>> 3] & (1 << (row & 7))) !== 0;
  }
}

/** The newest row at or before `revision` of every key, unless that row is a tombstone. */
export function liveRows(tx: Tx, revision: number, keysPerScan = keysPerScanDefault): RowSet {
  let rowCount = 0;
  scanBucket(tx, buckets.key.bytes, () => ++rowCount > 0);
  const live = new RowSet(rowCount);
  const table = new NewestRows(Math.min(rowCount, keysPerScan));
  const collect = (part: number, parts: number): void => {
    table.reset(part, parts);
    const fullAt = fill(table, tx, revision);
    if (fullAt === undefined) return table.addTo(live);
    const split = Math.ceil((1.1 * rowCount) / fullAt);
    for (let index = 0; index < split; index++) collect(part + index * parts, parts * split);
  };
  collect(0, 1);
  return live;
}

/** @returns the row at which the table was full; undefined if all keys fit. */
function fill(table: NewestRows, tx: Tx, revision: number): number | undefined {
  let row = 0;
  let fits = true;
  scanBucket(tx, buckets.key.bytes, (key, value) => {
    const { main, tombstone } = decodeRowKey(key);
    if (main > revision) return false;
    fits = table.set(decodeKeyValue(value).key, tombstone ? deleted : firstRow + row);
    row++;
    return fits;
  });
  return fits ? undefined : row;
}

/** A hash table with linear probing, for the keys of one part. */
class NewestRows {
  readonly #seeds = randomFillSync(new Int32Array(6));
  readonly #words: Uint32Array;
  readonly #capacity: number;
  #size = 0;
  #part = 0;
  #parts = 1;

  constructor(capacity: number) {
    this.#capacity = capacity;
    this.#words = new Uint32Array((Math.ceil(capacity / loadFactor) + 1) * slotWords);
  }

  reset(part: number, parts: number): void {
    if (this.#size > 0) this.#words.fill(empty);
    this.#size = 0;
    this.#part = part;
    this.#parts = parts;
  }

  /** Ignores a key of another part. @returns false when the table is full. */
  set(key: Uint8Array, state: number): boolean {
    const seeds = this.#seeds;
    const words = this.#words;
    const first = hashKey(key, seeds[0], seeds[1]);
    if (first % this.#parts !== this.#part) return true;
    const second = hashKey(key, seeds[2], seeds[3]);
    const third = hashKey(key, seeds[4], seeds[5]);
    let at = (second * slotWords) % words.length;
    while (words[at + 3] !== empty && (words[at] !== first || words[at + 1] !== second || words[at + 2] !== third)) {
      at = (at + slotWords) % words.length;
    }
    if (words[at + 3] === empty && ++this.#size > this.#capacity) return false;
    words[at] = first;
    words[at + 1] = second;
    words[at + 2] = third;
    words[at + 3] = state;
    return true;
  }

  addTo(rows: RowSet): void {
    const words = this.#words;
    for (let at = 3; at < words.length; at += slotWords) if (words[at] >= firstRow) rows.add(words[at] - firstRow);
  }
}
