/**
 * Records of four words: a key's 96-bit fingerprint, then a state other than 0. A table keeps the last state of each fingerprint,
 * and a partition file keeps the records that do not fit in a table.
 */
import type { DiskFile } from "../../platform/disk.ts";

export const recordWords = 4;
const loadFactor = 0.8;
const partitionBits = 8;
/** The blocks of all partitions take 4 MiB. */
const blockRecordsMax = 1024;

/** The record at `words[at]` is borrowed. @returns false to stop. */
export type RecordVisitor = (words: Uint32Array, at: number) => boolean;

export interface Records {
  readonly count: number;
  /** Visits the records of one fingerprint from oldest to newest. */
  scan(visit: RecordVisitor): void;
}

/** A hash table with linear probing. */
export class FingerprintTable {
  readonly #memory: Uint32Array;
  readonly #capacityMax: number;
  #end = 0;
  #free = 0;

  constructor(capacity: number) {
    this.#capacityMax = capacity;
    this.#memory = new Uint32Array(wordsFor(capacity));
    this.#end = this.#memory.length;
    this.#free = capacity;
  }

  /** Empties the table, and uses only as much of its memory as `count` records need. */
  reset(count = Infinity): void {
    this.#free = Math.min(count, this.#capacityMax);
    this.#end = wordsFor(this.#free);
    this.#memory.fill(0, 0, this.#end);
  }

  /** @returns false, and changes nothing, if the fingerprint is new and the table is full. */
  set(record: Uint32Array, from: number): boolean {
    const words = this.#memory;
    const end = this.#end;
    const first = record[from];
    const second = record[from + 1];
    const third = record[from + 2];
    let at = (second % (end / recordWords)) * recordWords;
    while (words[at + 3] !== 0 && (words[at] !== first || words[at + 1] !== second || words[at + 2] !== third)) {
      at = (at + recordWords) % end;
    }
    if (words[at + 3] === 0) {
      if (this.#free === 0) return false;
      this.#free--;
    }
    words[at] = first;
    words[at + 1] = second;
    words[at + 2] = third;
    words[at + 3] = record[from + 3];
    return true;
  }

  forEach(visit: (words: Uint32Array, at: number) => void): void {
    const words = this.#memory;
    for (let at = 0; at < this.#end; at += recordWords) if (words[at + 3] !== 0) visit(words, at);
  }
}

function wordsFor(capacity: number): number {
  return (Math.ceil(capacity / loadFactor) + 1) * recordWords;
}

/** Divides records by fingerprint. Each partition fills a block in memory, and appends it to the file. */
export class PartitionFile {
  readonly #file: DiskFile;
  readonly #blockWords: number;
  readonly #partitions: { readonly block: Uint32Array; used: number; readonly positions: number[] }[];
  #size = 0;

  /** @param file - empty. @param tableCapacity - no block is larger than a table. */
  constructor(file: DiskFile, tableCapacity: number) {
    this.#file = file;
    this.#blockWords = Math.min(blockRecordsMax, tableCapacity) * recordWords;
    this.#partitions = Array.from({ length: 1 << partitionBits }, () => ({
      block: new Uint32Array(this.#blockWords),
      used: 0,
      positions: [],
    }));
  }

  /** @throws {DiskError} */
  add(words: Uint32Array, at: number): void {
    const partition = this.#partitions[words[at + 2] >>> (32 - partitionBits)];
    const { block } = partition;
    for (let word = 0; word < recordWords; word++) block[partition.used++] = words[at + word];
    if (partition.used < block.length) return;
    this.#file.writeSync(new Uint8Array(block.buffer), this.#size);
    partition.positions.push(this.#size);
    partition.used = 0;
    this.#size += block.byteLength;
  }

  partitions(): Records[] {
    const stored = new Uint32Array(this.#blockWords);
    return this.#partitions.map(({ block, used, positions }) => ({
      count: (positions.length * block.length + used) / recordWords,
      scan: (visit) => {
        for (const position of positions) {
          if (this.#file.readSync(new Uint8Array(stored.buffer), position) < stored.byteLength)
            throw new Error(`read ${this.#file.path}: unexpected EOF`);
          for (let at = 0; at < stored.length; at += recordWords) if (!visit(stored, at)) return;
        }
        for (let at = 0; at < used; at += recordWords) if (!visit(block, at)) return;
      },
    }));
  }
}
