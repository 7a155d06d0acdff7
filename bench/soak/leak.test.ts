import { expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { growthOf } from "./leak.ts";

/** The last 80 minutes of a full run. Up to 4 MB are in flight at each sample. */
function run(seed: number, liveBytesAt: (operations: number) => number) {
  const random = new SeededRandom(seed);
  const counts = Array.from({ length: 320 }, (_, sample) => sample * 15 * 320);
  return growthOf(counts.map((operations) => ({ operations, bytes: liveBytesAt(operations) + random.below(4e6) })));
}

test.each([1, 2, 3, 4, 5])("a full run detects two bytes per operation, but accepts half a byte (seed %i)", (seed) => {
  expect(run(seed, (operations) => 2 * operations)).toMatchObject({ isLeak: true, limit: 1 });
  expect(run(seed, (operations) => operations / 2).isLeak).toBe(false);
});

test.each([0.3e6, 0.7e6, 1.2e6])("an array that doubles after %i operations is no noise", (at) => {
  expect(run(1, (operations) => (operations < at ? 16e6 : 32e6)).isLeak).toBe(true);
});
