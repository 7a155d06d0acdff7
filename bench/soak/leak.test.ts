import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { growthByPart, type LiveSample } from "./leak.ts";

const MiB = 2 ** 20;
/** The last 80 minutes of a full run. */
const counts = Array.from({ length: 320 }, (_, sample) => sample * 15 * 320);
const seeds = Array.from({ length: 500 }, (_, seed) => seed);
const empty = { heap: 0, buffers: 0, native: 0, arrays: 0 };

function leaksIn(samples: readonly LiveSample[], hasPeers: boolean): string[] {
  return Object.entries(growthByPart(samples, hasPeers)).flatMap(([part, { isLeak }]) => (isLeak ? [part] : []));
}

/** Up to 4 MB are in flight at each sample. */
function alone(seed: number, part: keyof typeof empty, liveBytesAt: (operations: number) => number): string[] {
  const random = new SeededRandom(seed);
  const sampleAt = (operations: number) => ({
    ...empty,
    operations,
    [part]: liveBytesAt(operations) + random.below(4e6),
  });
  return leaksIn(counts.map(sampleAt), false);
}

test.each(["heap", "buffers", "native"] as const)(
  "a full run detects two bytes per operation in %s, but accepts half a byte",
  (part) => {
    for (const seed of [1, 2, 3, 4, 5]) {
      expect(alone(seed, part, (operations) => 2 * operations)).toEqual([part]);
      expect(alone(seed, part, (operations) => operations / 2)).toEqual([]);
    }
  },
);

test.each([0.3e6, 0.7e6, 1.2e6])("an array that doubles after %i operations is no noise", (at) => {
  expect(alone(1, "heap", (operations) => (operations < at ? 16e6 : 32e6))).toEqual(["heap"]);
});

/** Twenty levels, one for each kill, and each at most one step from the last. */
function levels(random: SeededRandom, steps: number, stepBytes: number): (operations: number) => number {
  let level = random.below(steps + 1);
  const all = Array.from({ length: 20 }, () => (level = Math.min(steps, Math.max(0, level + random.below(3) - 1))));
  return (operations) => all[Math.floor(operations / 80_000)] * stepBytes;
}

/** The levels of the arrays span 4.5 MiB and those of the rest 1.5 MiB. Each also has up to 2 MB in flight. */
function generated(seed: number): LiveSample[] {
  const random = new SeededRandom(seed);
  const [arraysAt, restAt] = [levels(random, 5, 0.9 * MiB), levels(random, 3, 0.5 * MiB)];
  return counts.map((operations) => {
    const arrays = arraysAt(operations) + random.below(2e6);
    return { ...empty, operations, arrays, native: arrays + restAt(operations) + random.below(2e6) };
  });
}

/** The real noise, spread over the operations of a full run. It rises, so the reversed series hides a leak best. */
function recorded(isReversed: boolean): LiveSample[] {
  const text = readFileSync(new URL("overloaded-run.json", import.meta.url), "utf8");
  const { operations, nativeKiB, arraysKiB } = JSON.parse(text) as Record<
    "operations" | "nativeKiB" | "arraysKiB",
    number[]
  >;
  const scale = counts.at(-1)! / (operations.at(-1)! - operations[0]);
  return operations.map((count, index) => {
    const at = isReversed ? -1 - index : index;
    return { ...empty, operations: count * scale, native: nativeKiB.at(at)! * 1024, arrays: arraysKiB.at(at)! * 1024 };
  });
}

/** @returns the share of the runs in which a leak is reported. */
function reported(runs: readonly LiveSample[][], bytesPerOperation: number, isInArrays = false): number {
  const withLeak = (sample: LiveSample): LiveSample => {
    const bytes = bytesPerOperation * sample.operations;
    return { ...sample, native: sample.native + bytes, arrays: sample.arrays + (isInArrays ? bytes : 0) };
  };
  return runs.filter((samples) => leaksIn(samples.map(withLeak), true).length > 0).length / runs.length;
}

test.each([
  ["generated", () => seeds.map(generated)],
  ["recorded", () => [recorded(false), recorded(true)]],
])("with peers, %s levels are no leak, but 3 bytes per operation are, or 12 in large arrays", (_, draw) => {
  const runs = draw();
  expect(reported(runs, 0)).toBe(0);
  expect(reported(runs, 3)).toBeGreaterThanOrEqual(0.99);
  expect(reported(runs, 12, true)).toBe(1);
});

test("the levels would count as leaks without the allowance for peers", () => {
  expect(seeds.some((seed) => leaksIn(generated(seed), false).length > 0)).toBe(true);
});
