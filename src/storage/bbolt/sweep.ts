/**
 * Deletes many keys one leaf at a time, because descending to a leaf costs more than deleting from it.
 *
 * Most leaves lose all their keys. That is evident from their first page, so only it is read before their pages are
 * freed. From a large leaf, only the keys and the remaining values are read: upstream stores small rows beside large rows.
 */
import { Wait } from "../../base/waits.ts";
import { BucketError } from "./bucket-error.ts";
import type { Bucket } from "./bucket.ts";
import { bucketElement, elementSize, PageFlag, pageHeaderSize, treeDepthMax } from "./format.ts";
import { largeRowBytes, Node } from "./node.ts";
import { childIndexFor, compareKeys, type Elements } from "./page.ts";
import type { Tx } from "./tx.ts";

const keysAheadMax = 1024;

/** Keys in ascending order. */
export interface AscendingKeys {
  readonly length: number;
  /** Valid until the next call. */
  keyAt(index: number): Uint8Array;
}

interface StoredRow {
  readonly key: Uint8Array;
  /** Offset in the run. */
  readonly valueAt: number;
  readonly valueSize: number;
}

interface StoredLeaf {
  readonly id: number;
  readonly runBytes: number;
  readonly rows: readonly StoredRow[];
}

/** Call {@link sweep} until it reaches the end of the keys. There must be no other write to the bucket meanwhile. */
export class LeafSweeper {
  readonly #tx: Tx;
  readonly #bucket: Bucket;
  readonly #keys: AscendingKeys;
  /** First page of a leaf. */
  readonly #firstPage: Uint8Array;
  readonly #words: Uint32Array;

  constructor(tx: Tx, bucket: Bucket, keys: AscendingKeys) {
    this.#tx = tx;
    this.#bucket = bucket;
    this.#keys = keys;
    this.#firstPage = new Uint8Array(tx.pageSize);
    this.#words = new Uint32Array(this.#firstPage.buffer);
  }

