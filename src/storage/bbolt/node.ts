/**
 * A page of the running write transaction, decoded so that it can change. Nodes exist only along the paths that were
 * touched; at commit each becomes one or more new pages (copy on write).
 *
 * Keys and values are views of pages or the caller's bytes; both are immutable.
 */
import { assert } from "../../base/assert.ts";
import { bucketElement, elementCountMax, elementSize, PageFlag, pageHeaderSize, writePageHeader } from "./format.ts";
import { compareKeys, type Elements, type Page } from "./page.ts";

/** A split leaves at least this many elements on either side. */
const splitElementsMin = 2;
/**
 * Unlike in bbolt, rows of at least this size get their own leaf; otherwise every change to a neighbour would rewrite
 * them. Smaller rows share a leaf, which wastes less of its last page.
 */
export const largeRowBytes = 32 << 10;

export class Node implements Elements {
  isLeaf: boolean;
  parent: Node | undefined;
  /** Nodes below this one that exist in this transaction, in no order. */
  children: Node[] = [];
  /**
   * The page that the node replaces; 0 for a new root, negative for a new node that the parent refers to by this number
   * until it has a page.
   */
  page: number;
  /** Bytes of the run at {@link page}. */
  runBytes = 0;
  /** The node's key in its parent. It differs from `keys[0]` after that key is deleted or a smaller key is inserted. */
  key: Uint8Array | undefined;
  /** An element was deleted, so the node may have to be merged. */
  unbalanced = false;
  keys: Uint8Array[] = [];
  /** Leaf only, parallel to `keys`. */
  values: Uint8Array[] = [];
  /** Leaf only, parallel to `keys`. */
  flags: number[] = [];
  /** Branch only, parallel to `keys`. */
  pages: number[] = [];

  constructor(isLeaf: boolean, page: number, parent: Node | undefined) {
    this.isLeaf = isLeaf;
    this.page = page;
    this.parent = parent;
  }

  static of(source: Page, parent: Node | undefined): Node {
    const node = new Node(source.isLeaf, source.id, parent);
    for (let index = 0; index < source.count; index++) {
      node.keys.push(source.keyAt(index));
      if (source.isLeaf) {
        node.values.push(source.valueAt(index));
        node.flags.push(source.isBucketAt(index) ? bucketElement : 0);
      } else node.pages.push(source.childAt(index));
    }
    node.key = node.keys[0];
    node.runBytes = source.bytes.length;
    return node;
  }

  get count(): number {
    return this.keys.length;
  }

  keyAt(index: number): Uint8Array {
    return this.keys[index];
  }

  valueAt(index: number): Uint8Array {
    return this.values[index];
  }

  isBucketAt(index: number): boolean {
    return this.flags[index] === bucketElement;
  }

  childAt(index: number): number {
    return this.pages[index];
  }

