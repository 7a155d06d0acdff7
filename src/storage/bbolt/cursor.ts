/**
 * A position in a bucket, in key order. Moves leaf by leaf; `leaf` and `index` are public so that a scan can run over
 * the elements of a leaf without a call per element.
 *
 * Termination on corrupt files: a page's own keys ascend (checked when it was read), and a step to another leaf that
 * does not ascend is rejected, so a cycle of pages cannot make a cursor loop.
 */
import { copyBytes } from "../../base/bytes.ts";
import { reading, Wait, type Waits } from "../../base/waits.ts";
import { treeDepthMax } from "./format.ts";
import { childIndexFor, compareKeys, type Elements, type Page } from "./page.ts";

/** Where a cursor gets its pages: a bucket. */
export interface CursorSource {
  rootElements(): Elements;
  /** @param scan - the read-ahead source, once the cursor has become a long scan. */
  childElements(page: number, scan: PageSource | undefined): Elements;
  /** Prefetches the children `[from, to)` of a branch as part of `wait`. */
  readAhead(wait: Wait, branch: Elements, from: number, to: number, isScan: boolean): void;
  /** @throws {CorruptionError} always. */
  corrupt(leaf: Elements, what: string): never;
  /** Read-ahead for a long scan; undefined inside a write transaction. */
  openScan(): PageSource | undefined;
}

export interface PageSource {
  page(id: number): Page;
}

/** A page source that reads ahead. Its memory is reused after it is closed. */
export interface ScanSource extends PageSource {
  close(): void;
}

/** After this many leaves a cursor counts as a scan: it reads ahead, and bypasses the page cache. */
const scanAfterLeaves = 16;
/** The leaves of these branches would evict further branches from the staged blocks before the cursor reaches them. */
const branchesAheadMax = 4;

export class Cursor {
  readonly #source: CursorSource;
  readonly #path: Elements[] = [];
  readonly #indexes: number[] = [];
  #leaves = 0;
  #scan: PageSource | undefined;
  /** The leaf under the cursor; undefined before the first move and after the last element. */
  leaf: Elements | undefined;
  index = 0;
  readonly #isTransient: boolean;

  /**
   * @param scan - for a part of a long scan. Views of the elements are then valid only until the next move, because the
   *   memory is reused.
   */
  constructor(source: CursorSource, scan?: PageSource) {
    this.#source = source;
    this.#scan = scan;
    this.#isTransient = scan !== undefined;
  }

  /** True when the cursor is on an element. */
  get valid(): boolean {
    return this.leaf !== undefined;
  }

  /** A view. Only when `valid`. */
  get key(): Uint8Array {
    return this.#current().keyAt(this.index);
  }

  /** A view; for a sub-bucket its header (and inline page). Only when `valid`. */
  get value(): Uint8Array {
    return this.#current().valueAt(this.index);
  }

  get isBucket(): boolean {
    return this.#current().isBucketAt(this.index);
  }

  first(): boolean {
    this.#reset();
    return this.#moveTo(this.#descend(this.#source.rootElements(), undefined, false), 0);
  }

  last(): boolean {
    this.#reset();
    const leaf = this.#descend(this.#source.rootElements(), undefined, true);
    return this.#moveTo(leaf, leaf.count - 1);
  }

  /** Moves to the first element whose key is >= `key`. */
  seek(key: Uint8Array): boolean {
    this.#reset();
    const leaf = this.#descend(this.#source.rootElements(), key, false);
    const index = leaf.lowerBound(key);
    if (index < leaf.count) return this.#moveTo(leaf, index);
    return leaf.count === 0 ? this.#moveTo(leaf, 0) : this.#stepLeaf(leaf, 1);
  }

  next(): boolean {
    const leaf = this.leaf;
    if (leaf === undefined) return false;
    if (this.index + 1 < leaf.count) {
      this.index++;
      return true;
    }
    return this.#stepLeaf(leaf, 1);
  }

