/**
 * Older revisions of keys (all but the newest of each), in typed arrays.
 *
 * A history is a block of 2^class entries inside a page of its class. Blocks are filled to the front, oldest first. A full block
 * moves to one of twice the size; a compacted one shifts to the front and moves to a smaller class when that fits. An entry is
 * main (float64) and two words (uint32): sub with the tombstone bit, and the size of the row.
 *
 * A handle names a block. A new page takes the next groups of 256 handles, whatever its class. So 32 bits are enough for a
 * database of 64 GB, even if each class in turn has held all its rows.
 */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { Uint32List } from "../../base/uint32-list.ts";

/** Set in `sub` of a tombstone. */
export const tombstoneBit = 0x8000_0000;

const pageEntries = 4096;
const entriesPerStep = 16_384;
/** Each pass of the sort divides the gap by this (Gonnet and Baeza-Yates). */
const gapRatio = 2.2;
const groupShift = 8;
const groupHandles = 1 << groupShift;
const groupsMax = 2 ** (32 - groupShift);

interface Page {
  readonly sizeClass: number;
  /** Entries per block. */
  readonly capacity: number;
  readonly firstHandle: number;
  readonly main: Float64Array;
  /** Two for each entry: sub, size. */
  readonly words: Uint32Array;
  readonly count: Uint32Array;
}

interface SizeClass {
  readonly free: Uint32List;
  /** The handles of its newest page that were never used: `[next, end)`. */
  next: number;
  end: number;
}

/** The handle for an empty history. The first group has no page, which reserves this value. */
export const noHistory = 0;

export class RevisionPool {
  readonly #classes: SizeClass[] = [];
  /** By group of handles. */
  readonly #pages: (Page | undefined)[];
  #allocated = 0;

  /** @param firstGroup - lets a test reach large handles without gigabytes of revisions. */
  constructor(firstGroup = 1) {
    this.#pages = [undefined];
    this.#pages.length = firstGroup;
  }

  get allocatedBytes(): number {
    return this.#allocated;
  }

