import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { historyFile } from "../../../test/support/history-file.ts";
import { limitedFiles } from "../../../test/support/limited-files.ts";
import type { PairVisitor } from "../../storage/backend/bucket.ts";
import { liveRows } from "./live-rows.ts";

const histories = fc.array(fc.record({ key: fc.nat(80), isDelete: fc.boolean() }), { maxLength: 300, size: "max" });

test("live rows match a reference map for any table size and free space", async () => {
  const files = limitedFiles();
  const property = fc.property(histories, fc.nat(400), async (history, revision) => {
    const { tx } = await historyFile(
      history.map(({ key, isDelete }) => [`key${key}`, isDelete ? undefined : "v".repeat(500)]),
    );
    const expected = new Map<number, number>();
    for (const [row, { key, isDelete }] of history.slice(0, revision).entries()) {
      expected.delete(key);
      if (!isDelete) expected.set(key, row);
    }
    for (const tableKeys of [2, 40, 1000]) {
      for (const freeBytes of [0, 200, Infinity]) {
        const onRow = vi.fn<PairVisitor>();
        const live = liveRows(tx, revision, files.create(freeBytes), { tableKeys, onRow });
        expect(onRow).toHaveBeenCalledTimes(Math.min(history.length, revision));
        expect([...history.keys()].filter((row) => live.has(row))).toEqual([...expected.values()]);
        expect(live.size).toBe(expected.size);
      }
    }
  });
  await fc.assert(property, { numRuns: fullOr(15, 5) });
  expect(files.counts.writes).toBeGreaterThan(0);
  expect(files.counts.failures).toBeGreaterThan(0);
  expect(files.counts.open).toBe(0);
});

test("the database is scanned once, even if the keys of each partition exceed the table", async () => {
  const { tx } = await historyFile(Array.from({ length: 6000 }, (_, row) => [`key${row % 5000}`, "v"]));
  const scans = vi.spyOn(tx, "openTransientScan");
  const live = liveRows(tx, Infinity, limitedFiles().create(), { tableKeys: 8 });
  expect([live.size, live.has(999), live.has(1000)]).toEqual([5000, false, true]);
  expect(scans).toHaveBeenCalledOnce();
});
