import { rmSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { promised } from "../../base/promised.ts";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { createConfState, EntryType } from "../../wire/raft/types.ts";
import { CommittedReader, type LogPosition } from "./committed-reader.ts";
import { Wal } from "./wal.ts";

const { disk, clock, log } = testPlatform();
let folder: string;
let wal: Wal;
let reader: CommittedReader;

beforeEach(async () => {
  folder = temporaryFolder();
  wal = await Wal.create(disk, join(folder, "wal"), new Uint8Array(1), { clock, log, segmentSize: 1 << 20 });
  reader = new CommittedReader(disk, join(folder, "wal"));
});
afterEach(async () => {
  await wal.close();
  removeFolder(folder);
});

function save(term: number, indexes: readonly number[], commit: number, size = 10): Promise<void> {
  const entries = indexes.map((index) => ({ type: EntryType.Normal, term, index, data: new Uint8Array(size) }));
  return promised((done) => wal.save({ term, vote: 1n, commit }, entries, true, done));
}

async function read(from: number, bytesMax = Infinity): Promise<string[] | undefined> {
  return (await reader.read(from, bytesMax))?.map(({ term, index }) => `${index}@${term}`);
}

test("an entry is returned only once it is committed, and never in an overwritten version", async () => {
  await save(1, [1, 2, 3], 1);
  expect(await read(1)).toEqual(["1@1"]);
  expect(await read(2)).toEqual([]);
  await save(2, [2], 1);
  await save(2, [3], 3);
  expect(await read(2)).toEqual(["2@2", "3@2"]);
});

test("a received snapshot does not commit the entries that it replaces", async () => {
  await save(1, [1, 2, 3], 1);
  await promised((done) => wal.saveSnapshot({ index: 3, term: 2, confState: createConfState() }, done));
  await save(2, [4], 4);
  expect(await read(1)).toEqual(["1@1"]);
  expect(await read(2)).toBeUndefined();
  expect(await read(4)).toEqual(["4@2"]);
});

test.each([1, 2, 3])("reads in any order return the final log, seed %d", async (seed) => {
  const random = new SeededRandom(seed);
  const terms = [0];
  for (let term = 1, commit = 0; terms.length < 300; term++) {
    // A new leader may overwrite the uncommitted tail.
    terms.length = commit + 1 + random.below(terms.length - commit);
    const indexes = Array.from({ length: 1 + random.below(20) }, () => terms.push(term) - 1);
    commit = terms.length < 300 ? commit + random.below(terms.length - commit) : terms.length - 1;
    await save(term, indexes, commit, random.below(20_000));
  }
  reader = new CommittedReader(disk, join(folder, "wal"), 30_000);
  for (let round = 0, from = 1; round < 200; round++) {
    from = Math.min(terms.length - 1, Math.max(1, from - 25 + random.below(55)));
    const entries = await read(from, random.below(100_000));
    expect(entries?.length).toBeGreaterThan(0);
    expect(entries).toEqual(entries?.map((_, at) => `${from + at}@${terms[from + at]}`));
  }
});

test("a read at a slightly lower index does not scan its segment again", async () => {
  for (let index = 1; index <= 90; index++) await save(1, [index], index, 10_000);
  reader = new CommittedReader(disk, join(folder, "wal"), 30_000);
  await read(90);
  // Only a scan from the start would meet these bytes.
  const [segment] = readdirSync(join(folder, "wal")).filter((name) => name.endsWith(".wal"));
  writeFileSync(join(folder, "wal", segment), Buffer.alloc(1000, 1), { flag: "r+" });
  expect(await read(80)).toHaveLength(11);
  expect(await read(1)).toBeUndefined();
});

test("reads are bounded, cross segments, and report a purged entry", async () => {
  for (let index = 1; index <= 8; index++) await save(1, [index], index, 400_000);
  for (let index = 1; index <= 8; index++) expect(await read(index, 1)).toEqual([`${index}@1`]);
  expect(await read(2)).toHaveLength(7);
  rmSync(
    join(
      folder,
      "wal",
      readdirSync(join(folder, "wal")).find((name) => name.endsWith(".wal"))!,
    ),
  );
  expect(await read(1)).toBeUndefined();
});

async function follow(from: number, committed?: LogPosition): Promise<string[] | undefined> {
  return (await reader.follow(from, Infinity, committed))?.map(({ term, index }) => `${index}@${term}`);
}

test("a commit that another process reports applies only to an entry of its term", async () => {
  await save(1, [1, 2, 3], 1);
  expect(await follow(2, { index: 3, term: 2 })).toEqual([]);
  await save(2, [3], 1);
  expect(await follow(2, { index: 3, term: 2 })).toEqual(["2@1", "3@2"]);
});

test("following tells an entry that is not written yet from one that a snapshot replaced", async () => {
  await save(1, [1], 1);
  expect([await follow(2), await reader.reaches(1), await reader.reaches(2)]).toEqual([[], true, false]);
  await promised((done) => wal.saveSnapshot({ index: 5, term: 2, confState: createConfState() }, done));
  expect([await follow(2), await follow(6), await reader.reaches(5)]).toEqual([undefined, [], true]);
});

test("a record is not found in another WAL with the same layout", async () => {
  await save(1, [1], 1);
  await follow(1);
  const record = reader.lastRecord!;
  await save(1, [2], 2);
  expect(await reader.hasRecord(record)).toBe(true);
  await wal.close();
  removeFolder(join(folder, "wal"));
  expect(await reader.hasRecord(record)).toBe(false);
  wal = await Wal.create(disk, join(folder, "wal"), Uint8Array.of(1), { clock, log, segmentSize: 1 << 20 });
  await save(1, [1], 1);
  expect(await reader.hasRecord(record)).toBe(false);
});