  /** Adds an entry newer than all others; returns the handle to use from now on. */
  append(handle: number, main: number, sub: number, bytes: number): number {
    const target = handle === noHistory ? this.#allocate(0) : handle;
    const page = this.#page(target);
    const block = target - page.firstHandle;
    const count = handle === noHistory ? 0 : page.count[block];
    if (count === page.capacity) return this.append(this.#move(handle, 0, page.sizeClass + 1), main, sub, bytes);
    const at = block * page.capacity + count;
    page.main[at] = main;
    page.words[2 * at] = sub;
    page.words[2 * at + 1] = bytes;
    page.count[block] = count + 1;
    return target;
  }

  count(handle: number): number {
    if (handle === noHistory) return 0;
    const page = this.#page(handle);
    return page.count[handle - page.firstHandle];
  }

  main(handle: number, index: number): number {
    const page = this.#page(handle);
    return page.main[baseOf(page, handle) + index];
  }

  /** Includes the tombstone bit. */
  sub(handle: number, index: number): number {
    const page = this.#page(handle);
    return page.words[2 * (baseOf(page, handle) + index)];
  }

  bytes(handle: number, index: number): number {
    const page = this.#page(handle);
    return page.words[2 * (baseOf(page, handle) + index) + 1];
  }

  /** Size of the rows of the oldest `count` entries. */
  bytesOfOldest(handle: number, count: number): number {
    if (count === 0) return 0;
    const page = this.#page(handle);
    const base = baseOf(page, handle);
    let sum = 0;
    for (let at = base; at < base + count; at++) sum += page.words[2 * at + 1];
    return sum;
  }

  /** Index of the newest entry with main <= `main`, or -1. */
  lastUpTo(handle: number, main: number): number {
    if (handle === noHistory) return -1;
    const page = this.#page(handle);
    const base = baseOf(page, handle);
    let low = 0;
    let high = page.count[handle - page.firstHandle];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (page.main[base + middle] <= main) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Drops the oldest `dropCount` entries; returns the handle to use from now on. */
  dropOldest(handle: number, dropCount: number): number {
    if (dropCount === 0) return handle;
    const left = this.count(handle) - dropCount;
    assert(left >= 0, "cannot drop more revisions than the history has");
    if (left === 0) {
      this.free(handle);
      return noHistory;
    }
    const page = this.#page(handle);
    const fitting = left === 1 ? 0 : 32 - Math.clz32(left - 1);
    if (fitting < page.sizeClass) return this.#move(handle, dropCount, fitting);
    const base = baseOf(page, handle);
    page.main.copyWithin(base, base + dropCount, base + dropCount + left);
    page.words.copyWithin(2 * base, 2 * (base + dropCount), 2 * (base + dropCount + left));
    page.count[handle - page.firstHandle] = left;
    return handle;
  }

  /**
   * Orders entries that were appended in any order. Shellsort needs no memory, which counts for a key with millions of revisions.
   *
   * @param subMask - the bits of `sub` that are not flags.
   */
  *sort(handle: number, subMask: number): Steps<void> {
    const page = this.#page(handle);
    const { main, words } = page;
    const base = baseOf(page, handle);
    const end = base + this.count(handle);
    const isAfter = (a: number, b: number): boolean =>
      (main[a] - main[b] || (words[2 * a] & subMask) - (words[2 * b] & subMask)) > 0;
    for (let gap = end - base; gap > 1;) {
      gap = Math.floor(gap / gapRatio) | 1;
      for (let next = base + gap; next < end; next++) {
        for (let at = next - gap; at >= base && isAfter(at, at + gap); at -= gap) swap(page, at, at + gap);
        if ((next - base) % entriesPerStep === 0) yield;
      }
    }
  }

  /**
   * Drops entries; returns the handle to use from now on.
   *
   * @param isKept - called from the newest entry down. It may read the given entry and older ones.
   */
  *filter(handle: number, isKept: (index: number) => boolean): Steps<number> {
    const page = this.#page(handle);
    const base = baseOf(page, handle);
    let dropCount = this.count(handle);
    for (let index = dropCount - 1; index >= 0; index--) {
      if (isKept(index)) swap(page, base + index, base + --dropCount);
      if ((index + 1) % entriesPerStep === 0) yield;
    }
    return this.dropOldest(handle, dropCount);
  }

  free(handle: number): void {
    if (handle === noHistory) return;
    const page = this.#page(handle);
    this.#classes[page.sizeClass].free.push(handle);
    if (page.capacity < pageEntries) return;
    // The block has its own page, so free the page.
    this.#pages[handle >>> groupShift] = undefined;
    this.#allocated -= sizeOfPage(page);
  }

  #move(handle: number, from: number, toClass: number): number {
    const target = this.#allocate(toClass);
    const source = this.#page(handle);
    const sourceBase = baseOf(source, handle);
    const count = this.count(handle);
    const page = this.#page(target);
    const base = baseOf(page, target);
    page.main.set(source.main.subarray(sourceBase + from, sourceBase + count), base);
    page.words.set(source.words.subarray(2 * (sourceBase + from), 2 * (sourceBase + count)), 2 * base);
    page.count[target - page.firstHandle] = count - from;
    this.free(handle);
    return target;
  }

  #allocate(sizeClass: number): number {
    while (this.#classes.length <= sizeClass) this.#classes.push({ free: new Uint32List(), next: 0, end: 0 });
    const owner = this.#classes[sizeClass];
    const reused = owner.free.pop();
    if (reused !== undefined) {
      if (this.#pages[reused >>> groupShift] === undefined) this.#addPage(sizeClass, reused >>> groupShift);
      return reused;
    }
    if (owner.next === owner.end) {
      const { firstHandle, count } = this.#addPage(sizeClass, this.#pages.length);
      owner.next = firstHandle;
      owner.end = firstHandle + count.length;
    }
    return owner.next++;
  }

  #addPage(sizeClass: number, firstGroup: number): Page {
    const capacity = (1 << sizeClass) >>> 0;
    const blocks = Math.max(1, pageEntries >>> sizeClass);
    const endGroup = firstGroup + Math.ceil(blocks / groupHandles);
    assert(endGroup <= groupsMax, "revision pool is full");
    const page: Page = {
      sizeClass,
      capacity,
      firstHandle: firstGroup * groupHandles,
      main: new Float64Array(blocks * capacity),
      words: new Uint32Array(2 * blocks * capacity),
      count: new Uint32Array(blocks),
    };
    for (let group = firstGroup; group < endGroup; group++) this.#pages[group] = page;
    this.#allocated += sizeOfPage(page);
    return page;
  }

  #page(handle: number): Page {
    return this.#pages[handle >>> groupShift]!;
  }
}

/** The position of a block's first entry in its page. */
function baseOf(page: Page, handle: number): number {
  return (handle - page.firstHandle) * page.capacity;
}

function swap({ main, words }: Page, a: number, b: number): void {
  [main[a], main[b]] = [main[b], main[a]];
  [words[2 * a], words[2 * b]] = [words[2 * b], words[2 * a]];
  [words[2 * a + 1], words[2 * b + 1]] = [words[2 * b + 1], words[2 * a + 1]];
}

function sizeOfPage({ main, words, count }: Page): number {
  return main.byteLength + words.byteLength + count.byteLength;
}
