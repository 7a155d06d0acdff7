/**
 * Finds the row that holds each key's value, in one scan and without keeping the keys in memory. A table of limited size maps a
 * 96-bit fingerprint of the key to its newest row. A full table is moved to a temporary file, at most 16 bytes per row, whose
 * partitions are then loaded one by one. Without that file, the database is scanned once for each part of the keys that fits.
 *
 * Fingerprints are seeded randomly. Among 100 million keys, the probability of any collision is below 10^-13.
 */
import { randomFillSync } from "node:crypto";
import { hashKey } from "../../base/key-hash.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";
import { buckets, type PairVisitor } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { scanBucket } from "./database.ts";
import { FingerprintTable, PartitionFile, type Records, type RecordVisitor, recordWords } from "./fingerprint-table.ts";
import type { TemporaryFiles } from "./temporary-files.ts";

/** A table of 24 MiB. */
const tableKeysDefault = 1_250_000;
/** A leaf's element header and a row key. */
const rowBytesMin = 33;
/** The state of a record is `deleted`, or `firstRow` plus the row number. */
const [deleted, firstRow] = [1, 2];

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

interface LiveRowsOptions {
  readonly tableKeys?: number;
  /** Receives each row up to the revision once, in order. */
  readonly onRow?: PairVisitor;
}

/** The newest row at or before `revision` of every key, unless that row is a tombstone. */
export function liveRows(tx: Tx, revision: number, createFile: TemporaryFiles, options: LiveRowsOptions = {}): RowSet {
  const { tableKeys = tableKeysDefault, onRow } = options;
  const capacity = Math.min(tableKeys, Math.ceil(tx.size / rowBytesMin));
  const table = new FingerprintTable(capacity);
  const scan = rowScanner(tx, revision);
  let file: DiskFile | undefined;
  let overflow: PartitionFile | undefined;
  /** @returns false if the file cannot be created or written. */
  const spill = (): boolean => {
    try {
      const target = (overflow ??= new PartitionFile((file = createFile()), capacity));
      table.forEach((words, at) => target.add(words, at));
      table.reset();
      return true;
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    }
  };
  try {
    let count = 0;
    let isComplete = true;
    scan((words, at) => {
      count++;
      isComplete &&= table.set(words, at) || (spill() && table.set(words, at));
      return true;
    }, onRow);
    const live = new RowSet(count);
    if (isComplete && overflow === undefined) addLive(table, live);
    else if (isComplete && spill()) for (const partition of overflow!.partitions()) collect(partition, table, live);
    else collect({ count, scan }, table, live);
    return live;
  } finally {
    file?.close();
  }
}

/** Every scan yields the same records, one for each row. */
function rowScanner(tx: Tx, revision: number): (visit: RecordVisitor, onRow?: PairVisitor) => void {
  const seeds = randomFillSync(new Int32Array(6));
  const record = new Uint32Array(recordWords);
  return (visit, onRow) => {
    let row = 0;
    scanBucket(tx, buckets.key.bytes, (rowKey, value) => {
      const { main, tombstone } = decodeRowKey(rowKey);
      if (main > revision) return false;
      onRow?.(rowKey, value);
      const { key } = decodeKeyValue(value);
      for (let word = 0; word < 3; word++) record[word] = hashKey(key, seeds[2 * word], seeds[2 * word + 1]);
      record[3] = tombstone ? deleted : firstRow + row;
      row++;
      return visit(record, 0);
    });
  };
}

/** Adds the live rows of one part of the records. A part that does not fit in the table is divided further. */
function collect(records: Records, table: FingerprintTable, live: RowSet, part = 0, parts = 1): void {
  let scanned = 0;
  let fits = true;
  table.reset(records.count);
  records.scan((words, at) => {
    scanned++;
    return (fits = words[at] % parts !== part || table.set(words, at));
  });
  if (fits) return addLive(table, live);
  const split = Math.ceil((1.1 * records.count) / scanned);
  for (let index = 0; index < split; index++) collect(records, table, live, part + index * parts, parts * split);
}

function addLive(table: FingerprintTable, live: RowSet): void {
  table.forEach((words, at) => {
    if (words[at + 3] >= firstRow) live.add(words[at + 3] - firstRow);
  });
}
