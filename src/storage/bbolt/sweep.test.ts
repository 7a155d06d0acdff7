import { expect, test } from "vitest";
import { RecordedDisk } from "../../../test/support/recorded-disk.ts";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { checkDatabase } from "./check.ts";
import { BoltDb } from "./db.ts";
import { LeafSweeper } from "./sweep.ts";

const name = Buffer.from("rows");
const keyOf = (number: number): Uint8Array => Buffer.from(`k${String(number).padStart(6, "0")}`);

async function filledDatabase(
  count: number,
  sizeOf: (number: number) => number,
  disk: RecordedDisk = new RecordedDisk(),
): Promise<BoltDb> {
  const db = BoltDb.open(disk, "db", { pageSize: 1024, pageCacheBytes: 50_000 });
  const tx = db.begin(true);
  const bucket = tx.root.createBucket(name);
  for (let number = 0; number < count; number++) bucket.put(keyOf(number), new Uint8Array(sizeOf(number)));
  await tx.commit();
  return db;
}

/** @returns the number of leaves visited. */
async function sweep(db: BoltDb, numbers: readonly number[]): Promise<number> {
  const tx = db.begin(true);
  const bucket = tx.root.createBucket(name);
  const keys = { length: numbers.length, keyAt: (index: number) => keyOf(numbers[index]) };
  let leaves = 0;
  const sweeper = new LeafSweeper(tx, bucket, keys);
  for (let index = 0; index < keys.length; leaves++) index = sweeper.sweep(index);
  await tx.commit();
  return leaves;
}

function numbersIn(db: BoltDb): number[] {
  const tx = db.begin(false);
  const numbers: number[] = [];
  const cursor = tx.bucket(name)!.cursor();
  for (let more = cursor.first(); more; more = cursor.next())
    numbers.push(Number(Buffer.from(cursor.key).subarray(1).toString()));
  tx.rollback();
  return numbers;
}

test.each([1, 2, 3, 4, 5, 6, 7, 8])("seed %i: swept keys are deleted, and all other keys remain", async (seed) => {
  const random = new SeededRandom(seed);
  const db = await filledDatabase(2_000, () =>
    random.below(20) === 0 ? 5_000 * (1 + random.below(9)) : random.below(200),
  );
  let left = numbersIn(db);
  expect(left).toHaveLength(2_000);
  for (let round = 0; round < 6 && left.length > 0; round++) {
    const share = [2, 10, 100][random.below(3)];
    const from = random.below(1_500);
    // Some of these keys are already deleted, and some never existed.
    const swept = Array.from({ length: 2_100 }, (_, number) => number).filter(
      (number) => number >= from && random.below(share) > 0,
    );
    await sweep(db, swept);
    left = left.filter((number) => !swept.includes(number));
    expect(numbersIn(db)).toEqual(left);
    expect(checkDatabase(db)).toEqual([]);
  }
  db.close();
});

test("each leaf is visited once", async () => {
  const db = await filledDatabase(1_000, () => 80);
  const all = Array.from({ length: 1_000 }, (_, number) => number);
  expect(await sweep(db, all)).toBeLessThan(250);
  expect(numbersIn(db)).toEqual([]);
  db.close();
});

test("deleting large rows does not read them, and deleting their neighbours does not rewrite them", async () => {
  const disk = new RecordedDisk();
  const isLarge = (number: number): boolean => number % 5 === 0;
  const db = await filledDatabase(200, (number) => (isLarge(number) ? 40_000 : 100), disk);
  const file = disk.file("db");
  const numbers = Array.from({ length: 190 }, (_, number) => number);
  let read = 0;
  const readSync = file.readSync.bind(file);
  file.readSync = (target, position) => {
    read += target.length;
    return readSync(target, position);
  };
  const written = (): number =>
    file.changes.reduce((sum, change) => sum + (change.kind === "write" ? change.bytes.length : 0), 0);
  const before = written();
  // Some neighbours stay: their leaves shrink, and may merge.
  await sweep(
    db,
    numbers.filter((number) => !isLarge(number) && number % 7 !== 0),
  );
  await sweep(db, numbers.filter(isLarge));
  expect(read + written() - before).toBeLessThan(200_000);
  expect(numbersIn(db)).toEqual([
    ...numbers.filter((number) => !isLarge(number) && number % 7 === 0),
    ...Array.from({ length: 10 }, (_, index) => 190 + index),
  ]);
  expect(checkDatabase(db)).toEqual([]);
  db.close();
});

test("sweeping a key that is a bucket throws", async () => {
  const db = await filledDatabase(10, () => 10);
  const tx = db.begin(true);
  const bucket = tx.root.createBucket(name);
  bucket.createBucket(keyOf(50));
  const keys = { length: 1, keyAt: () => keyOf(50) };
  expect(() => new LeafSweeper(tx, bucket, keys).sweep(0)).toThrow("incompatible value");
  tx.rollback();
  db.close();
});
