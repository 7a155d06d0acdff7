import { expect, test } from "vitest";
import { SeededRandom } from "../platform/virtual/random.ts";
import { RowCache } from "./row-cache.ts";

const MiB = 1 << 20;
const rowOf = (main: number, size = (main * 7_919) % 1_200): Buffer => Buffer.alloc(size, `${main},`);

test.each([1, 2, 3])(
  "seed %i: a lookup returns the row of its revision or nothing, while the limit changes",
  (seed) => {
    const random = new SeededRandom(seed);
    let bytesMax = seed * seed * (256 << 10);
    const cache = new RowCache(() => bytesMax);
    const versions = Array.from({ length: 2_000 }, (): number[] => []);
    let hits = 0;
    for (let main = 1; main <= 30_000; main++) {
      if (main % 5_000 === 0) bytesMax = random.below(seed * MiB);
      const written = random.below(versions.length);
      if (random.below(10) === 0) cache.retire(written);
      else {
        cache.put(written, main, 0, rowOf(main));
        versions[written].unshift(main);
      }
      const slot = random.below(versions.length);
      for (const [age, version] of versions[slot].slice(0, 3).entries()) {
        const row = cache.get(slot, version, 0);
        if (row === undefined && age === 0) cache.offer(slot, version, 0, rowOf(version));
        if (row !== undefined) hits++;
        if (cache.has(slot, version, 1) || (row !== undefined && !rowOf(version).equals(row)))
          expect.unreachable(`${version}`);
      }
    }
    expect(hits).toBeGreaterThan(3_000);
  },
);

test("updates reuse the memory of old versions, and the previous version stays readable", () => {
  const cache = new RowCache(() => 4 * MiB);
  for (let slot = 0; slot < 1_000; slot++) cache.put(slot, 1, slot, rowOf(1, 1_000));
  for (let main = 2; main <= 20_000; main++) cache.put(0, main, 0, rowOf(main, 1_000));
  expect(cache.has(0, 19_999, 0)).toBe(true);
  for (let slot = 1; slot < 1_000; slot++) expect(cache.has(slot, 1, slot)).toBe(true);
  expect(cache.allocatedBytes).toBeLessThan(2.2 * MiB);
});

test("a list of uncached keys replaces little of a full cache, and a lower limit releases memory", () => {
  let bytesMax = MiB;
  const cache = new RowCache(() => bytesMax);
  const slots = Array.from({ length: 1_024 }, (_, slot) => slot);
  for (const slot of slots) cache.put(slot, 1, slot, rowOf(1, 1_000));
  for (let slot = 2_000; slot < 4_000; slot++) cache.offer(slot, 1, slot, rowOf(1, 1_000));
  expect(slots.filter((slot) => cache.has(slot, 1, slot)).length).toBeGreaterThan(850);
  bytesMax /= 4;
  for (const slot of slots) cache.put(slot, 2, slot, rowOf(2, 1_000));
  expect(cache.allocatedBytes).toBe(bytesMax);
});
