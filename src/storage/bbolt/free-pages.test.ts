import { expect, test } from "vitest";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { FreePages } from "./free-pages.ts";

test.each([1, 2, 3, 4, 5, 6])(
  "runs equal those of a linear search while the set changes and grows (seed %i)",
  (seed) => {
    const random = new SeededRandom(seed);
    const length = (): number => 1 + random.below(2 ** random.below(2 * seed));
    const pages = new FreePages();
    const model = Buffer.alloc(8192);
    for (let step = 1; step <= 600; step++) {
      const limit = Math.min(step * 20, model.length);
      pages.grow(limit);
      for (let changes = random.below(4); changes > 0; changes--) {
        const from = random.below(limit);
        const to = Math.min(from + length(), limit);
        model.fill(random.below(2), from, to);
        for (let id = from; id < to; id++) pages[model[id] === 1 ? "add" : "delete"](id);
      }
      // For each run that is longer than all earlier runs, the shortest and the longest request that it satisfies first.
      for (let count = 1; ;) {
        const start = model.indexOf(Buffer.alloc(count, 1));
        expect(pages.lowestRun(count) ?? -1).toBe(start);
        if (start < 0) break;
        while (model[start + count] === 1) count++;
        expect(pages.lowestRun(count++)).toBe(start);
      }
      const end = 1 + random.below(limit);
      expect(pages.runStart(end)).toBe(model.lastIndexOf(0, end - 1) + 1);
    }
  },
);

test("a search in a fragmented file of 8 GiB visits a few hundred of its 65,536 words", () => {
  const limit = 2 << 20;
  const tail = limit - 4096;
  const pages = new FreePages();
  pages.grow(limit);
  for (let id = 0; id < limit; id++) if (id >= tail || id % 8 < 3) pages.add(id);
  expect(pages.lowestRun(1)).toBe(0);
  for (let count = 17, start = tail; count < 80; start += count++) {
    const before = pages.work;
    pages.add(count * 8000 + 4);
    expect(pages.lowestRun(count)).toBe(start);
    for (let id = start; id < start + count; id++) pages.delete(id);
    expect(pages.lowestRun(4096)).toBeUndefined();
    expect(pages.work - before).toBeLessThan(300);
  }
});
