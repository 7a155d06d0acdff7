/** Watchers of the same range: their events are found and encoded once. */
import type { Interval, IntervalEnd } from "./interval-array.ts";
import type { Watcher } from "./watcher.ts";

export class WatchGroup implements Interval {
  /** Both are empty for a single key, which its watchers hold. */
  readonly start: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly end: IntervalEnd;
  /** Unordered. */
  watchers: Watcher[] = [];
  /** The set of variants (event-variant.ts) that its watchers have or had. */
  variants = 0;

  constructor(start: Uint8Array, rangeEnd: Uint8Array) {
    this.start = start;
    this.rangeEnd = rangeEnd;
    // One zero byte means every key from `start` on.
    this.end = rangeEnd.length === 1 && rangeEnd[0] === 0 ? null : rangeEnd;
  }
}
