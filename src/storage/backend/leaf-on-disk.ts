/**
 * Rows of leaves that are not in the page cache, read one by one: only the table in the first page, the keys that are compared, and
 * the value. A small row beside a large one does not cost what that one does, and large leaves do not drive others out of the cache.
 *
 * Rows that are looked at for the last time are read so from small leaves too: from a cache that holds less than is written
 * between two writes of a key, each of them would drive out another that is still to come.
 */
import { bucketElement, elementSize, PageFlag, pageHeaderSize } from "../bbolt/format.ts";
import type { Tx } from "../bbolt/tx.ts";
import type { RowUse } from "./bucket.ts";
import { readRowCounter, rowKeySize, tombstoneKeySize } from "./row-key.ts";

/** A smaller leaf is as quickly read as a whole. */
const largePages = 4;

export class LeafOnDisk {
  readonly #tx: Tx;
  readonly #head: Uint8Array;
  readonly #words: Uint32Array;
  /** The leaf whose first page that is. */
  #headId = 0;
  readonly #key = new Uint8Array(tombstoneKeySize);
  #value = new Uint8Array(0);
  /** Of the element that was found last: where its value begins in the run. */
  #valueAt = 0;
  #valueSize = 0;

  constructor(tx: Tx) {
    this.#tx = tx;
    this.#head = new Uint8Array(tx.pageSize);
    this.#words = new Uint32Array(this.#head.buffer);
  }

  /**
   * Reads the first page of a leaf.
   *
   * @returns it, for who asks for the whole leaf next; undefined when that is in the cache.
   */
  look(id: number): Uint8Array | undefined {
    if (this.#tx.cached(id) !== undefined) return undefined;
    if (this.#headId === id) return this.#head;
    // A read may fail halfway.
    this.#headId = 0;
    if (!this.#tx.readPart(id, 0, this.#head)) return undefined;
    this.#headId = id;
    return this.#head;
  }

  /**
   * A row in the leaf that was {@link look}ed at.
   *
   * @param first - main revision of the leaf's first row, for the first guess.
   * @returns undefined when it is to be looked for in the ordinary way: in a small leaf or a damaged one.
   */
  row(id: number, first: number, main: number, sub: number, use: RowUse): Uint8Array | undefined {
    if (!this.#find(id, first, main, sub, use === "last" ? 1 : largePages)) return undefined;
    const end = this.#valueAt + this.#valueSize;
    if (use !== "kept" && end <= this.#head.length) return this.#head.subarray(this.#valueAt, end);
    const value = this.#memory(this.#valueSize, use !== "kept");
    return this.#tx.readPart(id, this.#valueAt, value) ? value : undefined;
  }

  #memory(size: number, isTransient: boolean): Uint8Array {
    if (!isTransient) return new Uint8Array(size);
    if (this.#value.length < size) this.#value = new Uint8Array(size);
    return this.#value.subarray(0, size);
  }

  #find(id: number, first: number, main: number, sub: number, pagesMin: number): boolean {
    const words = this.#words;
    const count = words[2] >>> 16;
    const pages = words[3] + 1;
    const isMeant = words[0] === id >>> 0 && pages >= pagesMin && (words[2] & 0xffff) === PageFlag.leaf;
    if (!isMeant || pageHeaderSize + count * elementSize > this.#head.length) return false;
    if ((id + pages) * this.#tx.pageSize > this.#tx.size) return false;
    let [low, high] = [0, count];
    let at = Math.min(Math.max(main - first, 0), count - 1);
    while (low < high) {
      const order = this.#compare(id, at, main, sub);
      if (order === undefined) return false;
      if (order === 0) return this.#take(at, pages * this.#tx.pageSize);
      if (order < 0) low = at + 1;
      else high = at;
      at = (low + high) >>> 1;
    }
    return false;
  }

  #take(index: number, end: number): boolean {
    const word = wordOf(index);
    this.#valueAt = this.#keyAt(index) + this.#words[word + 2];
    this.#valueSize = this.#words[word + 3];
    return (this.#words[word] & bucketElement) === 0 && this.#valueAt + this.#valueSize <= end;
  }

  #keyAt(index: number): number {
    return pageHeaderSize + index * elementSize + this.#words[wordOf(index) + 1];
  }

  /** Negative when the element comes before the plain row of a revision; undefined when it is no row. */
  #compare(id: number, index: number, main: number, sub: number): number | undefined {
    const keySize = this.#words[wordOf(index) + 2];
    if (keySize < rowKeySize || keySize > tombstoneKeySize) return undefined;
    const position = this.#keyAt(index);
    // The first keys stand in the first page.
    const isInHead = position + rowKeySize <= this.#head.length;
    if (!isInHead && !this.#tx.readPart(id, position, this.#key)) return undefined;
    const key = isInHead ? this.#head : this.#key;
    const offset = isInHead ? position : 0;
    return readRowCounter(key, offset) - main || readRowCounter(key, offset + 9) - sub || keySize - rowKeySize;
  }
}

/** Of an element of the table. */
function wordOf(index: number): number {
  return (pageHeaderSize + index * elementSize) >>> 2;
}
