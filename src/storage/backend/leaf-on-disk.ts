/**
 * Reads single rows from leaves that are not in the page cache. It reads only the element table in the first page, the
 * keys that it compares, and the value. A small row next to a large one is therefore cheap, and large leaves do not
 * evict other pages.
 *
 * Rows read for the last time (`RowUse` "last") are read this way from small leaves too. If the cache is smaller than
 * the data written between two puts of a key, caching their leaves would evict pages that are still needed. The same goes
 * for leaves that a full cache does not admit.
 */
import { bufferPool } from "../../base/buffer-pool.ts";
import { copyShortLived } from "../../base/bytes.ts";
import { bucketElement, elementSize, PageFlag, pageHeaderSize } from "../bbolt/format.ts";
import type { Tx } from "../bbolt/tx.ts";
import type { RowUse } from "./bucket.ts";
import { readRowCounter, rowKeySize, tombstoneKeySize } from "./row-key.ts";

/** The page cache is for leaves of small rows, of which a reader often needs several. */
const largePages = 2;
/** Copying a smaller value into a shared slab costs less than allocating a buffer. */
const copiedBytesMax = 8 << 10;

export class LeafOnDisk {
  readonly #tx: Tx;
  readonly #firstPage: Uint8Array;
  readonly #words: Uint32Array;
  /** The leaf whose first page is in `#firstPage`. */
  #firstPageId = 0;
  readonly #key = new Uint8Array(tombstoneKeySize);
  #value: Uint8Array | undefined;
  /** Offset, within the run, of the value of the element found last. */
  #valueAt = 0;
  #valueSize = 0;

  constructor(tx: Tx) {
    this.#tx = tx;
    this.#firstPage = new Uint8Array(tx.pageSize);
    this.#words = new Uint32Array(this.#firstPage.buffer);
  }

  /** Releases the memory of the last transient row. */
  close(): void {
    if (this.#value !== undefined) bufferPool.release(this.#value);
    this.#value = undefined;
  }

  isUncachedLeaf(id: number): boolean {
    const isInFile = id * this.#tx.pageSize < this.#tx.size;
    return isInFile && this.readFirstPage(id) !== undefined && (this.#words[2] & 0xffff) === PageFlag.leaf;
  }

  /**
   * Reads the first page of a leaf.
   *
   * @returns the page, for a caller that then loads the whole leaf; undefined if the leaf is cached.
   */
  readFirstPage(id: number): Uint8Array | undefined {
    if (this.#tx.cached(id) !== undefined) return undefined;
    if (this.#firstPageId === id) return this.#firstPage;
    // A read may fail halfway.
    this.#firstPageId = 0;
    if (!this.#tx.readPart(id, 0, this.#firstPage)) return undefined;
    this.#firstPageId = id;
    return this.#firstPage;
  }

  /**
   * Reads a row from the leaf last passed to {@link readFirstPage}.
   *
   * @param first - main revision of the leaf's first row, for the first guess.
   * @returns undefined if the leaf is small or corrupt and needs the ordinary lookup.
   */
  row(id: number, first: number, main: number, sub: number, use: RowUse): Uint8Array | undefined {
    const skipsCache = use === "last" || !this.#tx.admitsToCache();
    if (!this.#find(id, first, main, sub, skipsCache ? 1 : largePages)) return undefined;
    const end = this.#valueAt + this.#valueSize;
    if (end <= this.#firstPage.length)
      return use === "kept"
        ? copyShortLived(this.#firstPage.subarray(this.#valueAt, end))
        : this.#firstPage.subarray(this.#valueAt, end);
    if (this.#valueSize > copiedBytesMax) this.#tx.requirePart(id, this.#valueAt, this.#valueSize);
    const isReused = use !== "kept" || this.#valueSize <= copiedBytesMax;
    const value = isReused ? this.#memory(this.#valueSize) : new Uint8Array(this.#valueSize);
    if (!this.#tx.readPart(id, this.#valueAt, value)) return undefined;
    return use === "kept" && isReused ? copyShortLived(value) : value;
  }

  #memory(size: number): Uint8Array {
    if (this.#value !== undefined && this.#value.length < size) this.close();
    this.#value ??= bufferPool.take(size);
    return this.#value.subarray(0, size);
  }

  #find(id: number, first: number, main: number, sub: number, pagesMin: number): boolean {
    const words = this.#words;
    const count = words[2] >>> 16;
    const pages = words[3] + 1;
    const isExpectedLeaf = words[0] === id >>> 0 && pages >= pagesMin && (words[2] & 0xffff) === PageFlag.leaf;
    if (!isExpectedLeaf || pageHeaderSize + count * elementSize > this.#firstPage.length) return false;
    if ((id + pages) * this.#tx.pageSize > this.#tx.size) return false;
    let [low, high] = [0, count];
    let at = Math.min(Math.max(main - first, 0), count - 1);
    while (low < high) {
      const order = this.#compare(id, at, main, sub);
      if (order === undefined) return false;
      if (order === 0) return this.#locateValue(at, pages * this.#tx.pageSize);
      if (order < 0) low = at + 1;
      else high = at;
      at = (low + high) >>> 1;
    }
    return false;
  }

  #locateValue(index: number, end: number): boolean {
    const word = wordOf(index);
    this.#valueAt = this.#keyAt(index) + this.#words[word + 2];
    this.#valueSize = this.#words[word + 3];
    return (this.#words[word] & bucketElement) === 0 && this.#valueAt + this.#valueSize <= end;
  }

  #keyAt(index: number): number {
    return pageHeaderSize + index * elementSize + this.#words[wordOf(index) + 1];
  }

  /** Negative when the element comes before the plain row of a revision; undefined if its key is not a row key. */
  #compare(id: number, index: number, main: number, sub: number): number | undefined {
    const keySize = this.#words[wordOf(index) + 2];
    if (keySize < rowKeySize || keySize > tombstoneKeySize) return undefined;
    const position = this.#keyAt(index);
    // The first keys are in the first page.
    const isInFirstPage = position + rowKeySize <= this.#firstPage.length;
    if (!isInFirstPage && !this.#tx.readPart(id, position, this.#key)) return undefined;
    const key = isInFirstPage ? this.#firstPage : this.#key;
    const offset = isInFirstPage ? position : 0;
    return readRowCounter(key, offset) - main || readRowCounter(key, offset + 9) - sub || keySize - rowKeySize;
  }
}

/** Word offset of an element in the table. */
function wordOf(index: number): number {
  return (pageHeaderSize + index * elementSize) >>> 2;
}
