import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { join } from "node:path";
import { fullOr } from "../../../test/support/counts.ts";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { BoltDb } from "../bbolt/db.ts";
import type { Tx } from "../bbolt/tx.ts";
import { RowFinder } from "./row-finder.ts";
import { encodeRowKey } from "./row-key.ts";

const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
const bucketName = new Uint8Array(Buffer.from("key"));

/** For each revision: the gap before it, its number of operations, and whether the last operation is a delete. */
const revisions = fc.array(
  fc.record({
    gap: fc.integer({ min: 1, max: 40 }),
    operations: fc.integer({ min: 1, max: 30 }),
    isDelete: fc.boolean(),
  }),
  { minLength: 1, maxLength: 400 },
);

test("the finder finds exactly the non-tombstone rows, for any gaps, sub-revisions and tombstones", async () => {
  const directory = temporaryDirectory();
  let files = 0;
  await fc.assert(
    fc.property(revisions, async (generated) => {
      const db = BoltDb.open(disk, join(directory, `db${files++}`), { noSync: true });
      const tx = db.begin(true);
      const bucket = tx.root.createBucket(bucketName);
      const plain: { main: number; sub: number }[] = [];
      const absent: { main: number; sub: number }[] = [];
      let main = 0;
      for (const { gap, operations, isDelete } of generated) {
        if (gap > 1) absent.push({ main: main + 1, sub: 0 });
        main += gap;
        for (let sub = 0; sub < operations; sub++) {
          const isTombstone = isDelete && sub === operations - 1;
          bucket.put(encodeRowKey(main, sub, isTombstone), new Uint8Array(Buffer.from(`${main}.${sub}`.padEnd(120))));
          (isTombstone ? absent : plain).push({ main, sub });
        }
        absent.push({ main, sub: operations });
      }
      await tx.commit();
      const reader = db.begin(false);
      const tree = reader.bucket(bucketName)!;
      const finder = RowFinder.of(reader, tree);
      // A bucket this small is inline in its parent's page.
      if (finder === undefined) expect(tree.rootPage).toBe(0);
      else {
        const found = (row: { main: number; sub: number }) => {
          const value = finder.get(row.main, row.sub);
          return value === undefined ? undefined : Buffer.from(value).toString().trimEnd();
        };
        for (const row of plain) expect(found(row)).toBe(`${row.main}.${row.sub}`);
        for (const row of plain.toReversed()) expect(found(row)).toBe(`${row.main}.${row.sub}`);
        for (const row of absent) expect(found(row)).toBeUndefined();
        expect(finder.get(0, 0)).toBeUndefined();
        expect(finder.get(main + 1, 0)).toBeUndefined();
      }
      reader.rollback();
      db.close();
    }),
    { numRuns: fullOr(30, 8) },
  );
  removeDirectory(directory);
});

const sizeOf = (main: number): number => (main % 13 === 0 ? 20_000 + main : 50 + (main % 7));
const has = (main: number): boolean => main % 11 !== 0;
const isTombstone = (main: number): boolean => main % 17 === 0;
const mains = Array.from({ length: 3_000 }, (_, index) => index + 1);
/** Revisions in scattered order, followed by all revisions in sequence. */
const readOrder = [...mains.map((main) => (main * 1_009) % 3_001), ...mains];
const valueOf = (main: number): Uint8Array => new Uint8Array(sizeOf(main)).fill(main);

/** Runs `check` on a database with a mix of small and large rows, and a small page cache. */
async function withMixedRows(check: (finder: RowFinder, reader: Tx) => void): Promise<void> {
  const directory = temporaryDirectory();
  const path = join(directory, "db");
  let db = BoltDb.open(disk, path, { noSync: true });
  const tx = db.begin(true);
  const bucket = tx.root.createBucket(bucketName);
  for (const main of mains.filter(has)) bucket.put(encodeRowKey(main, 0, isTombstone(main)), valueOf(main));
  await tx.commit();
  db.close();
  db = BoltDb.open(disk, path, { readOnly: true, pageCacheBytes: 64 << 10 });
  const reader = db.begin(false);
  check(RowFinder.of(reader, reader.bucket(bucketName)!)!, reader);
  reader.rollback();
  db.close();
  removeDirectory(directory);
}

test.each(["kept", "transient", "last"] as const)(
  "rows of large leaves are read without the rest of the leaf (%s)",
  (use) =>
    withMixedRows((finder) => {
      const retained: { main: number; value: Uint8Array }[] = [];
      for (const main of readOrder) {
        const value = finder.get(main, 0, use);
        const expected = has(main) && !isTombstone(main) ? valueOf(main) : undefined;
        expect(value === undefined ? undefined : Buffer.compare(value, expected!), `${main}`).toBe(expected && 0);
        if (value !== undefined && use === "kept") retained.push({ main, value });
      }
      for (const { main, value } of retained) expect(Buffer.compare(value, valueOf(main)), `${main}`).toBe(0);
    }),
);

test("a finder continues its scan after another one has taken its memory", () =>
  withMixedRows((first, reader) => {
    const finders = [first, RowFinder.of(reader, reader.bucket(bucketName)!)!];
    const present = mains.filter((main) => has(main) && !isTombstone(main));
    for (let start = 0; start < present.length; start += 7) {
      for (const finder of finders) {
        for (const main of present.slice(start, start + 7))
          expect(Buffer.compare(finder.get(main, 0, "transient")!, valueOf(main)), `${main}`).toBe(0);
      }
    }
  }));

test("rows read for the last time evict nothing from the page cache, and adjacent rows share a read", () =>
  withMixedRows((finder, reader) => {
    const cachedLeaves = (): number[] =>
      Array.from({ length: reader.size / reader.pageSize }, (_, id) => id).filter((id) => reader.cached(id)?.isLeaf);
    expect(finder.get(1, 0)).toHaveLength(sizeOf(1));
    const before = cachedLeaves();
    expect(before).not.toHaveLength(0);
    const readPart = vi.spyOn(reader, "readPart");
    const small = mains.filter((main) => has(main) && !isTombstone(main) && sizeOf(main) < 100);
    for (const main of small) expect(finder.get(main, 0, "last")).toEqual(valueOf(main));
    expect(cachedLeaves()).toEqual(before);
    // Rows that follow a large row in their leaf need two reads each; the other rows share one.
    expect(readPart.mock.calls.length).toBeLessThan(small.length / 2);
  }));

test("rows are read correctly after a read that failed halfway", () =>
  withMixedRows((finder, reader) => {
    const [near, far] = [100, 2_000];
    // The first search goes through the page cache.
    expect(finder.get(1, 0, "last")).toEqual(valueOf(1));
    expect(finder.get(near, 0, "last")).toEqual(valueOf(near));
    vi.spyOn(reader, "readPart").mockImplementationOnce((_id, _offset, target) => {
      target.fill(0xff, 64);
      throw new Error("EIO");
    });
    expect(() => finder.get(far, 0, "last")).toThrow("EIO");
    expect(finder.get(near, 0, "last")).toEqual(valueOf(near));
    expect(finder.get(far, 0, "last")).toEqual(valueOf(far));
  }));
