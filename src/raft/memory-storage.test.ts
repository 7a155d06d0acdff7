import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { type Entry, EntryType } from "../wire/raft/types.ts";
import { MemoryStorage } from "./memory-storage.ts";

function entryOf(index: number, size: number): Entry {
  const type = index % 5 === 0 ? EntryType.ConfChange : EntryType.Normal;
  return { type, term: 1 + (index >>> 2), index, data: new Uint8Array(size).fill(index) };
}

function describe(entries: readonly Entry[] | undefined): string[] | undefined {
  return entries?.map(({ type, term, index, data }) => [type, term, index, data.length, data[0], data.at(-1)].join());
}

test("archiving changes no result, and entries that were read survive the reuse of its blocks", async () => {
  const sizes = fc.array(fc.constantFrom(0, 100, 30_000, 32_768, 32_769), { maxLength: 20 });
  const share = fc.double({ min: 0, max: 1, noNaN: true });
  const step = fc.record({ sizes, archived: share, compacted: share, low: share, bytesMax: fc.nat(200_000) });
  const property = fc.property(fc.array(step, { minLength: 8, maxLength: 16 }), (steps) => {
    const [storage, unarchived] = [new MemoryStorage(), new MemoryStorage()];
    const read: { entries: Entry[] | undefined; expected: string[] | undefined }[] = [];
    const indexAt = (part: number): number =>
      unarchived.firstIndex() - 1 + Math.round(part * (unarchived.lastIndex() - unarchived.firstIndex() + 1));
    for (const { sizes: added, archived, compacted, low, bytesMax } of steps) {
      const entries = added.map((size, at) => entryOf(unarchived.lastIndex() + 1 + at, size));
      for (const each of [storage, unarchived]) each.append(entries);
      storage.archive(indexAt(archived));
      const range = [indexAt(low), unarchived.lastIndex() + 1, bytesMax] as const;
      read.push({ entries: storage.entries(...range), expected: describe(unarchived.entries(...range)) });
      const cut = indexAt(compacted);
      if (cut >= unarchived.firstIndex()) for (const each of [storage, unarchived]) each.compact(cut);
      const state = (each: MemoryStorage): unknown[] => [
        [each.firstIndex(), each.lastIndex(), each.firstWithin(bytesMax)],
        Array.from({ length: each.lastIndex() + 2 }, (_, index) => each.term(index)),
      ];
      expect(state(storage)).toEqual(state(unarchived));
    }
    for (const { entries, expected } of read) expect(describe(entries)).toEqual(expected);
  });
  await fc.assert(property, { seed: 1, numRuns: fullOr(60, 15) });
});

test("an archived entry does not share the buffer that it arrived in", () => {
  const storage = new MemoryStorage();
  const entry = entryOf(1, 100);
  storage.append([entry]);
  storage.archive(1);
  entry.data.fill(0);
  expect(storage.entries(1, 2, Infinity)).toEqual([entryOf(1, 100)]);
});
