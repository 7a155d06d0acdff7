/** Counts the metered work that runs on a clock between two of its `nextIteration` callbacks, and inside each. */
import type { Clock } from "../../src/platform/clock.ts";
import { slicerOf } from "../../src/platform/slicer.ts";

/** @returns live counts in work units: the largest uninterrupted run, and the sum. */
export function countIterationWork(clock: Clock): { readonly max: number; readonly total: number } {
  const { meter } = slicerOf(clock);
  const first = meter.total;
  let last = first;
  let max = 0;
  const sample = (): void => {
    max = Math.max(max, meter.total - last);
    last = meter.total;
  };
  const nextIteration = clock.nextIteration.bind(clock);
  clock.nextIteration = (callback) =>
    nextIteration(() => {
      sample();
      callback();
      sample();
    });
  return {
    get max() {
      return Math.max(max, meter.total - last);
    },
    get total() {
      return meter.total - first;
    },
  };
}
