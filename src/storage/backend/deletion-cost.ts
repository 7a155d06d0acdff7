/**
 * Estimates how many bytes of leaves a commit holds in memory to delete rows. It reads a partly deleted leaf whole, or from a large
 * leaf the remaining rows, and may merge them with the preceding leaf. See bbolt/sweep.ts and bbolt/rebalance.ts.
 */
import { defaultPageSize } from "../bbolt/format.ts";
import { largeRowBytes } from "../bbolt/node.ts";
import type { RowLeaf } from "./bucket.ts";

/** Covers the free list's entries, and the last child of a branch, which is read although it loses all its rows. */
const freedBytesPerByte = 32;

export class DeletionCost {
  #leafId = 0;
  #hasKept = false;
  #hasDeleted = false;
  /** Size of the current leaf. */
  #leafBytes = 0;
  /** What rewriting the current leaf would hold, less what is already counted. */
  #uncountedBytes = 0;
  /** Size of the preceding leaf that remains; 0 if it is already counted or too large to merge. */
  #siblingBytes = 0;

  /** Call for every row of a scan, in order. @returns the bytes that the row adds to the estimate. */
  add(leaf: RowLeaf | undefined, valueBytes: number, isKept: boolean): number {
    // An uncommitted row will share a leaf unless it is large.
    if (leaf === undefined) return valueBytes < largeRowBytes ? valueBytes : 0;
    if (leaf.id !== this.#leafId) this.#enter(leaf);
    if (isKept) this.#hasKept = true;
    else this.#hasDeleted = true;
    if (isKept && this.#leafBytes >= largeRowBytes) this.#uncountedBytes += valueBytes;
    const freeingBytes = isKept ? 0 : Math.ceil(valueBytes / freedBytesPerByte);
    if (!this.#hasKept || !this.#hasDeleted) return freeingBytes;
    const bytes = this.#uncountedBytes;
    this.#uncountedBytes = 0;
    return bytes + freeingBytes;
  }

  #enter(leaf: RowLeaf): void {
    if (this.#hasKept) this.#siblingBytes = this.#hasDeleted || this.#leafBytes >= largeRowBytes ? 0 : this.#leafBytes;
    this.#leafId = leaf.id;
    this.#leafBytes = leaf.bytes.length;
    this.#uncountedBytes = this.#siblingBytes + (this.#leafBytes < largeRowBytes ? this.#leafBytes : defaultPageSize);
    this.#hasKept = false;
    this.#hasDeleted = false;
  }
}
