/**
 * Older revisions of keys (all but the newest of each), in typed arrays.
 *
 * A history is a block of 2^class entries inside a page of its class; its handle holds class and block number. Blocks are
 * filled to the front, oldest first. A full block moves to one of twice the size; a compacted one shifts to the front
 * and moves to a smaller class when that fits. An entry is main (float64) and two words (uint32): sub with the tombstone
 * bit, and the size of the row.
 */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";

/** Set in `sub` of a tombstone. */
export const tombstoneBit = 0x8000_0000;

const pageEntries = 4096;
const entriesPerStep = 16_384;
/** Each pass of the sort divides the gap by this (Gonnet and Baeza-Yates). */
const gapRatio = 2.2;
const classShift = 27;
const blockMask = (1 << classShift) - 1;

interface Page {
  readonly main: Float64Array;
  /** Two for each entry: sub, size. */
  readonly words: Uint32Array;
  readonly count: Uint32Array;
}

interface SizeClass {
  readonly pages: (Page | undefined)[];
  readonly free: number[];
  blockCount: number;
}

/** The handle for an empty history. Block 0 of class 0 is never allocated, which reserves this value. */
export const noHistory = 0;

export class RevisionPool {
  readonly #classes: SizeClass[] = [];
  #allocated = 0;

  constructor() {
    this.#class(0).blockCount = 1;
  }

  get allocatedBytes(): number {
    return this.#allocated;
  }

  /** Adds an entry newer than all others; returns the handle to use from now on. */
  append(handle: number, main: number, sub: number, bytes: number): number {
    if (handle === noHistory) {
      const first = this.#allocate(0);
      const page = this.#page(first);
      const block = this.#blockInPage(first);
      page.main[block] = main;
      page.words[2 * block] = sub;
      page.words[2 * block + 1] = bytes;
      page.count[block] = 1;
      return first;
    }
    const sizeClass = handle >>> classShift;
    const page = this.#page(handle);
    const block = this.#blockInPage(handle);
    const count = page.count[block];
    if (count === 1 << sizeClass) {
      const bigger = this.#move(handle, 0, sizeClass + 1);
      return this.append(bigger, main, sub, bytes);
    }
    const at = (block << sizeClass) + count;
    page.main[at] = main;
    page.words[2 * at] = sub;
    page.words[2 * at + 1] = bytes;
    page.count[block] = count + 1;
    return handle;
  }

  count(handle: number): number {
    return handle === noHistory ? 0 : this.#page(handle).count[this.#blockInPage(handle)];
  }

  main(handle: number, index: number): number {
    return this.#page(handle).main[(this.#blockInPage(handle) << (handle >>> classShift)) + index];
  }

  /** Includes the tombstone bit. */
  sub(handle: number, index: number): number {
    return this.#page(handle).words[2 * ((this.#blockInPage(handle) << (handle >>> classShift)) + index)];
  }

  bytes(handle: number, index: number): number {
    return this.#page(handle).words[2 * ((this.#blockInPage(handle) << (handle >>> classShift)) + index) + 1];
  }

  /** Size of the rows of the oldest `count` entries. */
  bytesOfOldest(handle: number, count: number): number {
    if (count === 0) return 0;
    const { words } = this.#page(handle);
    const base = this.#blockInPage(handle) << (handle >>> classShift);
    let sum = 0;
    for (let at = base; at < base + count; at++) sum += words[2 * at + 1];
    return sum;
  }

