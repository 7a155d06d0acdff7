/**
 * The algorithm of Go's `sort.Sort`: pattern-defeating quicksort, which is unstable but deterministic. Clients can
 * observe the order of equal elements in a sorted range, so it must match upstream etcd's.
 *
 * As in Go 1.19 and later: insertion sort up to 12 elements; the pivot is a median of three or Tukey's ninther, with
 * the swaps counted to detect ascending and descending input; partial insertion sort if the input looks sorted; a
 * xorshift shuffle seeded with the length after an unbalanced partition; heapsort if that happens too often.
 *
 * @see Go's src/sort/zsortinterface.go and Orson Peters' pdqsort
 */
import { runToCompletion, type Steps, WorkMeter } from "./steps.ts";

/** Work units of one comparison or swap. */
const moveUnits = 1 / 16;
const insertionMax = 12;
const nintherMin = 50;

interface Sortable<Item> {
  readonly length: number;
  [index: number]: Item;
}

type Hint = "unknown" | "increasing" | "decreasing";

/** Sorts `items` in place as Go would with `less`. */
export function goSort<Item>(items: Item[], less: (a: Item, b: Item) => boolean): void {
  runToCompletion(goSortInSteps(items, less, new WorkMeter(Infinity)));
}

/** As {@link goSort}, in steps. An expensive `less` charges the meter for its own work. */
export function goSortInSteps<Item>(
  items: Sortable<Item>,
  less: (a: Item, b: Item) => boolean,
  meter: WorkMeter,
): Steps<void> {
  return new PatternDefeatingSort(items, less, meter).sort(0, items.length, 32 - Math.clz32(items.length));
}

class PatternDefeatingSort<Item> {
  readonly #items: Sortable<Item>;
  readonly #meter: WorkMeter;
  readonly #lessThan: (a: Item, b: Item) => boolean;
  /** Additional results of `#choosePivot` and `#partition`, which return only an index. */
  #hint: Hint = "unknown";
  #wasPartitioned = false;
  #swaps = 0;

  constructor(items: Sortable<Item>, less: (a: Item, b: Item) => boolean, meter: WorkMeter) {
    this.#meter = meter;
    this.#items = items;
    this.#lessThan = less;
  }

  *sort(from: number, to: number, badAllowed: number): Steps<void> {
    let start = from;
    let end = to;
    let limit = badAllowed;
    let wasBalanced = true;
    let wasPartitioned = true;
    for (;;) {
      if (this.#isDue()) yield;
      const length = end - start;
      if (length <= insertionMax) {
        yield* this.#insertionSort(start, end);
        return;
      }
      if (limit === 0) {
        yield* this.#heapSort(start, end);
        return;
      }
      if (!wasBalanced) {
        this.#breakPatterns(start, end);
        limit--;
      }
      let pivot = this.#choosePivot(start, end);
      let hint = this.#hint;
      if (hint === "decreasing") {
        yield* this.#reverse(start, end);
        pivot = end - 1 - (pivot - start);
        hint = "increasing";
      }
      if (wasBalanced && wasPartitioned && hint === "increasing" && (yield* this.#partialInsertionSort(start, end)))
        return;
      // The pivot equals the preceding element, so it is the minimum: move all equal elements to the front and skip
      // them.
      if (start > 0 && !this.#less(start - 1, pivot)) {
        start = yield* this.#partitionEqual(start, end, pivot);
        continue;
      }
      const middle = yield* this.#partition(start, end, pivot);
      wasPartitioned = this.#wasPartitioned;
      const left = middle - start;
      const right = end - middle;
      const balanced = Math.floor(length / 8);
      if (left < right) {
        wasBalanced = left >= balanced;
        yield* this.sort(start, middle, limit);
        start = middle + 1;
      } else {
        wasBalanced = right >= balanced;
        yield* this.sort(middle + 1, end, limit);
        end = middle;
      }
    }
  }

  #isDue(): boolean {
    return this.#meter.spend(moveUnits);
  }

  #less(a: number, b: number): boolean {
    this.#meter.charge(moveUnits);
    return this.#lessThan(this.#items[a], this.#items[b]);
  }

  #swap(a: number, b: number): void {
    const item = this.#items[a];
    this.#items[a] = this.#items[b];
    this.#items[b] = item;
  }

  *#reverse(start: number, end: number): Steps<void> {
    for (let low = start, high = end - 1; low < high; low++, high--) {
      this.#swap(low, high);
      if (this.#isDue()) yield;
    }
  }

  *#insertionSort(start: number, end: number): Steps<void> {
    for (let index = start + 1; index < end; index++) {
      for (let position = index; position > start && this.#less(position, position - 1); position--) {
        this.#swap(position, position - 1);
        if (this.#isDue()) yield;
      }
    }
  }

