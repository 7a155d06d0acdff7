/**
 * Finds one row of the `key` bucket by revision. Keys are compared as numbers, and the position within a leaf is
 * guessed, because adjacent rows mostly have consecutive revisions. The generic bytewise search costs ten times as
 * much, and a range performs one search per pair.
 *
 * The leaf of the last row found is tried first, because consecutive writes share a leaf.
 *
 * This is only a fast path. In a corrupt file with keys that are not row keys it may miss a row, and the caller then
 * searches bytewise. It never returns the wrong row.
 */
import type { Wait } from "../../base/waits.ts";
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import { Page } from "../bbolt/page.ts";
import { treeDepthMax } from "../bbolt/format.ts";
import type { ScanSource } from "../bbolt/cursor.ts";
import type { Tx } from "../bbolt/tx.ts";
import type { RowUse } from "./bucket.ts";
import { LeafOnDisk } from "./leaf-on-disk.ts";
import { readRowCounter, rowKeySize } from "./row-key.ts";

/**
 * A leaf within this many pages of the previous one counts as near. Rows written together are near, whatever their
 * keys.
 */
const nearPages = 64;
/** After this many near leaves, the reads are treated as a scan. */
const scanAfterLeaves = 32;

/**
 * The only finder that holds a leaf or buffers. Every response in progress has a finder, and the client budget charges none
 * of this memory, which can be several times the size of the chunk that the response is sending.
 */
let lastUsed: RowFinder | undefined;

export class RowFinder {
  readonly #tx: Tx;
  readonly #root: Page;
  #leaf: Page | undefined;
  #leafFirst = 0;
  /** First main revision of the leaf that follows. */
  #leafNext = 0;
  /** The leaf's memory will be reused, so no view of it may be retained. */
  #isLeafTransient = false;
  /** Number of branch levels above the leaves; -1 before the first search. */
  #leafDepth = -1;
  #leafId = 0;
  /**
   * Counts leaves that were near their predecessor, and is halved at each leaf that was not. At most twice
   * {@link scanAfterLeaves}.
   */
  #nearLeaves = 0;
  /** Read-ahead for long lists. */
  #scan: ScanSource | undefined;
  readonly #onDisk: LeafOnDisk;

  private constructor(tx: Tx, root: Page) {
    this.#tx = tx;
    this.#root = root;
    this.#onDisk = new LeafOnDisk(tx);
  }

  /** @returns undefined when the tree has no pages of its own to search (an inline bucket). */
  static of(tx: Tx, tree: TreeBucket): RowFinder | undefined {
    const root = tree.rootElements();
    return tree.rootPage !== 0 && root instanceof Page ? new RowFinder(tx, root) : undefined;
  }

  /** Releases its memory, which invalidates its transient rows. */
  close(): void {
    if (lastUsed === this) lastUsed = undefined;
    this.#leaf = undefined;
    this.#scan?.close();
    this.#onDisk.close();
  }

