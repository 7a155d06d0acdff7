/**
 * Deletes many keys one leaf at a time, because descending to a leaf costs more than deleting from it.
 *
 * Most leaves lose all their keys. That is evident from their first page, so only it is read before their pages are
 * freed.
 */
import { Wait } from "../../base/waits.ts";
import { BucketError } from "./bucket-error.ts";
import type { Bucket } from "./bucket.ts";
import { bucketElement, elementSize, PageFlag, pageHeaderSize, treeDepthMax } from "./format.ts";
import type { Node } from "./node.ts";
import { childIndexFor, compareKeys, type Elements } from "./page.ts";
import type { Tx } from "./tx.ts";

const keysAheadMax = 1024;

/** Keys in ascending order. */
export interface AscendingKeys {
  readonly length: number;
  /** Valid until the next call. */
  keyAt(index: number): Uint8Array;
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
        // Keep the last child of a branch: no code expects an empty branch before the commit.
        const dropped = elements.count === 1 || bucket.isTouched(child) ? 0 : this.#drop(path, child, from);
        if (dropped > 0) return from + dropped;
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

  /** Removes a leaf if all its keys are to be deleted. @returns its number of keys; 0 if it stays, or is a branch. */
  #drop(path: readonly number[], id: number, from: number): number {
    const tx = this.#tx;
    if (tx.isNew(id) || tx.cached(id) !== undefined || !tx.readPart(id, 0, this.#firstPage)) return 0;
    const count = this.#words[2] >>> 16;
    const pages = this.#words[3] + 1;
    const isValid = this.#words[0] === id >>> 0 && (id + pages) * tx.pageSize <= tx.size;
    if (isValid && (this.#words[2] & 0xffff) === PageFlag.leaf && this.#areAllKeysSwept(id, from, count)) {
      this.#bucket.dropLeaf(path, pages);
      return count;
    }
    tx.borrow(id);
    return 0;
  }

  #areAllKeysSwept(id: number, from: number, count: number): boolean {
    const keys = this.#keys;
    if (from + count > keys.length || pageHeaderSize + count * elementSize > this.#firstPage.length) return false;
    for (let index = 0; index < count; index++) {
      const element = pageHeaderSize + index * elementSize;
      const word = element >>> 2;
      const key = keys.keyAt(from + index);
      const isRow = (this.#words[word] & bucketElement) === 0 && this.#words[word + 2] === key.length;
      if (!isRow || !this.#hasKeyAt(id, element + this.#words[word + 1], key)) return false;
    }
    return count > 0;
  }

  /** Keys that follow a large value are in overflow pages. */
  #hasKeyAt(id: number, position: number, key: Uint8Array): boolean {
    const end = position + key.length;
    if (end <= this.#firstPage.length) return compareKeys(this.#firstPage.subarray(position, end), key) === 0;
    const stored = new Uint8Array(key.length);
    return this.#tx.readPart(id, position, stored) && compareKeys(stored, key) === 0;
  }
}