  lowerBound(key: Uint8Array): number {
    const keys = this.keys;
    let low = 0;
    let high = keys.length;
    // Appending is the common case.
    if (high > 0 && compareKeys(keys[high - 1], key) < 0) return high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareKeys(keys[middle], key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  hasKeyAt(index: number, key: Uint8Array): boolean {
    return index < this.keys.length && compareKeys(this.keys[index], key) === 0;
  }

  /** Sets an element of a leaf. */
  put(key: Uint8Array, value: Uint8Array, flags: number): void {
    const index = this.lowerBound(key);
    if (this.hasKeyAt(index, key)) {
      this.values[index] = value;
      this.flags[index] = flags;
    } else if (index === this.keys.length) {
      this.keys.push(key);
      this.values.push(value);
      this.flags.push(flags);
    } else {
      this.keys.splice(index, 0, key);
      this.values.splice(index, 0, value);
      this.flags.splice(index, 0, flags);
    }
  }

  /** Replaces the branch element `oldKey` with one that points to `page` under `key`. Inserts it if `oldKey` is absent. */
  putChild(oldKey: Uint8Array, key: Uint8Array, page: number): void {
    const index = this.lowerBound(oldKey);
    if (this.hasKeyAt(index, oldKey)) {
      this.keys[index] = key;
      this.pages[index] = page;
    } else {
      this.keys.splice(index, 0, key);
      this.pages.splice(index, 0, page);
    }
  }

  /** Deletes an element if it is there. */
  delete(key: Uint8Array): boolean {
    const index = this.lowerBound(key);
    if (!this.hasKeyAt(index, key)) return false;
    this.keys.splice(index, 1);
    if (this.isLeaf) {
      this.values.splice(index, 1);
      this.flags.splice(index, 1);
    } else this.pages.splice(index, 1);
    this.unbalanced = true;
    return true;
  }

  /** Takes over the contents of `child`. */
  takeOver(child: Node): void {
    this.isLeaf = child.isLeaf;
    this.keys = child.keys;
    this.values = child.values;
    this.flags = child.flags;
    this.pages = child.pages;
    this.children = child.children;
    for (const grandchild of this.children) grandchild.parent = this;
  }

  /** Takes over all elements of the next sibling. */
  absorb(right: Node): void {
    for (const child of right.children) {
      child.parent = this;
      this.children.push(child);
    }
    right.children = [];
    this.keys = this.keys.concat(right.keys);
    this.values = this.values.concat(right.values);
    this.flags = this.flags.concat(right.flags);
    this.pages = this.pages.concat(right.pages);
  }

  removeChild(child: Node): void {
    const index = this.children.indexOf(child);
    if (index >= 0) this.children.splice(index, 1);
  }

  /** Bytes that the elements `[from, to)` need as a page. */
  sizeOf(from = 0, to: number = this.keys.length): number {
    let size = pageHeaderSize;
    for (let index = from; index < to; index++) size += this.elementSize(index);
    return size;
  }

  elementSize(index: number): number {
    return elementSize + this.keys[index].length + (this.isLeaf ? this.values[index].length : 0);
  }

  /** Exclusive ends of the pages that the node's elements are split into. */
  splitPoints(pageSize: number, threshold: number): number[] {
    const points: number[] = [];
    let from = 0;
    let rest = this.sizeOf();
    while (this.count - from > splitElementsMin * 2 && rest >= pageSize) {
      const at = this.splitPoint(from, threshold);
      rest -= this.sizeOf(from, at) - pageHeaderSize;
      points.push(at);
      from = at;
    }
    // bbolt would leave the last few rows together, whatever their size.
    for (let at = from + 1; this.isLeaf && rest >= largeRowBytes && at < this.count; at++) {
      if (needSeparateLeaves(this.elementSize(at - 1), this.elementSize(at))) points.push(at);
    }
    points.push(this.count);
    return points;
  }

  /** The exclusive end of the page that starts at element `from`. */
  splitPoint(from: number, threshold: number): number {
    let size = pageHeaderSize;
    let before = 0;
    let index = from;
    for (; index < this.count - splitElementsMin; index++) {
      const element = this.elementSize(index);
      if (endsPage(index - from, size, element, threshold)) break;
      if (this.isLeaf && index > from && needSeparateLeaves(before, element)) break;
      size += element;
      before = element;
    }
    return index;
  }

  /** Writes the elements `[from, to)` as the page run `id` into `bytes` (4-byte aligned) at `start`. */
  write(bytes: Uint8Array, start: number, id: number, overflow: number, from = 0, to: number = this.count): void {
    const count = to - from;
    assert(count <= elementCountMax, "node: too many elements for one page");
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2);
    writePageHeader(words, start >>> 2, id, this.isLeaf ? PageFlag.leaf : PageFlag.branch, count, overflow);
    let word = (start + pageHeaderSize) >>> 2;
    let data = start + pageHeaderSize + count * elementSize;
    for (let index = from; index < to; index++) {
      const key = this.keys[index];
      const position = data - word * 4;
      bytes.set(key, data);
      data += key.length;
      if (this.isLeaf) {
        const value = this.values[index];
        bytes.set(value, data);
        data += value.length;
        words[word] = this.flags[index];
        words[word + 1] = position;
        words[word + 2] = key.length;
        words[word + 3] = value.length;
      } else {
        const page = this.pages[index];
        words[word] = position;
        words[word + 1] = key.length;
        words[word + 2] = page >>> 0;
        words[word + 3] = Math.floor(page / 0x1_0000_0000);
      }
      word += 4;
    }
  }
}

/** Whether a page with `count` elements and `size` bytes ends before an element of `next` bytes. */
export function endsPage(count: number, size: number, next: number, threshold: number): boolean {
  return count >= splitElementsMin && size + next > threshold;
}

/** Whether two adjacent rows of these sizes belong in different leaves, because one of them is large. */
export function needSeparateLeaves(row: number, next: number): boolean {
  return row >= largeRowBytes || next >= largeRowBytes;
}
