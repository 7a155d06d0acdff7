/**
 * Sorts slots by the bytes of their keys, for the bulk load at startup and of a received snapshot.
 *
 * Large partitions are radix-sorted on the eight bytes after their common prefix (radix-sort.ts); keys that are equal
 * there form a new partition. Small partitions use multikey quicksort over 4-byte words (Bentley and Sedgewick, "Fast
 * algorithms for sorting and searching strings"), so that shared prefixes are read once per key and not once per
 * comparison.
 */
import type { Steps } from "../../base/steps.ts";
import { RadixSorter, unitsPerStep } from "./radix-sort.ts";

/** Below this many keys insertion sort wins. */
const insertionMax = 12;
/** Up to this many keys, quicksort is faster. It takes about a millisecond. */
const quickMax = 2048;
/** Work units (see {@link unitsPerStep}) for reading one word of a key, and for quicksorting one key. */
const unitsPerRead = 10;
const unitsPerQuick = 50;
const readsPerStep = unitsPerStep / unitsPerRead;

/** Key access by slot, mirroring `KeySlabs`' access by address. */
export interface KeysOfSlots {
  length(slot: number): number;
  view(slot: number): Uint8Array;
  wordAt(slot: number, depth: number): number;
  sharesBytes(slot: number, other: number, length: number): boolean;
  commonPrefix(slot: number, key: Uint8Array, from: number): number;
  orderAfter(slot: number, key: Uint8Array, common: number): number;
}

/** Keys at `[start, end)` of the slots, which agree in their first `depth` bytes. */
interface Partition {
  readonly start: number;
  readonly end: number;
  readonly depth: number;
}

/** Sorts in place. The keys must be distinct. */
export function* sortSlots(slots: Uint32Array, keys: KeysOfSlots): Steps<void> {
  const quickSorter = new QuickSorter(slots, keys);
  if (slots.length <= quickMax) return quickSorter.sort(0, slots.length, 0);
  const radix = new RadixSorter(slots.length);
  const parts: Partition[] = [{ start: 0, end: slots.length, depth: 0 }];
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    const { start, end } = part;
    const depth = yield* sharedPrefix(slots, keys, part);
    for (let index = start; index < end; index += readsPerStep) {
      loadWindows(radix, { slots, keys, depth }, start, index, Math.min(end, index + readsPerStep));
      yield;
    }
    yield* radix.sort(end - start);
    slots.set(radix.slots.subarray(0, end - start), start);
    yield* sortEquals({ radix, quickSorter, parts }, start, end, depth + 8);
  }
}

/** Length of the prefix that all keys of a partition share: its depth, or a larger multiple of four. */
function* sharedPrefix(slots: Uint32Array, keys: KeysOfSlots, { start, end, depth }: Partition): Steps<number> {
  const first = slots[start];
  let shared = keys.length(first) & ~3;
  for (let index = start + 1; index < end && shared > depth; index++) {
    const slot = slots[index];
    const length = keys.length(slot);
    if (length < shared || !keys.sharesBytes(first, slot, shared)) {
      shared = keys.commonPrefix(slot, keys.view(first), depth) & ~3;
    }
    if ((index - start) % readsPerStep === 0) yield;
  }
  return Math.max(shared, depth);
}

function loadWindows(
  { high, low, slots: copies }: RadixSorter,
  { slots, keys, depth }: { slots: Uint32Array; keys: KeysOfSlots; depth: number },
  base: number,
  start: number,
  end: number,
): void {
  for (let index = start; index < end; index++) {
    const slot = slots[index];
    high[index - base] = keys.wordAt(slot, depth);
    low[index - base] = keys.wordAt(slot, depth + 4);
    copies[index - base] = slot;
  }
}

/** Sorts each run of keys in `[start, end)` whose windows are equal. Large runs become new partitions. */
function* sortEquals(
  { radix, quickSorter, parts }: { radix: RadixSorter; quickSorter: QuickSorter; parts: Partition[] },
  start: number,
  end: number,
  depth: number,
): Steps<void> {
  const { high, low } = radix;
  let units = 0;
  for (let from = start; from < end;) {
    let to = from + 1;
    while (to < end && high[to - start] === high[from - start] && low[to - start] === low[from - start]) to++;
    if (to - from > 1) {
      // If a key ends inside the window, the rest of the window is zero.
      const rest = (low[from - start] & 0xff) === 0 ? quickSorter.takeEnded(from, to, depth) : from;
      if (to - rest > quickMax) parts.push({ start: rest, end: to, depth });
      else if (to - rest > 1) quickSorter.sort(rest, to, depth);
      units += Math.min(to - from, quickMax) * unitsPerQuick;
    }
    units += to - from;
    from = to;
    if (units < unitsPerStep) continue;
    units = 0;
    yield;
  }
}

