/**
 * Adds up the rows of each key and returns the keys in order, in fixed memory: an external merge sort. When a table of limited
 * size is full, it is written to a temporary file as a sorted run. A record of a run is, in little endian:
 *
 *     key length u32 | live bytes u32 | rows f64 | bytes f64 | key
 */
import { messageOf } from "../../base/errors.ts";
import type { Steps } from "../../base/steps.ts";
import type { DiskFile } from "../../platform/disk.ts";

export interface KeyTotal {
  /** Latin-1, so that strings compare as bytes do. */
  readonly key: string;
  /** The size of the newest row; 0 if that is a tombstone. */
  liveBytes: number;
  rows: number;
  bytes: number;
}

export interface SortLimits {
  /** The memory of the table, estimated as {@link entryBytes} plus the length for each key. */
  readonly tableBytes: number;
  /** Runs that are merged together, at least 2. More runs are first merged in groups. */
  readonly runsPerMerge: number;
}

/** About 30,000 keys of Kubernetes in a run, and 7 million in one merge. */
const defaultLimits: SortLimits = { tableBytes: 6 << 20, runsPerMerge: 256 };
const entryBytes = 140;
const headerBytes = 24;
const bufferBytes = 32 << 10;
const recordsPerStep = 1_000;

interface Run {
  readonly start: number;
  readonly end: number;
}

type Totals = Generator<KeyTotal, undefined, undefined>;

export class KeyTotals {
  readonly #createFile: () => DiskFile;
  readonly #limits: SortLimits;
  readonly #table = new Map<string, KeyTotal>();
  #tableBytes = 0;
  #file: DiskFile | undefined;
  #fileBytes = 0;
  /** Oldest first. */
  #runs: Run[] = [];

  /** @param createFile - returns an empty temporary file. It is called at most once. */
  constructor(createFile: () => DiskFile, limits = defaultLimits) {
    this.#createFile = createFile;
    this.#limits = limits;
  }

  /** Whether {@link spill} must be called before more rows are added. */
  get isFull(): boolean {
    return this.#tableBytes >= this.#limits.tableBytes;
  }

  /** Takes rows in revision order. @returns whether the key is new to the table. */
  add(key: string, bytes: number, isTombstone: boolean): boolean {
    const liveBytes = isTombstone ? 0 : bytes;
    const total = this.#table.get(key);
    if (total === undefined) {
      this.#table.set(key, { key, liveBytes, rows: 1, bytes });
      this.#tableBytes += entryBytes + key.length;
    } else {
      total.liveBytes = liveBytes;
      total.rows++;
      total.bytes += bytes;
    }
    return total === undefined;
  }

  *spill(): Steps<void> {
    this.#runs.push(yield* this.#write(this.#drainTable()));
  }

  /** Ends the input. @returns one total for each key, in key order. */
  *sorted(): Steps<Totals> {
    if (this.#runs.length === 0) return this.#drainTable();
    yield* this.spill();
    const { runsPerMerge } = this.#limits;
    while (this.#runs.length > runsPerMerge) {
      const merged: Run[] = [];
      for (let at = 0; at < this.#runs.length; at += runsPerMerge) {
        merged.push(yield* this.#write(this.#merge(this.#runs.slice(at, at + runsPerMerge))));
      }
      this.#runs = merged;
    }
    return this.#merge(this.#runs);
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  *#drainTable(): Totals {
    for (const key of [...this.#table.keys()].sort()) yield this.#table.get(key)!;
    this.#table.clear();
    this.#tableBytes = 0;
  }

  #merge(runs: readonly Run[]): Totals {
    if (runs.length === 1) return readRun(this.#file!, runs[0]);
    const middle = runs.length >>> 1;
    return mergeTwo(this.#merge(runs.slice(0, middle)), this.#merge(runs.slice(middle)));
  }

  *#write(totals: Totals): Steps<Run> {
    const start = this.#fileBytes;
    let buffer = Buffer.allocUnsafe(bufferBytes);
    let used = 0;
    let records = 0;
    for (const { key, liveBytes, rows, bytes } of totals) {
      const size = headerBytes + key.length;
      if (used + size > buffer.length) {
        this.#append(buffer.subarray(0, used));
        used = 0;
        if (size > buffer.length) buffer = Buffer.allocUnsafe(size);
      }
      buffer.writeUInt32LE(key.length, used);
      buffer.writeUInt32LE(liveBytes, used + 4);
      buffer.writeDoubleLE(rows, used + 8);
      buffer.writeDoubleLE(bytes, used + 16);
      buffer.write(key, used + headerBytes, "latin1");
      used += size;
      if (++records % recordsPerStep === 0) yield;
    }
    this.#append(buffer.subarray(0, used));
    return { start, end: this.#fileBytes };
  }

  #append(bytes: Uint8Array): void {
    this.#file ??= this.#createFile();
    try {
      this.#file.writeSync(bytes, this.#fileBytes);
    } catch (cause) {
      throw new Error(`cannot sort its keys in a temporary file: ${messageOf(cause)}; set TMPDIR to a larger disk`, {
        cause,
      });
    }
    this.#fileBytes += bytes.length;
  }
}

function* readRun(file: DiskFile, { start, end }: Run): Totals {
  let buffer = Buffer.allocUnsafe(bufferBytes);
  for (let position = start; position < end;) {
    const length = Math.min(buffer.length, end - position);
    if (file.readSync(buffer.subarray(0, length), position) < length)
      throw new Error(`read ${file.path}: unexpected EOF`);
    let at = 0;
    while (at + headerBytes <= length) {
      const next = at + headerBytes + buffer.readUInt32LE(at);
      if (next > length) break;
      yield {
        key: buffer.toString("latin1", at + headerBytes, next),
        liveBytes: buffer.readUInt32LE(at + 4),
        rows: buffer.readDoubleLE(at + 8),
        bytes: buffer.readDoubleLE(at + 16),
      };
      at = next;
    }
    position += at;
    // A record that is larger than the buffer gets a buffer of its own.
    if (at === 0) buffer = Buffer.allocUnsafe(headerBytes + buffer.readUInt32LE(0));
    else if (buffer.length > bufferBytes) buffer = Buffer.allocUnsafe(bufferBytes);
  }
}

function* mergeTwo(older: Totals, newer: Totals): Totals {
  let [a, b] = [older.next().value, newer.next().value];
  while (a !== undefined || b !== undefined) {
    if (a !== undefined && (b === undefined || a.key < b.key)) {
      yield a;
      a = older.next().value;
    } else if (b !== undefined) {
      if (a?.key === b.key) {
        b.rows += a.rows;
        b.bytes += a.bytes;
        a = older.next().value;
      }
      yield b;
      b = newer.next().value;
    }
  }
}
