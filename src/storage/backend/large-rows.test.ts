/** An operation on a small row must not read or write the large rows beside it. */
import { expect, onTestFinished, test, vi } from "vitest";
import { RecordedDisk } from "../../../test/support/recorded-disk.ts";
import { runToCompletion } from "../../base/steps.ts";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { checkDatabase } from "../bbolt/check.ts";
import { BoltDb } from "../bbolt/db.ts";
import { Node } from "../bbolt/node.ts";
import { buckets } from "./bucket.ts";
import { mergeBuffer } from "./merge.ts";
import { encodeRowKey } from "./row-key.ts";
import { TreeReader } from "./tree-reader.ts";
import { WriteBuffer } from "./write-buffer.ts";

const largeBytes = 200_000;
const valueOf = (main: number, size: number): Buffer => Buffer.alloc(size, `${main},`);
const alternating = Array.from({ length: 24 }, (_, main) => (main % 2 === 0 ? 10 : largeBytes));

/** Writes leaves of four rows whatever their sizes, as upstream may. A row's revision is its index. */
async function withMixedLeaves(sizes: readonly number[], disk = new RecordedDisk()): Promise<BoltDb> {
  const db = BoltDb.open(disk, "db", { pageCacheBytes: 0 });
  onTestFinished(() => db.close());
  const tx = db.begin(true);
  const bucket = tx.root.createBucket(buckets.key.bytes);
  for (const [main, size] of sizes.entries()) bucket.put(encodeRowKey(main, 0, false), valueOf(main, size));
  const split = vi.spyOn(Node.prototype, "splitPoints").mockImplementation(function (this: Node) {
    return Array.from({ length: Math.ceil(this.count / 4) }, (_, at) => Math.min(4 * at + 4, this.count));
  });
  await tx.commit().finally(() => split.mockRestore());
  return db;
}

async function commit(db: BoltDb, ...fills: ((buffer: WriteBuffer) => void)[]): Promise<void> {
  const tx = db.begin(true);
  for (const fill of fills) {
    const buffer = new WriteBuffer();
    fill(buffer);
    runToCompletion(mergeBuffer(tx, buffer));
  }
  await tx.commit();
}

test("large values are not read to delete them, or to find their neighbour", async () => {
  const disk = new RecordedDisk();
  const db = await withMixedLeaves(alternating, disk);
  const reads = vi.spyOn(disk.file("db"), "readSync");
  expect(new TreeReader(db.peek()).getRow(6, 0, false, "kept")).toHaveLength(10);
  await commit(db, (buffer) => {
    for (let main = 1; main < alternating.length; main += 2) buffer.deleteRow(main, 0, false);
  });
  expect(reads.mock.calls.reduce((sum, [target]) => sum + target.length, 0)).toBeLessThan(largeBytes);
});

test("an append does not rewrite earlier large rows", async () => {
  const disk = new RecordedDisk();
  const db = await withMixedLeaves(alternating, disk);
  for (const [at, size] of alternating.entries()) {
    const { changes } = disk.file("db");
    const before = changes.length;
    await commit(db, (buffer) => buffer.appendRow(100 + at, 0, false, valueOf(at, size)));
    const written = changes
      .slice(before)
      .reduce((sum, change) => sum + (change.kind === "write" ? change.bytes.length : 0), 0);
    expect(written).toBeLessThan(size + largeBytes / 2);
  }
});

test.each(Array.from({ length: 8 }, (_, seed) => seed))(
  "seed %i: deletes and appends leave the other rows of mixed leaves intact",
  async (seed) => {
    const random = new SeededRandom(seed);
    const randomSize = (): number => random.below([50, 9_000, 90_000][random.below(3)]);
    const sizes = Array.from({ length: 1 + random.below(80) }, randomSize);
    const db = await withMixedLeaves(sizes);
    const live = new Set(sizes.keys());
    const change = (buffer: WriteBuffer): void => {
      const percent = [0, 10, 30, 90][random.below(4)];
      for (let main = random.below(sizes.length); main < sizes.length; main++) {
        if (random.below(100) >= percent) continue;
        buffer.deleteRow(main, 0, false);
        live.delete(main);
      }
      for (let count = random.below(8); count > 0; count--) {
        const main = sizes.push(randomSize()) - 1;
        buffer.appendRow(main, 0, false, valueOf(main, sizes[main]));
        live.add(main);
      }
    };
    for (let round = 0; round < 8; round++) {
      await commit(db, ...Array.from({ length: 1 + random.below(3) }, () => change));
      expect(checkDatabase(db)).toEqual([]);
      const reader = new TreeReader(db.peek());
      const intact = sizes.map((size, main) => {
        const row = reader.getRow(main, 0, false, "transient");
        return row && valueOf(main, size).equals(row);
      });
      expect(intact).toEqual(sizes.map((_, main) => live.has(main) || undefined));
    }
  },
);
