/**
 * Keeps one record for each key and returns them in key order, in fixed memory: an external merge sort. When a table of limited
 * size is full, it is written to a temporary file as a sorted run. A run has the records of record-table.ts.
 */
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";
import { type Keyed, lengthBytes, type RecordFormat, RecordTable } from "./record-table.ts";
import type { TemporaryFiles } from "./temporary-files.ts";

export type { Keyed, RecordFormat };

interface SortLimits {
  /** The memory of the table, estimated as {@link entryBytes} plus the length for each key. */
  readonly tableBytes: number;
  /** Runs that are merged together, at least 2. More runs are first merged in groups. */
  readonly runsPerMerge: number;
}

export interface SortSpace {
  /** A sorter calls it at most once. */
  readonly createFile: TemporaryFiles;
  readonly limits?: SortLimits;
  /** The sorters that have a file. They maintain it, so that the owner of the space can free it for another purpose. */
  readonly users?: Set<{ moveToMemory(): void }>;
}

/** About 30,000 keys of Kubernetes in a run, and 7 million in one merge. */
const defaultLimits: SortLimits = { tableBytes: 6 << 20, runsPerMerge: 256 };
const entryBytes = 140;
const bufferBytes = 32 << 10;
const recordsPerStep = 1_000;

interface Run {
  readonly start: number;
  readonly end: number;
}

export type Sorted<Item> = Generator<Item, undefined, undefined>;

export class KeySorter<Item extends Keyed> {
  readonly #format: RecordFormat<Item>;
  readonly #createFile: TemporaryFiles;
  readonly #limits: SortLimits;
  readonly #users: SortSpace["users"];
  #table: RecordTable<Item>;
  #tableBytes = 0;
  #file: DiskFile | undefined;
  #fileBytes = 0;
  /** Oldest first. */
  #runs: Run[] = [];
  #hasFileFailed = false;

  constructor(format: RecordFormat<Item>, { createFile, limits = defaultLimits, users }: SortSpace) {
    this.#format = format;
    this.#table = new RecordTable(format);
    this.#createFile = createFile;
    this.#limits = limits;
    this.#users = users;
  }

  /** Whether {@link spill} must be called before more records are added. */
  get isFull(): boolean {
    return this.#tableBytes >= this.#limits.tableBytes && !this.#hasFileFailed;
  }

  /** Takes records from oldest to newest. @returns whether the key is new to the table. */
  add(item: Item): boolean {
    const isNew = this.#table.add(item);
    if (isNew) this.#tableBytes += entryBytes + item.key.length;
    return isNew;
  }

  /** {@link add} and {@link spill}, for a caller that may block. */
  addBlocking(item: Item): void {
    this.add(item);
    if (this.isFull) runToCompletion(this.spill());
  }

  /** If the file cannot be created or written, as in a read-only container, these and all later records stay in memory. */
  *spill(): Steps<void> {
    const run = yield* this.#write(this.#table.records());
    if (run === undefined) return;
    this.#runs.push(run);
    this.#table.clear();
    this.#tableBytes = 0;
  }

  /** Ends the input, and may be repeated. @returns one record for each key, in key order. */
  *sorted(): Steps<Sorted<Item>> {
    const { runsPerMerge } = this.#limits;
    while (this.#runs.length > runsPerMerge && !this.#hasFileFailed) {
      const merged: Run[] = [];
      for (let at = 0; at < this.#runs.length; at += runsPerMerge) {
        const group = this.#runs.slice(at, at + runsPerMerge);
        const run = yield* this.#write(this.#encode(this.#merge(group)));
        merged.push(...(run === undefined ? group : [run]));
      }
      this.#runs = merged;
    }
    const newest = this.#table.items();
    return this.#runs.length === 0 ? newest : this.#mergeTwo(this.#merge(this.#runs), newest);
  }

  /** Frees the file's space, and keeps all later records in memory too. It ends a running iteration. */
  moveToMemory(): void {
    if (this.#file === undefined) return;
    this.#hasFileFailed = true;
    const all = new RecordTable(this.#format);
    for (const item of runToCompletion(this.sorted())) all.add(item);
    this.#table = all;
    this.#runs = [];
    this.close();
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
    this.#users?.delete(this);
  }

  #combine(older: Item, newer: Item): Item {
    return this.#format.combine?.(older, newer) ?? newer;
  }

  *#encode(items: Sorted<Item>): Generator<Uint8Array> {
    const table = new RecordTable(this.#format);
    for (const item of items) {
      table.add(item);
      yield* table.records();
      table.clear();
    }
  }

  #merge(runs: readonly Run[]): Sorted<Item> {
    if (runs.length === 1) return this.#readRun(this.#file!, runs[0]);
    const middle = runs.length >>> 1;
    return this.#mergeTwo(this.#merge(runs.slice(0, middle)), this.#merge(runs.slice(middle)));
  }

  *#mergeTwo(older: Sorted<Item>, newer: Sorted<Item>): Sorted<Item> {
    let [a, b] = [older.next().value, newer.next().value];
    while (a !== undefined || b !== undefined) {
      if (a !== undefined && (b === undefined || a.key < b.key)) {
        yield a;
        a = older.next().value;
      } else if (b !== undefined) {
        if (a?.key === b.key) {
          b = this.#combine(a, b);
          a = older.next().value;
        }
        yield b;
        b = newer.next().value;
      }
    }
  }

  /** @returns undefined if the file has failed. */
  *#write(records: Iterable<Uint8Array>): Steps<Run | undefined> {
    const start = this.#fileBytes;
    let buffer = Buffer.allocUnsafe(bufferBytes);
    let used = 0;
    let count = 0;
    for (const record of records) {
      const size = record.length;
      if (used + size > buffer.length) {
        if (!this.#append(buffer.subarray(0, used))) return undefined;
        used = 0;
        if (size > buffer.length) buffer = Buffer.allocUnsafe(size);
      }
      buffer.set(record, used);
      used += size;
      if (++count % recordsPerStep === 0) yield;
    }
    return this.#append(buffer.subarray(0, used)) ? { start, end: this.#fileBytes } : undefined;
  }

  #append(bytes: Uint8Array): boolean {
    try {
      this.#file ??= this.#createFile();
      this.#users?.add(this);
      this.#file.writeSync(bytes, this.#fileBytes);
      this.#fileBytes += bytes.length;
      return true;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#hasFileFailed = true;
      return false;
    }
  }

  *#readRun(file: DiskFile, { start, end }: Run): Sorted<Item> {
    const headerBytes = lengthBytes + this.#format.bytes;
    let buffer = Buffer.allocUnsafe(bufferBytes);
    for (let position = start; position < end;) {
      const length = Math.min(buffer.length, end - position);
      if (file.readSync(buffer.subarray(0, length), position) < length)
        throw new Error(`read ${file.path}: unexpected EOF`);
      let at = 0;
      while (at + headerBytes <= length) {
        const next = at + headerBytes + buffer.readUInt32LE(at);
        if (next > length) break;
        yield this.#format.read(buffer.toString("latin1", at + headerBytes, next), buffer, at + lengthBytes);
        at = next;
      }
      position += at;
      // A record that is larger than the buffer gets a buffer of its own.
      if (at === 0) buffer = Buffer.allocUnsafe(headerBytes + buffer.readUInt32LE(0));
      else if (buffer.length > bufferBytes) buffer = Buffer.allocUnsafe(bufferBytes);
    }
  }
}
