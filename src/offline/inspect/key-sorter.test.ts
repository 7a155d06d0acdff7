import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { limitedFiles } from "../../../test/support/limited-files.ts";
import { runToCompletion } from "../../base/steps.ts";
import { KeySorter, type RecordFormat } from "./key-sorter.ts";
import { type KeyTotal, keyTotalFormat } from "./key-totals.ts";

/** Some keys are larger than a buffer, and some are not ASCII. */
const keys = fc.nat(60).map((n) => String.fromCharCode(n * 4).repeat(n % 10 === 0 ? 20_000 + n * 1000 : 1 + (n % 7)));
const rows = fc.array(fc.record({ key: keys, bytes: fc.integer({ min: 1, max: 2e9 }), isTombstone: fc.boolean() }), {
  maxLength: 200,
  size: "max",
});

test("totals match a reference map for any table size, number of merge passes and free space", async () => {
  const files = limitedFiles();
  const property = fc.property(
    rows,
    fc.constantFrom(1, 2000, 1e9),
    fc.constantFrom(2, 5, 256),
    fc.oneof(fc.constantFrom(0, Infinity), fc.nat(2_000_000)),
    fc.nat(400),
    (all, tableBytes, runsPerMerge, freeBytes, movedAt) => {
      const totals = new KeySorter(keyTotalFormat, {
        createFile: files.create(freeBytes),
        limits: { tableBytes, runsPerMerge },
      });
      const expected = new Map<string, KeyTotal>();
      for (const [at, { key, bytes, isTombstone }] of all.entries()) {
        if (at === movedAt) totals.moveToMemory();
        const before = expected.get(key) ?? { rows: 0, bytes: 0 };
        expected.set(key, {
          key,
          liveBytes: isTombstone ? 0 : bytes,
          rows: before.rows + 1,
          bytes: before.bytes + bytes,
        });
        totals.addBlocking({ key, liveBytes: isTombstone ? 0 : bytes, rows: 1, bytes });
      }
      const byBytes = (a: KeyTotal, b: KeyTotal) =>
        Buffer.compare(Buffer.from(a.key, "latin1"), Buffer.from(b.key, "latin1"));
      for (let round = 0; round < 2; round++)
        expect([...runToCompletion(totals.sorted())]).toEqual([...expected.values()].sort(byBytes));
      totals.moveToMemory();
      expect(files.counts.open).toBe(0);
      expect([...runToCompletion(totals.sorted())]).toEqual([...expected.values()].sort(byBytes));
      totals.close();
    },
  );
  await fc.assert(property, { numRuns: fullOr(100, 40) });
  expect(files.counts.writes).toBeGreaterThan(0);
  expect(files.counts.failures).toBeGreaterThan(0);
});

test("keys with common prefixes are sorted by their bytes, and the newest record of each remains", async () => {
  const format: RecordFormat<{ key: string; at: number }> = {
    bytes: 2,
    write: ({ at }, buffer, offset) => buffer.writeUInt16LE(at, offset),
    read: (key, buffer, offset) => ({ key, at: buffer.readUInt16LE(offset) }),
  };
  const key = fc
    .tuple(fc.nat(9), fc.string({ unit: fc.constantFrom("\0", "a", "\x80", "\xff"), maxLength: 5 }))
    .map(([shared, rest]) => "a".repeat(shared) + rest);
  const property = fc.property(
    fc.array(key, { maxLength: 600, size: "max" }),
    fc.constantFrom(3000, 1e9),
    (all, tableBytes) => {
      const limits = { tableBytes, runsPerMerge: 3 };
      const sorter = new KeySorter(format, { createFile: limitedFiles().create(), limits });
      for (const [at, each] of all.entries()) sorter.addBlocking({ key: each, at });
      const expected = [...new Set(all)].sort().map((each) => ({ key: each, at: all.lastIndexOf(each) }));
      expect([...runToCompletion(sorter.sorted())]).toEqual(expected);
      sorter.close();
    },
  );
  await fc.assert(property, { numRuns: fullOr(100, 20) });
});