  /** Index of the newest entry with main <= `main`, or -1. */
  lastUpTo(handle: number, main: number): number {
    if (handle === noHistory) return -1;
    const page = this.#page(handle);
    const block = this.#blockInPage(handle);
    const base = block << (handle >>> classShift);
    let low = 0;
    let high = page.count[block];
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
    const sizeClass = handle >>> classShift;
    const fitting = left === 1 ? 0 : 32 - Math.clz32(left - 1);
    if (fitting < sizeClass) return this.#move(handle, dropCount, fitting);
    const page = this.#page(handle);
    const block = this.#blockInPage(handle);
    const base = block << sizeClass;
    page.main.copyWithin(base, base + dropCount, base + dropCount + left);
    page.words.copyWithin(2 * base, 2 * (base + dropCount), 2 * (base + dropCount + left));
    page.count[block] = left;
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
    const base = this.#blockInPage(handle) << (handle >>> classShift);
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
    const base = this.#blockInPage(handle) << (handle >>> classShift);
    let dropCount = this.count(handle);
    for (let index = dropCount - 1; index >= 0; index--) {
      if (isKept(index)) swap(page, base + index, base + --dropCount);
      if ((index + 1) % entriesPerStep === 0) yield;
    }
    return this.dropOldest(handle, dropCount);
  }

  free(handle: number): void {
    if (handle === noHistory) return;
    const sizeClass = handle >>> classShift;
    const { pages, free } = this.#class(sizeClass);
    const block = handle & blockMask;
    free.push(block);
    if (1 << sizeClass >= pageEntries) {
      // The block has its own page, so free the page.
      pages[block] = undefined;
      this.#allocated -= pageSize(sizeClass);
    }
  }

  #move(handle: number, from: number, toClass: number): number {
    const target = this.#allocate(toClass);
    const source = this.#page(handle);
    const sourceBlock = this.#blockInPage(handle);
    const sourceBase = sourceBlock << (handle >>> classShift);
    const count = source.count[sourceBlock];
    const page = this.#page(target);
    const block = this.#blockInPage(target);
    const base = block << toClass;
    page.main.set(source.main.subarray(sourceBase + from, sourceBase + count), base);
    page.words.set(source.words.subarray(2 * (sourceBase + from), 2 * (sourceBase + count)), 2 * base);
    page.count[block] = count - from;
    this.free(handle);
    return target;
  }

  #allocate(sizeClass: number): number {
    const owner = this.#class(sizeClass);
    const block = owner.free.pop() ?? owner.blockCount++;
    assert(block <= blockMask, "revision pool is full");
    const blocksPerPage = Math.max(1, pageEntries >>> sizeClass);
    const pageNumber = Math.floor(block / blocksPerPage);
    if (owner.pages[pageNumber] === undefined) {
      const entries = blocksPerPage << sizeClass;
      owner.pages[pageNumber] = {
        main: new Float64Array(entries),
        words: new Uint32Array(2 * entries),
        count: new Uint32Array(blocksPerPage),
      };
      this.#allocated += pageSize(sizeClass);
    }
    return ((sizeClass << classShift) | block) >>> 0;
  }

  #class(sizeClass: number): SizeClass {
    while (this.#classes.length <= sizeClass) this.#classes.push({ pages: [], free: [], blockCount: 0 });
    return this.#classes[sizeClass];
  }

  #page(handle: number): Page {
    const sizeClass = handle >>> classShift;
    const shift = sizeClass >= 12 ? 0 : 12 - sizeClass;
    return this.#classes[sizeClass].pages[(handle & blockMask) >>> shift]!;
  }

  #blockInPage(handle: number): number {
    const sizeClass = handle >>> classShift;
    return sizeClass >= 12 ? 0 : handle & ((pageEntries >>> sizeClass) - 1);
  }
}

function swap({ main, words }: Page, a: number, b: number): void {
  [main[a], main[b]] = [main[b], main[a]];
  [words[2 * a], words[2 * b]] = [words[2 * b], words[2 * a]];
  [words[2 * a + 1], words[2 * b + 1]] = [words[2 * b + 1], words[2 * a + 1]];
}

function pageSize(sizeClass: number): number {
  const blocksPerPage = Math.max(1, pageEntries >>> sizeClass);
  return (blocksPerPage << sizeClass) * 16 + blocksPerPage * 4;
}