  /** A view of the value of a non-tombstone row; undefined if the fast path does not find it. */
  get(main: number, sub: number, use: RowUse = "kept"): Uint8Array | undefined {
    if (lastUsed !== this) {
      lastUsed?.close();
      // oxlint-disable-next-line typescript/no-this-alias
      lastUsed = this;
    }
    const isUsable = use !== "kept" || !this.#isLeafTransient;
    if (isUsable && main >= this.#leafFirst && main <= this.#leafNext && this.#leaf !== undefined) {
      const value = valueIn(this.#leaf, this.#leafFirst, main, sub);
      if (value !== undefined) return value;
    }
    const directRow = this.#descend(main, sub, use);
    return directRow ?? (this.#leaf && valueIn(this.#leaf, this.#leafFirst, main, sub));
  }

  /** Prefetches the first uncached page on the path to a row. @returns whether `wait` accepts more reads. */
  readAhead(wait: Wait, main: number, sub: number): boolean {
    let branch: Page | undefined = this.#root;
    let id = 0;
    for (let depth = 0; branch?.isLeaf === false && depth < treeDepthMax; depth++) {
      id = branch.childAt(childIndex(branch, (branch.keyNumbers ??= readMains(branch)), main, sub));
      branch = depth + 1 === this.#leafDepth ? undefined : this.#tx.branchInMemory(id);
    }
    return this.#tx.readAhead(wait, id);
  }

  /**
   * Descends to the leaf that must hold the row. The branch supplies the leaf's bounds, so its first and last keys are
   * not read.
   *
   * @returns the row if it was read directly from the file.
   */
  #descend(main: number, sub: number, use: RowUse): Uint8Array | undefined {
    const isScan = use === "transient" && this.#nearLeaves >= scanAfterLeaves;
    const scan = isScan ? (this.#scan ??= this.#tx.openTransientScan()) : undefined;
    // The next leaf may be read into this leaf's memory, and the read may fail.
    if (scan !== undefined) this.#leaf = undefined;
    let page = this.#root;
    let first = 0;
    let next = Infinity;
    let depth = 0;
    for (; !page.isLeaf; depth++) {
      if (depth === treeDepthMax) this.#tx.corrupt("the tree is too deep", page.id);
      const mains = (page.keyNumbers ??= readMains(page));
      const index = childIndex(page, mains, main, sub);
      first = mains[index];
      if (index + 1 < mains.length) next = mains[index + 1];
      const child = page.childAt(index);
      if (this.#leafDepth < 0 && this.#onDisk.isUncachedLeaf(child)) this.#leafDepth = depth + 1;
      if (depth + 1 !== this.#leafDepth) {
        page = this.#tx.page(child);
        continue;
      }
      if (use !== "last") this.#recordLeaf(child);
      const firstPage = scan === undefined ? this.#onDisk.readFirstPage(child) : undefined;
      const row = firstPage && this.#onDisk.row(child, first, main, sub, use);
      if (row !== undefined) return row;
      const cached = use === "last" ? this.#tx.cached(child) : undefined;
      page = cached ?? (scan === undefined ? this.#tx.page(child, firstPage) : scan.page(child));
    }
    this.#leafDepth = depth;
    this.#isLeafTransient = scan !== undefined;
    this.#leaf = page;
    this.#leafFirst = first;
    this.#leafNext = next;
    return undefined;
  }

  #recordLeaf(id: number): void {
    const isNear = Math.abs(id - this.#leafId) <= nearPages;
    this.#nearLeaves = isNear ? Math.min(this.#nearLeaves + 1, 2 * scanAfterLeaves) : this.#nearLeaves >>> 1;
    this.#leafId = id;
  }
}

/** Index of the child of a branch that may hold the plain row of a revision. */
function childIndex(branch: Page, mains: Float64Array, main: number, sub: number): number {
  let low = 0;
  let high = mains.length;
  // Invariant: element low (or the first) <= revision < element high.
  while (high - low > 1) {
    const middle = (low + high) >>> 1;
    const key = mains[middle];
    if (key < main || (key === main && compare(branch, middle, main, sub) <= 0)) low = middle;
    else high = middle;
  }
  return low;
}

/**
 * A branch is read for every row looked up below it, so its decoded revisions are cached, which adds 25% to its size.
 */
function readMains(page: Page): Float64Array {
  const mains = new Float64Array(page.count);
  for (let index = 0; index < mains.length; index++) mains[index] = readRowCounter(page.bytes, page.keyOffset(index));
  return mains;
}

function valueIn(leaf: Page, first: number, main: number, sub: number): Uint8Array | undefined {
  // One row per revision without gaps: the usual case, and the guess is right.
  const guess = main - first;
  if (guess >= 0 && guess < leaf.count && compare(leaf, guess, main, sub) === 0) return plainValue(leaf, guess);
  let low = 0;
  let high = leaf.count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(leaf, middle, main, sub) < 0) low = middle + 1;
    else high = middle;
  }
  return low < leaf.count && compare(leaf, low, main, sub) === 0 ? plainValue(leaf, low) : undefined;
}

function plainValue(leaf: Page, index: number): Uint8Array | undefined {
  return leaf.isBucketAt(index) ? undefined : leaf.valueAt(index);
}

/** Negative when the element comes before the plain row of a revision; a tombstone comes after it. */
function compare(page: Page, index: number, main: number, sub: number): number {
  const { bytes } = page;
  const offset = page.keyOffset(index);
  const difference = readRowCounter(bytes, offset) - main;
  if (difference !== 0) return difference;
  return readRowCounter(bytes, offset + 9) - sub || page.keySize(index) - rowKeySize;
}