  previous(): boolean {
    const leaf = this.leaf;
    if (leaf === undefined) return false;
    if (this.index > 0) {
      this.index--;
      return true;
    }
    return this.#stepLeaf(leaf, -1);
  }

  /** Moves to the first element of the next leaf. */
  nextLeaf(): boolean {
    return this.leaf !== undefined && this.#stepLeaf(this.leaf, 1);
  }

  /** Like {@link next}, within the leaf. @returns false, without moving, at the end of the leaf. */
  nextInLeaf(): boolean {
    const hasNext = this.index + 1 < this.#current().count;
    if (hasNext) this.index++;
    return hasNext;
  }

  /** Like {@link nextLeaf}, without blocking. Not for a transient scan. */
  awaitNextLeaf(): Waits<boolean> {
    const [path, indexes] = [[...this.#path], [...this.#indexes]];
    return reading(() => {
      this.#path.splice(0, Infinity, ...path);
      this.#indexes.splice(0, Infinity, ...indexes);
      return this.nextLeaf();
    });
  }

  #current(): Elements {
    if (this.leaf === undefined) throw new RangeError("the cursor is not on an element");
    return this.leaf;
  }

  #reset(): void {
    this.#path.length = 0;
    this.#indexes.length = 0;
    this.#leaves = 0;
    this.leaf = undefined;
  }

  #moveTo(leaf: Elements, index: number): boolean {
    // A leaf that this very transaction emptied stays in its place until the commit.
    if (leaf.count === 0 && this.#path.length > 0) return this.#stepLeaf(leaf, index < 0 ? -1 : 1);
    this.leaf = index >= 0 && index < leaf.count ? leaf : undefined;
    this.index = index;
    return this.leaf !== undefined;
  }

  /** Follows branches down to a leaf: towards `key`, else to the leftmost or rightmost one. */
  #descend(from: Elements, key: Uint8Array | undefined, rightmost: boolean): Elements {
    let elements = from;
    while (!elements.isLeaf) {
      if (this.#path.length >= treeDepthMax) this.#source.corrupt(elements, "the tree is too deep");
      const edge = rightmost ? elements.count - 1 : 0;
      const index = key === undefined ? edge : childIndexFor(elements, key);
      this.#path.push(elements);
      this.#indexes.push(index);
      elements = this.#child(elements, index);
    }
    return elements;
  }

  #child(branch: Elements, index: number, aheadMax = Infinity): Elements {
    try {
      return this.#source.childElements(branch.childAt(index), this.#scan);
    } catch (thrown) {
      const to = Math.min(index + aheadMax, branch.count);
      if (thrown instanceof Wait) this.#source.readAhead(thrown, branch, index, to, this.#scan !== undefined);
      throw thrown;
    }
  }

  #stepLeaf(from: Elements, direction: 1 | -1): boolean {
    let edge = from.count === 0 ? undefined : from.keyAt(direction === 1 ? from.count - 1 : 0);
    // Reading the next leaf may overwrite this leaf's memory.
    if (this.#isTransient && edge !== undefined) edge = copyBytes(edge);
    if (++this.#leaves === scanAfterLeaves) this.#scan ??= this.#source.openScan();
    const path = this.#path;
    const leafDepth = path.length;
    while (path.length > 0) {
      const depth = path.length - 1;
      const branch = path[depth];
      const index = this.#indexes[depth] + direction;
      if (index < 0 || index >= branch.count) {
        path.pop();
        this.#indexes.pop();
        continue;
      }
      this.#indexes[depth] = index;
      const child = this.#child(branch, index, path.length < leafDepth ? branchesAheadMax : Infinity);
      const leaf = this.#descend(child, undefined, direction === -1);
      if (leaf.count === 0) continue;
      const start = leaf.keyAt(direction === 1 ? 0 : leaf.count - 1);
      if (edge !== undefined && compareKeys(edge, start) * direction >= 0)
        this.#source.corrupt(leaf, "its keys do not follow its neighbour's");
      return this.#moveTo(leaf, direction === 1 ? 0 : leaf.count - 1);
    }
    this.leaf = undefined;
    return false;
  }
}
