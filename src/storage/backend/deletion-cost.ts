/**
 * Estimates how many bytes of leaves a commit holds in memory to delete rows. It reads a partly deleted leaf whole, deleted
 * values included, and may merge the rest with the preceding leaf. See bbolt/sweep.ts and bbolt/rebalance.ts.
 */
import { largeRowBytes } from "../bbolt/node.ts";
import type { RowLeaf } from "./bucket.ts";

/** A leaf that loses all its rows is read only if it is the last child of its branch. Few branches have fewer children. */
const leavesPerBranch = 32;

export class DeletionCost {
  #leafId = 0;
  #hasKept = false;
  #hasDeleted = false;
  /** Size of the current leaf. */
  #leafBytes = 0;
  /** Size of the preceding leaf that remains; 0 if it is already counted or too large to merge. */
  #siblingBytes = 0;

  /** Call for every row of a scan, in order. @returns the bytes that the row adds to the estimate. */
  add(leaf: RowLeaf | undefined, valueBytes: number, isKept: boolean): number {
    // An uncommitted row will share a leaf unless it is large.
    if (leaf === undefined) return valueBytes < largeRowBytes ? valueBytes : 0;
    if (leaf.id !== this.#leafId) this.#enter(leaf);
    if (isKept ? this.#hasKept : this.#hasDeleted) return 0;
    if (isKept) this.#hasKept = true;
    else this.#hasDeleted = true;
    if (this.#hasKept && this.#hasDeleted) return this.#leafBytes + this.#siblingBytes;
    return isKept ? 0 : Math.ceil(this.#leafBytes / leavesPerBranch);
  }

  #enter(leaf: RowLeaf): void {
    if (this.#hasKept) this.#siblingBytes = this.#hasDeleted || this.#leafBytes >= largeRowBytes ? 0 : this.#leafBytes;
    this.#leafId = leaf.id;
    this.#leafBytes = leaf.bytes.length;
    this.#hasKept = false;
    this.#hasDeleted = false;
  }
}