  /**
   * Removes the key at `from`, and the following keys in the same leaf. Missing keys are skipped.
   *
   * @returns the index at which to continue; `keys.length` at the end.
   * @throws {BucketError} if a key is a bucket.
   */
  sweep(from: number): number {
    const bucket = this.#bucket;
    /** First key of the next leaf. */
    let end: Uint8Array | undefined;
    const path: number[] = [];
    let elements = bucket.rootElements();
    while (!elements.isLeaf) {
      if (path.length === treeDepthMax) bucket.corrupt(elements, "the tree is too deep");
      const index = childIndexFor(elements, this.#keys.keyAt(from));
      path.push(index);
      const child = elements.childAt(index);
      try {
        const next = bucket.isTouched(child) ? from : this.#sweepOnDisk(path, child, from, elements.count === 1);
        if (next > from) return next;
        const below = bucket.childElements(child, undefined);
        if (index + 1 < elements.count) end = elements.keyAt(index + 1);
        elements = below;
      } catch (thrown) {
        if (thrown instanceof Wait) this.#readAhead(thrown, elements, from, end);
        throw thrown;
      }
    }
    return this.#sweepIn(elements, path, from, end);
  }

  /** Prefetches the children that hold the next keys. @param end - the first key after the branch. */
  #readAhead(wait: Wait, branch: Elements, from: number, end: Uint8Array | undefined): void {
    const to = Math.min(this.#keys.length, from + keysAheadMax);
    for (let at = from, last = -1; at < to; at++) {
      const key = this.#keys.keyAt(at);
      if (end !== undefined && compareKeys(key, end) >= 0) return;
      const index = childIndexFor(branch, key);
      if (index !== last && !this.#tx.readAhead(wait, branch.childAt(index), "deletion")) return;
      last = index;
    }
  }

  /** Deletes the matching keys from a leaf. @param end - the first key that does not belong there. */
  #sweepIn(leaf: Elements, path: readonly number[], from: number, end: Uint8Array | undefined): number {
    const keys = this.#keys;
    let node: Node | undefined;
    for (let at = from; at < keys.length; at++) {
      const key = keys.keyAt(at);
      if (end !== undefined && at > from && compareKeys(key, end) >= 0) return at;
      const elements = node ?? leaf;
      const index = elements.lowerBound(key);
      if (!elements.hasKeyAt(index, key)) continue;
      if (elements.isBucketAt(index)) throw new BucketError("incompatible value");
      node ??= this.#bucket.touch(path);
      node.delete(key);
    }
    return keys.length;
  }

  /** Sweeps a leaf without loading it, if it is large or loses all keys. @returns the index at which to continue, or else `from`. */
  #sweepOnDisk(path: readonly number[], id: number, from: number, isOnlyChild: boolean): number {
    const tx = this.#tx;
    if (tx.isNew(id) || tx.cached(id) !== undefined || !tx.readPart(id, 0, this.#firstPage)) return from;
    const count = this.#words[2] >>> 16;
    const pages = this.#words[3] + 1;
    const isValid = this.#words[0] === id >>> 0 && (id + pages) * tx.pageSize <= tx.size;
    const hasTable = pageHeaderSize + count * elementSize <= tx.pageSize;
    if (isValid && hasTable && (this.#words[2] & 0xffff) === PageFlag.leaf) {
      // Keep the last child of a branch: no code expects an empty branch before the commit.
      if (!isOnlyChild && this.#areAllKeysSwept(id, from, count)) {
        this.#bucket.dropLeaf(path, pages);
        return from + count;
      }
      const runBytes = pages * tx.pageSize;
      const rows = runBytes >= largeRowBytes ? this.#locateRows(id, count, runBytes) : undefined;
      const next = rows === undefined ? from : this.#keepRemaining(path, { id, runBytes, rows }, from);
      if (next > from) return next;
    }
    tx.borrow(id);
    return from;
  }

  #areAllKeysSwept(id: number, from: number, count: number): boolean {
    const keys = this.#keys;
    if (from + count > keys.length) return false;
    for (let index = 0; index < count; index++) {
      const element = pageHeaderSize + index * elementSize;
      const word = element >>> 2;
      const key = keys.keyAt(from + index);
      const isRow = (this.#words[word] & bucketElement) === 0 && this.#words[word + 2] === key.length;
      const stored = isRow ? this.#readKey(id, element + this.#words[word + 1], key.length) : undefined;
      if (stored === undefined || compareKeys(stored, key) !== 0) return false;
    }
    return count > 0;
  }

  /** @returns undefined if the leaf is corrupt or holds a bucket. Loading it then reports any error. */
  #locateRows(id: number, count: number, runBytes: number): StoredRow[] | undefined {
    const rows: StoredRow[] = [];
    let end = pageHeaderSize + count * elementSize;
    for (let index = 0; index < count; index++) {
      const element = pageHeaderSize + index * elementSize;
      const [flags, position, keySize, valueSize] = this.#words.subarray(element >>> 2);
      const keyAt = element + position;
      if (flags !== 0 || keySize === 0 || keyAt < end) return undefined;
      end = keyAt + keySize + valueSize;
      const key = end <= runBytes ? this.#readKey(id, keyAt, keySize) : undefined;
      if (key === undefined || (index > 0 && compareKeys(rows[index - 1].key, key) >= 0)) return undefined;
      rows.push({ key: key.slice(), valueAt: keyAt + keySize, valueSize });
    }
    return rows;
  }

  /** Replaces a leaf with the rows that are not swept. @returns the index at which to continue. */
  #keepRemaining(path: readonly number[], { id, runBytes, rows }: StoredLeaf, from: number): number {
    const [tx, keys] = [this.#tx, this.#keys];
    const remaining: StoredRow[] = [];
    let next = from;
    for (const row of rows) {
      while (next < keys.length && compareKeys(keys.keyAt(next), row.key) < 0) next++;
      if (next < keys.length && compareKeys(keys.keyAt(next), row.key) === 0) next++;
      else remaining.push(row);
    }
    if (remaining.length === rows.length) return next;
    for (const { valueAt, valueSize } of remaining) tx.requirePart(id, valueAt, valueSize);
    const node = new Node(true, id, undefined);
    node.runBytes = runBytes;
    node.unbalanced = true;
    for (const { key, valueAt, valueSize } of remaining) {
      const value = tx.scratch(valueSize);
      if (!tx.readPart(id, valueAt, value)) tx.corrupt("the file ends inside the page", id);
      node.put(key, value, 0);
    }
    this.#bucket.replaceLeaf(path, node);
    return next;
  }

  /** Keys that follow a large value are in overflow pages. The result may be a view of the first page. */
  #readKey(id: number, position: number, size: number): Uint8Array | undefined {
    if (position + size <= this.#firstPage.length) return this.#firstPage.subarray(position, position + size);
    const stored = new Uint8Array(size);
    return this.#tx.readPart(id, position, stored) ? stored : undefined;
  }
}
