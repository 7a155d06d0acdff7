/** Arithmetic on snapshots of a histogram. */
import type { Histogram } from "./histogram.ts";

export interface Distribution {
  /** Upper bounds, ascending. */
  readonly bounds: readonly number[];
  /** Per bucket, not cumulative. Values above the last bound are only in `count` and `sum`. */
  readonly counts: readonly number[];
  readonly count: number;
  readonly sum: number;
}

export function snapshotOf({ bounds, counts, count, sum }: Histogram): Distribution {
  return { bounds, counts: [...counts], count, sum };
}

/** The values that were observed after `earlier`. */
export function observedSince(later: Distribution, earlier: Distribution | undefined): Distribution {
  if (earlier === undefined) return later;
  const counts = later.counts.map((count, index) => count - (earlier.counts[index] ?? 0));
  return { bounds: later.bounds, counts, count: later.count - earlier.count, sum: later.sum - earlier.sum };
}

/** @param scale - converts the unit. */
export function meanOf({ count, sum }: Distribution, scale = 1): number | undefined {
  return count > 0 ? (sum / count) * scale : undefined;
}

/** Interpolates within a bucket, like Prometheus' `histogram_quantile`. */
export function quantileOf({ bounds, counts, count }: Distribution, quantile: number, scale = 1): number | undefined {
  if (count <= 0 || bounds.length === 0) return undefined;
  let rank = quantile * count;
  for (const [index, inBucket] of counts.entries()) {
    const lower = bounds[index - 1] ?? 0;
    if (inBucket >= rank) return (lower + ((bounds[index] - lower) * rank) / inBucket) * scale;
    rank -= inBucket;
  }
  return bounds[bounds.length - 1] * scale;
}

/** @param bound - one of the bounds. */
export function countAbove({ bounds, counts, count }: Distribution, bound: number): number {
  return counts.reduce((left, inBucket, index) => (bounds[index] <= bound ? left - inBucket : left), count);
}