  *#heapSort(start: number, end: number): Steps<void> {
    const length = end - start;
    for (let root = (length - 1) >> 1; root >= 0; root--) {
      this.#siftDown(root, length, start);
      if (this.#isDue()) yield;
    }
    for (let last = length - 1; last >= 0; last--) {
      this.#swap(start, start + last);
      this.#siftDown(0, last, start);
      if (this.#isDue()) yield;
    }
  }

  #siftDown(from: number, length: number, first: number): void {
    let root = from;
    for (;;) {
      let child = 2 * root + 1;
      if (child >= length) return;
      if (child + 1 < length && this.#less(first + child, first + child + 1)) child++;
      if (!this.#less(first + root, first + child)) return;
      this.#swap(first + root, first + child);
      root = child;
    }
  }

  /** Moves the pivot to the returned index, smaller elements to its left, and the rest to its right. */
  *#partition(start: number, end: number, pivot: number): Steps<number> {
    this.#swap(start, pivot);
    let low = start + 1;
    let high = end - 1;
    for (; low <= high && this.#less(low, start); low++) if (this.#isDue()) yield;
    for (; low <= high && !this.#less(high, start); high--) if (this.#isDue()) yield;
    this.#wasPartitioned = low > high;
    if (this.#wasPartitioned) {
      this.#swap(high, start);
      return high;
    }
    this.#swap(low++, high--);
    for (;;) {
      for (; low <= high && this.#less(low, start); low++) if (this.#isDue()) yield;
      for (; low <= high && !this.#less(high, start); high--) if (this.#isDue()) yield;
      if (low > high) break;
      this.#swap(low++, high--);
      if (this.#isDue()) yield;
    }
    this.#swap(high, start);
    return high;
  }

  /** Moves elements equal to the pivot, which is the minimum, to the left. @returns the index of the first greater one. */
  *#partitionEqual(start: number, end: number, pivot: number): Steps<number> {
    this.#swap(start, pivot);
    let low = start + 1;
    let high = end - 1;
    for (;;) {
      for (; low <= high && !this.#less(start, low); low++) if (this.#isDue()) yield;
      for (; low <= high && this.#less(start, high); high--) if (this.#isDue()) yield;
      if (low > high) return low;
      this.#swap(low++, high--);
      if (this.#isDue()) yield;
    }
  }

  /** Tries to sort a nearly sorted range with at most five moves. @returns whether it is sorted. */
  *#partialInsertionSort(start: number, end: number): Steps<boolean> {
    const movesMax = 5;
    const shiftMin = 50;
    let index = start + 1;
    for (let move = 0; move < movesMax; move++) {
      for (; index < end && !this.#less(index, index - 1); index++) if (this.#isDue()) yield;
      if (index === end) return true;
      if (end - start < shiftMin) return false;
      this.#swap(index, index - 1);
      if (index - start >= 2) {
        for (let position = index - 1; position >= 1 && this.#less(position, position - 1); position--) {
          this.#swap(position, position - 1);
          if (this.#isDue()) yield;
        }
      }
      if (end - index >= 2) {
        for (let position = index + 1; position < end && this.#less(position, position - 1); position++) {
          this.#swap(position, position - 1);
          if (this.#isDue()) yield;
        }
      }
    }
    return false;
  }

  /** Swaps three elements around the middle with ones chosen by a 64-bit xorshift. */
  #breakPatterns(start: number, end: number): void {
    const length = end - start;
    if (length < 8) return;
    let random = BigInt(length);
    const mask = (1 << (32 - Math.clz32(length))) - 1;
    const middle = start + Math.floor(length / 4) * 2;
    for (let step = 0; step < 3; step++) {
      random ^= BigInt.asUintN(64, random << 13n);
      random ^= random >> 7n;
      random ^= BigInt.asUintN(64, random << 17n);
      let other = Number(BigInt.asUintN(32, random)) & mask;
      if (other >= length) other -= length;
      this.#swap(middle - 1 + step, start + other);
    }
  }

  #choosePivot(start: number, end: number): number {
    const swapsMax = 4 * 3;
    const length = end - start;
    this.#swaps = 0;
    const quarter = Math.floor(length / 4);
    let first = start + quarter;
    let second = start + quarter * 2;
    let third = start + quarter * 3;
    if (length >= 8) {
      if (length >= nintherMin) {
        first = this.#median(first - 1, first, first + 1);
        second = this.#median(second - 1, second, second + 1);
        third = this.#median(third - 1, third, third + 1);
      }
      second = this.#median(first, second, third);
    }
    if (this.#swaps === 0) this.#hint = "increasing";
    else this.#hint = this.#swaps === swapsMax ? "decreasing" : "unknown";
    return second;
  }

  /** The index of the median of three elements. Counts the swaps needed to order them. */
  #median(indexA: number, indexB: number, indexC: number): number {
    let a = indexA;
    let b = indexB;
    let c = indexC;
    if (this.#less(b, a)) {
      this.#swaps++;
      [a, b] = [b, a];
    }
    if (this.#less(c, b)) {
      this.#swaps++;
      [b, c] = [c, b];
    }
    if (this.#less(b, a)) {
      this.#swaps++;
      [a, b] = [b, a];
    }
    return b;
  }
}
