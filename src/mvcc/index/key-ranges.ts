/**
 * Ranges over the key index: which keys of an interval exist at a revision, and how many.
 *
 * A scan resumes by key, so the index may change between its steps, as long as its revision is not compacted. Counting
 * uses the totals of whole chunks where it can (see sorted-slots.ts): every page of a paginated list reports the count.
 */
import { isOpenEnded } from "../../base/bytes.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { KeyIndex } from "./key-index.ts";
import type { OrderPosition } from "./sorted-slots.ts";

export interface KeyRange {
  readonly key: Uint8Array;
  /** Empty: only `key`. One zero byte: all keys from `key` on. */
  readonly rangeEnd: Uint8Array;
}

/** Receives a key and its revision. Must not add keys to the index or remove any. @returns false to end the scan. */
export type KeyVisitor = (slot: number, main: number, sub: number) => boolean;

/** Work units for checking one key, or one chunk total, in the index. */
const lookupUnits = 1 / 8;

export class KeyRanges {
  readonly #index: KeyIndex;
  readonly #meter: WorkMeter;

  constructor(index: KeyIndex, meter: WorkMeter) {
    this.#index = index;
    this.#meter = meter;
  }

  /**
   * Visits the keys that exist at revision `main`, in key order. The visitor charges the meter for its own work.
   *
   * @param visit - omit it to count only.
   * @returns the number of keys up to where the scan ended.
   */
  *scan({ key, rangeEnd }: KeyRange, main: number, visit?: KeyVisitor): Steps<number> {
    const index = this.#index;
    if (rangeEnd.length === 0) {
      const slot = index.find(key);
      if (slot < 0 || !index.findAt(slot, main)) return 0;
      visit?.(slot, index.foundMain, index.foundSub);
      return 1;
    }
    const progress = { key, count: 0 };
    while (this.#scanStep(progress, rangeEnd, main, visit)) yield;
    return progress.count;
  }

  /** @returns whether keys remain, from `progress.key` on. */
  #scanStep(
    progress: { key: Uint8Array; count: number },
    rangeEnd: Uint8Array,
    main: number,
    visit: KeyVisitor | undefined,
  ): boolean {
    const index = this.#index;
    const meter = this.#meter;
    const { chunks } = index.order;
    const to = isOpenEnded(rangeEnd) ? { chunk: chunks.length, position: 0 } : this.#lowerBound(rangeEnd);
    let { chunk, position } = this.#lowerBound(progress.key);
    for (; chunk <= to.chunk && chunk < chunks.length; chunk++, position = 0) {
      const { slots, length, live, maxMain } = chunks[chunk];
      const end = chunk === to.chunk ? to.position : length;
      const usesTotal = maxMain <= main && (live === 0 || (visit === undefined && end - position === length));
      if (usesTotal && !meter.isDue) {
        progress.count += live;
        meter.charge(lookupUnits);
        continue;
      }
      for (; position < end; position++) {
        const slot = slots[position];
        if (meter.spend(0)) {
          progress.key = index.key(slot);
          return true;
        }
        if (index.findAt(slot, main)) {
          progress.count++;
          if (visit?.(slot, index.foundMain, index.foundSub) === false) return false;
        }
        meter.charge(lookupUnits);
      }
    }
    return false;
  }

  #lowerBound(key: Uint8Array): OrderPosition {
    const result = { chunk: 0, position: 0 };
    this.#index.order.lowerBound(key, result);
    return result;
  }
}
