/**
 * The keys that permissions cover: a union of half-open intervals, as sorted runs that neither overlap nor touch.
 *
 *     granted   [a, c) [b, d)      point f      [m, ∞)
 *     runs      [a ────── d)       [f, f\0)     [m ──────
 *
 * A range is permitted if runs cover all of it; they need not belong to one permission or role. Source: etcd
 * server/auth/range_perm_cache.go, whose interval tree gives the same results for every range that is not inverted.
 */
import { assert } from "../base/assert.ts";
import { compareBytes, isOpenEnded } from "../base/bytes.ts";
import { goSortInSteps } from "../base/go-sort.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";

/** `[start, end)`. An undefined `end` is the end of the keyspace. */
export interface KeyInterval {
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
}

/**
 * Converts the API's key and range end to an interval. An empty end means the single key, and a zero byte means all
 * keys from `key` on. Returns undefined if the key is empty or the end is not after it.
 */
export function keyInterval(key: Uint8Array, rangeEnd: Uint8Array): KeyInterval | undefined {
  if (key.length === 0) return undefined;
  if (rangeEnd.length === 0) return { start: key, end: successor(key) };
  if (isOpenEnded(rangeEnd)) return { start: key, end: undefined };
  return compareBytes(key, rangeEnd) < 0 ? { start: key, end: rangeEnd } : undefined;
}

/** Whether a range ends before its key. */
export function isInverted(key: Uint8Array, rangeEnd: Uint8Array): boolean {
  return rangeEnd.length > 0 && !isOpenEnded(rangeEnd) && compareBytes(rangeEnd, key) < 0;
}

/** The key immediately after `key`. */
export function successor(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/** Ascending, with a gap between each run and the next. */
export type KeyRuns = readonly KeyInterval[];

/** The union of the runs of several roles. */
export class KeyIntervals {
  readonly #roles: readonly KeyRuns[];

  constructor(roles: readonly KeyRuns[]) {
    this.#roles = roles;
  }

  hasKey(key: Uint8Array): boolean {
    return this.#runContaining(key) !== undefined;
  }

  /** Whether all keys of a range are permitted. A range whose end equals its key is permitted if that key is. */
  hasRange(key: Uint8Array, rangeEnd: Uint8Array): boolean {
    assert(rangeEnd.length > 0 && !isInverted(key, rangeEnd), "a range has an end that is not before its key");
    const isOpen = isOpenEnded(rangeEnd);
    for (let run = this.#runContaining(key); run !== undefined; run = this.#runContaining(run.end)) {
      if (run.end === undefined || (!isOpen && compareBytes(rangeEnd, run.end) <= 0)) return true;
    }
    return false;
  }

  #runContaining(key: Uint8Array): KeyInterval | undefined {
    for (const runs of this.#roles) {
      const run = runAt(runs, key);
      if (run !== undefined && isAfter(run.end, key)) return run;
    }
    return undefined;
  }
}

/** The last run that starts at `key` or before. */
function runAt(runs: KeyRuns, key: Uint8Array): KeyInterval | undefined {
  let low = 0;
  let high = runs.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareBytes(runs[middle].start, key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low === 0 ? undefined : runs[low - 1];
}

/** @param intervals - sorted in place. */
export function* mergeIntervals(intervals: KeyInterval[], meter: WorkMeter): Steps<KeyRuns> {
  yield* goSortInSteps(intervals, (a, b) => compareBytes(a.start, b.start) < 0, meter);
  const runs: KeyInterval[] = [];
  for (const interval of intervals) {
    if (meter.spend()) yield;
    const last = runs.at(-1);
    const touches = last !== undefined && (last.end === undefined || compareBytes(interval.start, last.end) <= 0);
    if (!touches) runs.push(interval);
    else if (isAfter(interval.end, last.end)) runs[runs.length - 1] = { start: last.start, end: interval.end };
  }
  return runs;
}

function isAfter(end: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  if (other === undefined) return false;
  return end === undefined || compareBytes(end, other) > 0;
}