class QuickSorter {
  readonly #slots: Uint32Array;
  readonly #keys: KeysOfSlots;
  /** For each slot, the key's word at the depth of its partition. */
  readonly #words: Uint32Array;

  constructor(slots: Uint32Array, keys: KeysOfSlots) {
    this.#slots = slots;
    this.#keys = keys;
    this.#words = new Uint32Array(slots.length);
  }

  /** Sorts `[start, end)`, whose keys agree in their first `depth` bytes. */
  sort(start: number, end: number, depth: number): void {
    this.#loadWords(start, end, depth);
    this.#partition(start, end, depth);
  }

  /** Like {@link sort}, with the words at `atDepth` already loaded. */
  #partition(first: number, last: number, atDepth: number): void {
    let start = first;
    let end = last;
    let depth = atDepth;
    while (end - start > insertionMax) {
      const words = this.#words;
      const pivot = median(words, start, end);
      let less = start;
      let index = start;
      let greater = end;
      while (index < greater) {
        const word = words[index];
        if (word < pivot) this.#swap(index++, less++);
        else if (word > pivot) this.#swap(index, --greater);
        else index++;
      }
      // Keys that end inside the word have zeros there. A key that ends exactly at the word's end has a zero word at
      // the next depth.
      const deeper = depth + 4;
      const equal = (pivot & 0xff) === 0 ? this.takeEnded(less, greater, deeper) : less;
      // The loop continues with the largest partition, and each of the other two is at most half of the total. Clients
      // therefore cannot cause deep recursion through the length or order of their keys.
      if (greater - less >= Math.max(less - start, end - greater)) {
        this.#partition(start, less, depth);
        this.#partition(greater, end, depth);
        this.#loadWords(equal, greater, deeper);
        start = equal;
        end = greater;
        depth = deeper;
      } else {
        this.sort(equal, greater, deeper);
        if (less - start > end - greater) {
          this.#partition(greater, end, depth);
          end = less;
        } else {
          this.#partition(start, less, depth);
          start = greater;
        }
      }
    }
    this.#insertionSort(start, end, depth);
  }

  /**
   * Moves keys that end at or before `depth` to the front, shortest first (they differ only in length); returns where
   * the remaining keys start.
   */
  takeEnded(start: number, end: number, depth: number): number {
    let ended = start;
    for (let index = start; index < end; index++) {
      const length = this.#keys.length(this.#slots[index]);
      if (length > depth) continue;
      this.#swap(index, ended);
      let position = ended++;
      while (position > start && this.#keys.length(this.#slots[position - 1]) > length)
        this.#swap(position, --position);
    }
    return ended;
  }

  #insertionSort(start: number, end: number, depth: number): void {
    const slots = this.#slots;
    for (let index = start + 1; index < end; index++) {
      const slot = slots[index];
      const key = this.#keys.view(slot);
      let position = index;
      while (position > start) {
        const before = slots[position - 1];
        const common = this.#keys.commonPrefix(before, key, depth);
        if (this.#keys.orderAfter(before, key, common) < 0) break;
        slots[position] = before;
        position--;
      }
      slots[position] = slot;
    }
  }

  #loadWords(start: number, end: number, depth: number): void {
    for (let index = start; index < end; index++) {
      this.#words[index] = this.#keys.wordAt(this.#slots[index], depth);
    }
  }

  #swap(a: number, b: number): void {
    const slot = this.#slots[a];
    this.#slots[a] = this.#slots[b];
    this.#slots[b] = slot;
    const word = this.#words[a];
    this.#words[a] = this.#words[b];
    this.#words[b] = word;
  }
}

/** Median of nine. */
function median(words: Uint32Array, start: number, end: number): number {
  const step = (end - start) >>> 3;
  const last = end - 1;
  return median3(
    median3(words[start], words[start + step], words[start + 2 * step]),
    median3(words[start + 3 * step], words[start + 4 * step], words[start + 5 * step]),
    median3(words[start + 6 * step], words[start + 7 * step], words[last]),
  );
}

function median3(a: number, b: number, c: number): number {
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
}
