import { expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { growthOf, peerNoiseBytes } from "./leak.ts";

/** The last 80 minutes of a full run. Up to 4 MB are in flight at each sample. */
function run(seed: number, liveBytesAt: (operations: number) => number, knownNoiseBytes = 0) {
  const random = new SeededRandom(seed);
  const counts = Array.from({ length: 320 }, (_, sample) => sample * 15 * 320);
  return growthOf(
    counts.map((operations) => ({ operations, bytes: liveBytesAt(operations) + random.below(4e6) })),
    knownNoiseBytes,
  );
}

test.each([1, 2, 3, 4, 5])("a full run detects two bytes per operation, but accepts half a byte (seed %i)", (seed) => {
  expect(run(seed, (operations) => 2 * operations)).toMatchObject({ isLeak: true, limit: 1 });
  expect(run(seed, (operations) => operations / 2).isLeak).toBe(false);
});

test.each([0.3e6, 0.7e6, 1.2e6])("an array that doubles after %i operations is no noise", (at) => {
  expect(run(1, (operations) => (operations < at ? 16e6 : 32e6)).isLeak).toBe(true);
});

/** Twenty levels between 19 and 24 MiB, one for each kill, and each at most one step from the last. */
function levelsOfPeers(seed: number): (operations: number) => number {
  const random = new SeededRandom(seed);
  let level = 19 + random.below(6);
  const levels = Array.from({ length: 20 }, () => (level = Math.min(24, Math.max(19, level + random.below(3) - 1))));
  return (operations) => levels[Math.floor(operations / 80_000)] * 2 ** 20;
}

test("the levels of a member with peers are no leak, but 5 kB for each TLS connection is one", () => {
  const seeds = Array.from({ length: 200 }, (_, seed) => seed);
  // One operation in a hundred opens a connection to this member.
  const withLeak = (seed: number) => {
    const levelAt = levelsOfPeers(seed);
    return (operations: number) => levelAt(operations) + (operations / 100) * 5000;
  };
  expect(seeds.filter((seed) => run(seed, levelsOfPeers(seed), peerNoiseBytes).isLeak)).toEqual([]);
  expect(seeds.filter((seed) => !run(seed, withLeak(seed), peerNoiseBytes).isLeak)).toEqual([]);
  expect(seeds.some((seed) => run(seed, levelsOfPeers(seed)).isLeak)).toBe(true);
});
