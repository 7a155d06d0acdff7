import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { equalBytes } from "../../base/bytes.ts";
import { promised } from "../../base/promised.ts";
import { DiskError } from "../../platform/disk.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { type Entry, EntryType, type HardState } from "../../wire/raft/types.ts";
import { isUnchanged, readWal, readValidSnapshots, tryReadWal } from "./wal-reader.ts";
import { salvageWal } from "./salvage.ts";
import { walExists } from "./segment.ts";
import { type OpenedWal, Wal, type WalOptions } from "./wal.ts";

const metadata = Uint8Array.of(8, 1, 16, 2);
const start = { index: 0, term: 0 };
const confState = { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

interface World {
  readonly scheduler: Scheduler;
  readonly drive: VirtualDrive;
  readonly disk: VirtualDisk;
  readonly lines: string[];
  readonly options: WalOptions;
}

function mount(scheduler: Scheduler, drive: VirtualDrive, segmentSize = 64_000_000): World {
  const lines: string[] = [];
  const clock = new VirtualClock(scheduler);
  const log = createStderrLogger("debug", (line) => lines.push(line));
  return { scheduler, drive, disk: new VirtualDisk(drive, clock), lines, options: { clock, log, segmentSize } };
}

function newWorld(seed = 1, segmentSize?: number): World {
  const world = mount(new Scheduler(), new VirtualDrive({ seed }), segmentSize);
  world.disk.makeDirectory("/m");
  world.disk.syncDirectorySync("/");
  return world;
}

const create = ({ scheduler, disk, options }: World): Promise<Wal> =>
  scheduler.run(Wal.create(disk, "/m/wal", metadata, options));
const open = ({ scheduler, disk, options }: World, from = start): Promise<OpenedWal> =>
  scheduler.run(Wal.open(disk, "/m/wal", from, options));

const entry = (index: number, size = 100, term = 1): Entry => ({
  type: EntryType.Normal,
  term,
  index,
  data: new Uint8Array(size).fill(index & 0xff),
});
const state = (commit: number, term = 1): HardState => ({ term, vote: 1n, commit });
const save = (wal: Wal, hardState: HardState | undefined, entries: Entry[], mustSync = true): Promise<void> =>
  new Promise((resolve, reject) => {
    wal.save(hardState, entries, mustSync, (error) => (error === undefined ? resolve() : reject(error)));
  });

test("a read that skips entries agrees with a complete read, whatever was overwritten", async () => {
  const write = fc.record({ back: fc.nat(5), size: fc.nat(300), isChange: fc.boolean() });
  const skip = fc.record({ through: fc.nat(12), allAboveBytes: fc.nat(10_000) });
  await fc.assert(
    fc.property(fc.array(write, { maxLength: 40, size: "max" }), skip, async (writes, limits) => {
      const world = newWorld(1, 2048);
      const wal = await create(world);
      let index = 0;
      for (const [at, { back, size, isChange }] of writes.entries()) {
        index = Math.max(1, index + 1 - (back > 3 ? back - 3 : 0));
        const type = isChange ? EntryType.ConfChange : EntryType.Normal;
        await world.scheduler.run(save(wal, state(0, at + 1), [{ ...entry(index, size, at + 1), type }]));
      }
      await world.scheduler.run(wal.close());
      const keeps = ({ data }: Entry): boolean => data.length % 3 === 0;
      const checksumOf = ({ data }: Entry): number => data[0] + data.length || 0;
      const whole = readWal(world.disk, "/m/wal", start);
      const { contents, tail } = readWal(world.disk, "/m/wal", start, undefined, { ...limits, keeps, checksumOf });
      const all = whole.contents.entries;
      const count = contents.skipped.sizes.length;
      expect([Math.min(limits.through, all.length), all.length]).toContain(count);
      expect(contents.entries).toEqual(all.slice(count));
      expect(contents.entries.reduce((sum, { data }) => sum + data.length, 0)).toBeLessThanOrEqual(
        limits.allAboveBytes,
      );
      const skipped = all.slice(0, count);
      expect(contents.skipped).toEqual({
        sizes: skipped.map(({ data }) => data.length),
        terms: skipped.map(({ term }) => term),
        checksums: skipped.map(checksumOf),
        kept: skipped.filter((each) => each.type === EntryType.ConfChange || keeps(each)),
      });
      expect([contents.hardState, tail]).toEqual([whole.contents.hardState, whole.tail]);
    }),
  );
});

describe.each([undefined, { through: 6 }, { through: 0, allAboveBytes: 0 }])(
  "an uncommitted tail, with skip %j",
  (skip) => {
    const entries = (first: number, last: number, term: number): Entry[] =>
      Array.from({ length: last - first + 1 }, (_, at) => entry(first + at, 10, term));

    /** Writes entries 1 to 9 of term 1, of which two are committed, then `more`. @returns the terms after the snapshot at index 5. */
    async function termsAfter(
      term: number,
      more: (wal: Wal, snapshot: () => Promise<void>) => Promise<void>,
    ): Promise<number[]> {
      const world = newWorld();
      const wal = await create(world);
      const snapshot = (): Promise<void> => promised((done) => wal.saveSnapshot({ index: 5, term, confState }, done));
      await world.scheduler.run(save(wal, state(2), entries(1, 9, 1)));
      await world.scheduler.run(more(wal, snapshot));
      await world.scheduler.run(wal.close());
      const { contents } = readWal(world.disk, "/m/wal", { index: 5, term }, undefined, skip);
      return [...contents.skipped.terms, ...contents.entries.map((each) => each.term)];
    }

    test("does not return after entries up to the snapshot overwrote it", async () => {
      const terms = await termsAfter(2, async (wal, snapshot) => {
        await save(wal, state(5, 2), entries(3, 5, 2));
        await snapshot();
      });
      expect(terms).toEqual([]);
    });

    test.each([0, 2])(
      "does not return after a received snapshot replaced it, followed by %i entries",
      async (count) => {
        const terms = await termsAfter(2, async (wal, snapshot) => {
          await snapshot();
          await save(wal, state(5, 2), entries(6, 5 + count, 2));
        });
        expect(terms).toEqual(Array.from({ length: count }, () => 2));
      },
    );

    test("remains after a snapshot of the same log", async () => {
      const terms = await termsAfter(1, async (wal, snapshot) => {
        await snapshot();
        await save(wal, state(5), []);
      });
      expect(terms).toEqual([1, 1, 1, 1]);
    });
  },
);

test("salvage starts a new run at a received snapshot that lies within an uncommitted tail", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(
    save(
      wal,
      state(1),
      [1, 2, 3, 4].map((index) => entry(index)),
    ),
  );
  for (const [index, term] of [
    [1, 1],
    [3, 2],
  ]) {
    await world.scheduler.run(promised((done) => wal.saveSnapshot({ index, term, confState }, done)));
  }
  await world.scheduler.run(save(wal, state(4, 2), [entry(4, 10, 2)]));
  await world.scheduler.run(wal.close());
  expect(salvageWal(world.disk, "/m/wal").runs).toMatchObject([
    { first: 0, last: 4 },
    { first: 3, last: 4, terms: [{ index: 3, term: 2 }] },
  ]);
});

test("a new WAL holds only its metadata, and creating a second one fails", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(wal.close());
  const opened = await open(world);
  expect(opened.metadata).toEqual(metadata);
  expect(opened.entries).toEqual([]);
  expect(opened.hardState).toEqual({ term: 0, vote: 0n, commit: 0 });
  await expect(create(world)).rejects.toMatchObject({ code: "EEXIST" });
  expect(world.disk.list("/m")).toEqual(["wal"]);
});

test("create reuses an existing directory, keeps its other files and cleans up after an interrupted start", async () => {
  const world = newWorld();
  for (const path of ["/m/wal/lost+found", "/m/wal.tmp"]) world.disk.makeDirectory(path);
  const leftover = world.disk.open("/m/wal/0.tmp", "create");
  leftover.writeSync(new Uint8Array(1000).fill(1), 0);
  leftover.close();
  const { disk } = world;
  // Simulate a mount point, which cannot be removed.
  disk.remove = (path, options) => {
    if (path === "/m/wal") throw new DiskError("EBUSY", path, `rmdir ${path}: device or resource busy`);
    VirtualDisk.prototype.remove.call(disk, path, options);
  };
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1), [entry(1)]));
  await world.scheduler.run(wal.close());
  expect((await open(world)).entries).toHaveLength(1);
  expect(disk.list("/m")).toEqual(["wal"]);
  expect(disk.list("/m/wal")).toContain("lost+found");
});

test("saved records are read back, and a later entry with the same index replaces that entry and all after it", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1), [entry(1), entry(2), entry(3)]));
  await world.scheduler.run(save(wal, state(2, 2), [entry(2, 7, 2)]));
  await world.scheduler.run(wal.close());
  const { entries, hardState } = await open(world);
  expect(entries).toEqual([entry(1), entry(2, 7, 2)]);
  expect(hardState).toEqual(state(2, 2));
});

test("saves made during an fsync share the next one, and complete in order", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(0), []));
  world.disk.times.syncMs = 10;
  const before = world.drive.operationCount;
  const completed: number[] = [];
  for (let index = 1; index <= 500; index++) {
    wal.save(undefined, [entry(index)], true, () => completed.push(index));
    if (index === 100) await world.scheduler.runFor(5);
  }
  wal.save(state(500), [], false, () => completed.push(501));
  expect(completed).toEqual([]);
  await world.scheduler.runUntil(() => completed.length === 501);
  expect(completed).toEqual(Array.from({ length: 501 }, (_, index) => index + 1));
  // Two batches, each with one write and one fsync.
  expect(world.drive.operationCount - before).toBe(4);
});

test("a save that only advances the commit index does not wait for the disk, and is written with the next save", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(0), [entry(1)]));
  const before = world.drive.operationCount;
  await world.scheduler.run(save(wal, state(1), [], false));
  expect(world.drive.operationCount).toBe(before);
  await world.scheduler.run(save(wal, undefined, [entry(2)]));
  world.drive.crash();
  const { hardState, entries } = await open(mount(world.scheduler, world.drive));
  expect(hardState).toEqual(state(1));
  expect(entries).toHaveLength(2);
});

test.each<[string, HardState | undefined, Entry[], boolean]>([
  ["entries are fsynced", undefined, [entry(2)], false],
  ["the entries of a save are consecutive", undefined, [entry(2), entry(2)], true],
  ["entry terms never decrease", undefined, [entry(2, 1, 2), entry(3, 1, 1)], true],
  ["the term never decreases", state(1, 1), [], true],
  ["a member votes once per term", { ...state(1, 2), vote: 2n }, [], true],
  ["a new term or vote is fsynced", state(1, 3), [], false],
  ["the commit index never decreases", state(0, 2), [], true],
  ["the commit index is within the log", state(2, 2), [], true],
])("save asserts that %s", async (invariant, hardState, entries, mustSync) => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1, 2), [entry(1)]));
  await expect(save(wal, hardState, entries, mustSync)).rejects.toThrow(invariant);
});

test("a reader that has a segment open reads all of it after the purge", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  for (let index = 1; index <= 30; index++) await world.scheduler.run(save(wal, state(index), [entry(index, 500)]));
  const names = world.disk.list("/m/wal").slice(0, -1);
  const files = names.map((name) => world.disk.open(`/m/wal/${name}`, "read"));
  const contents = (): Uint8Array[] =>
    files.map((file) => {
      const bytes = new Uint8Array(file.size());
      return bytes.subarray(0, file.readSync(bytes, 0));
    });
  const before = contents();
  wal.releaseTo(30);
  expect((await world.scheduler.run(wal.purge(1))).purged).toEqual(names);
  await world.scheduler.runFor(60_000);
  expect(contents()).toEqual(before);
});

test("opening removes the spare segments that early 0.2.0 builds left", async () => {
  const world = newWorld();
  await world.scheduler.run((await create(world)).close());
  const names = world.disk.list("/m/wal");
  world.disk.open("/m/wal/spare-3.tmp", "createNew").close();
  await open(world);
  expect(world.disk.list("/m/wal")).toEqual(names);
});

test("a full segment is truncated to its records, and the next begins with the checksum, metadata and HardState", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  for (let index = 1; index <= 30; index++) await world.scheduler.run(save(wal, state(index), [entry(index, 500)]));
  await world.scheduler.run(wal.close());
  const names = world.disk.list("/m/wal").filter((name) => name.endsWith(".wal"));
  expect(names.length).toBeGreaterThan(3);
  expect(names[1]).toMatch(/^0{15}1-0{15}9\.wal$/);
  for (const name of names.slice(0, -1)) expect(world.disk.stat(`/m/wal/${name}`).size).toBeLessThan(5000);
  expect(world.disk.list("/m/wal")).not.toContain("0.tmp");
  const { entries, hardState } = await open(world);
  expect(entries).toEqual(Array.from({ length: 30 }, (_, index) => entry(index + 1, 500)));
  expect(hardState).toEqual(state(30));
  expect(world.lines.join("")).toContain("created a new WAL segment");
});

test("a burst of saves may fill several segments before the first is written", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  const saves: Promise<void>[] = [];
  for (let index = 1; index <= 40; index++) saves.push(save(wal, undefined, [entry(index, 900)]));
  await world.scheduler.run(Promise.all(saves));
  await world.scheduler.run(wal.close());
  expect((await open(world)).entries).toEqual(Array.from({ length: 40 }, (_, index) => entry(index + 1, 900)));
});

test("open reuses an earlier read of the WAL, unless records were appended since", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1), [entry(1)]));
  const before = tryReadWal(world.disk, "/m/wal", start)!;
  expect(isUnchanged(world.disk, "/m/wal", before)).toBe(true);
  await world.scheduler.run(wal.close());
  const opened = await world.scheduler.run(Wal.open(world.disk, "/m/wal", start, world.options, before));
  expect(opened.entries).toBe(before.contents.entries);
  // Writing resumes where the earlier read ended.
  await world.scheduler.run(save(opened.wal, state(2), [entry(2)]));
  await world.scheduler.run(opened.wal.close());
  expect(isUnchanged(world.disk, "/m/wal", before)).toBe(false);
  const reopened = await world.scheduler.run(Wal.open(world.disk, "/m/wal", start, world.options, before));
  expect(reopened.entries).toEqual([entry(1), entry(2)]);
  await world.scheduler.run(reopened.wal.close());
});

test("tryReadWal returns undefined if the snapshot is missing or uncommitted, or the WAL is corrupt", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1), [entry(1), entry(2)]));
  await world.scheduler.run(
    new Promise<void>((resolve) => {
      wal.saveSnapshot({ index: 2, term: 1, confState }, () => resolve());
    }),
  );
  expect(tryReadWal(world.disk, "/m/wal", { index: 2, term: 1 })).toBeUndefined();
  await world.scheduler.run(save(wal, state(2), []));
  expect(tryReadWal(world.disk, "/m/wal", { index: 2, term: 1 })?.contents.entries).toEqual([]);
  expect(tryReadWal(world.disk, "/m/wal", { index: 1, term: 1 })).toBeUndefined();
  expect(tryReadWal(world.disk, "/m/wal", { index: 2, term: 2 })).toBeUndefined();
  await world.scheduler.run(wal.close());
  const [name] = world.disk.list("/m/wal");
  const file = world.disk.open(`/m/wal/${name}`, "write");
  file.writeSync(Uint8Array.of(0xff), 200);
  file.close();
  expect(tryReadWal(world.disk, "/m/wal", start)).toBeUndefined();
});

test("reading begins at a snapshot, and only the segments before it can be purged", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  for (let index = 1; index <= 40; index++) await world.scheduler.run(save(wal, state(index), [entry(index, 500)]));
  await world.scheduler.run(
    new Promise<void>((resolve) => {
      wal.saveSnapshot({ index: 20, term: 1, confState }, () => resolve());
    }),
  );
  const segments = (): string[] => world.disk.list("/m/wal").filter((name) => name.endsWith(".wal"));
  const count = segments().length;
  expect((await world.scheduler.run(wal.purge(1))).purged).toEqual([]);
  wal.releaseTo(20);
  const { purged } = await world.scheduler.run(wal.purge(1));
  expect(purged.length).toBeGreaterThan(0);
  expect(segments()).toHaveLength(count - purged.length);
  wal.releaseTo(20);
  expect((await world.scheduler.run(wal.purge(1))).purged).toEqual([]);
  await world.scheduler.run(wal.close());
  expect(readValidSnapshots(world.disk, "/m/wal")).toEqual([{ index: 20, term: 1, confState }]);
  const opened = await open(world, { index: 20, term: 1 });
  expect(opened.entries[0].index).toBe(21);
  expect(opened.entries).toHaveLength(20);
  await world.scheduler.run(opened.wal.close());
  await expect(open(world)).rejects.toThrow("file not found which matches the snapshot index '0'");
  await expect(open(world, { index: 20, term: 9 })).rejects.toThrow("snapshot mismatch");
  await expect(open(world, { index: 25, term: 1 })).rejects.toThrow("snapshot not found");
});

test("a segment that cannot be deleted is logged, and the segments after it are kept too", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  for (let index = 1; index <= 40; index++) await world.scheduler.run(save(wal, state(index), [entry(index, 500)]));
  wal.releaseTo(40);
  const [, second] = world.disk.list("/m/wal").filter((name) => name.endsWith(".wal"));
  world.drive.fault = (operation, path) => {
    const isChanged = operation === "remove" || operation === "rename";
    if (isChanged && path.endsWith(second)) throw new DiskError("EPERM", path, "not permitted");
  };
  expect((await world.scheduler.run(wal.purge(1))).purged).toHaveLength(1);
  expect((await world.scheduler.run(wal.purge(1))).purged).toEqual([]);
  expect(world.lines.join()).toMatch(new RegExp(`failed to remove a file.*${second}`));
  world.drive.fault = undefined;
  expect((await world.scheduler.run(wal.purge(1))).purged.length).toBeGreaterThan(1);
  await world.scheduler.run(wal.close());
});

test("a gap in the segment sequence is rejected", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  for (let index = 1; index <= 30; index++) await world.scheduler.run(save(wal, state(index), [entry(index, 500)]));
  await world.scheduler.run(wal.close());
  world.disk.remove(`/m/wal/${world.disk.list("/m/wal")[1]}`);
  await expect(open(world)).rejects.toThrow("do not increase continuously");
});

test("a failed fsync fails all pending and later saves", async () => {
  const world = newWorld();
  const wal = await create(world);
  world.drive.fault = (operation) => {
    if (operation === "sync") throw Object.assign(new Error("EIO"), { code: "EIO" });
  };
  const first = save(wal, undefined, [entry(1)]);
  const second = save(wal, undefined, [entry(2)]);
  const results = await world.scheduler.run(Promise.allSettled([first, second]));
  expect(results.map((result) => result.status)).toEqual(["rejected", "rejected"]);
  world.drive.fault = undefined;
  await expect(world.scheduler.run(save(wal, undefined, [entry(3)]))).rejects.toThrow("EIO");
  await world.scheduler.run(wal.close());
});

test("a full disk fails the save, and earlier acknowledged entries are read back", async () => {
  const world = newWorld();
  const wal = await create(world);
  await world.scheduler.run(save(wal, state(1), [entry(1)]));
  world.drive.capacity = 1 << 20;
  await expect(world.scheduler.run(save(wal, undefined, [entry(2, 2 << 20)]))).rejects.toMatchObject({
    code: "ENOSPC",
  });
  await world.scheduler.run(wal.close());
  expect((await open(world)).entries).toEqual([entry(1)]);
});

test("a slow fsync logs the same warning as etcd", async () => {
  const world = newWorld();
  const wal = await create(world);
  world.disk.times.syncMs = 1500;
  await world.scheduler.run(save(wal, undefined, [entry(1)]));
  const warning = world.lines
    .map((line) => JSON.parse(line) as Record<string, unknown>)
    .find((line) => line["level"] === "warn");
  expect(warning).toMatchObject({ msg: "slow fdatasync", took: "1.5s", "expected-duration": "1s" });
});

test("an open WAL cannot be opened a second time, and a closed WAL rejects saves", async () => {
  const world = newWorld();
  const wal = await create(world);
  await expect(open(world)).rejects.toMatchObject({ code: "EWOULDBLOCK" });
  await world.scheduler.run(wal.close());
  await world.scheduler.run(wal.close());
  await expect(world.scheduler.run(save(wal, undefined, [entry(1)]))).rejects.toMatchObject({ code: "EBADF" });
});

test("entries of any size round-trip", async () => {
  const sizes = fc.array(fc.oneof(fc.nat(200), fc.nat(5000), fc.constant(300_000)), { minLength: 1, maxLength: 30 });
  await fc.assert(
    fc.property(sizes, fc.nat(4), async (sizesOfEntries, perSave) => {
      const world = newWorld(1, 20_000);
      const wal = await create(world);
      const entries = sizesOfEntries.map((size, position) => entry(position + 1, size, 1 + (position >> 3)));
      for (let position = 0; position < entries.length; position += perSave + 1) {
        void save(wal, state(position), entries.slice(position, position + perSave + 1));
      }
      await world.scheduler.run(wal.close());
      const read = readWal(world.disk, "/m/wal", start).contents.entries;
      expect(read.map(({ index, term }) => ({ index, term }))).toEqual(
        entries.map(({ index, term }) => ({ index, term })),
      );
      expect(read.every(({ data }, position) => equalBytes(data, entries[position].data))).toBe(true);
    }),
    { numRuns: fullOr(25, 6) },
  );
});

/** Saves entries until the power fails, and records the acknowledged index in `acknowledged`. */
async function runWorkload(world: World, seed: number, acknowledged: { index: number; commit: number }): Promise<void> {
  const random = new SeededRandom(seed);
  const wal = await Wal.create(world.disk, "/m/wal", metadata, world.options);
  await save(wal, state(0), []);
  let index = 0;
  let commit = 0;
  for (let round = 0; round < 12; round++) {
    const batches: Promise<void>[] = [];
    for (let batch = random.below(3); batch >= 0; batch--) {
      const entries = Array.from({ length: random.below(4) }, () => entry(++index, random.below(1500)));
      commit = Math.max(commit, index - random.below(4));
      const last = index;
      const saved = save(wal, state(commit), entries, entries.length > 0);
      batches.push(saved.then(() => void (acknowledged.index = Math.max(acknowledged.index, last))));
    }
    await Promise.all(batches);
  }
  await wal.close();
}

describe("the power fails at every operation of a workload", () => {
  test.each(fullOr([1, 2, 3, 4, 5, 6], [1]))(
    "seed %i: no acknowledged entry is lost, and the WAL accepts further saves",
    async (seed) => {
      for (let operation = 1; ; operation++) {
        const world = newWorld(seed * 1000 + operation, 6000);
        let hasCrashed = false;
        world.drive.crashAt(world.drive.operationCount + operation, () => (hasCrashed = true));
        const acknowledged = { index: 0, commit: 0 };
        let isDone = false;
        runWorkload(world, seed, acknowledged).then(
          () => (isDone = true),
          () => undefined, // the process died in a synchronous call
        );
        await world.scheduler.runUntil(() => isDone || hasCrashed);
        if (isDone) {
          expect(operation).toBeGreaterThan(40);
          return;
        }
        const after = mount(world.scheduler, world.drive, 6000);
        if (!walExists(after.disk, "/m/wal")) {
          expect(acknowledged.index).toBe(0);
          continue;
        }
        const opened = await open(after);
        expect(opened.entries.length).toBeGreaterThanOrEqual(acknowledged.index);
        opened.entries.forEach((found, position) => {
          expect(found.index).toBe(position + 1);
          expect(found.data.every((byte) => byte === (found.index & 0xff))).toBe(true);
        });
        const next = entry(opened.entries.length + 1, 3000, 2);
        await world.scheduler.run(save(opened.wal, state(opened.hardState.commit, 2), [next]));
        after.drive.crash();
        const reopened = await open(mount(world.scheduler, world.drive, 6000));
        expect(reopened.entries).toEqual([...opened.entries, next]);
      }
    },
  );
});

test("a cut creates nothing in a directory that has replaced the WAL's", async () => {
  const world = newWorld(1, 4096);
  const wal = await create(world);
  world.disk.rename("/m/wal", "/m/old");
  await world.scheduler.run((await create(world)).close());
  const names = world.disk.list("/m/wal");
  await world.scheduler.run(save(wal, state(1), [entry(1, 5000)]));
  await expect(world.scheduler.run(save(wal, state(2), [entry(2)]))).rejects.toThrow("moved, deleted or replaced");
  expect(world.disk.list("/m/wal")).toEqual(names);
});

test("a cut succeeds if inode numbers are unstable", async () => {
  const world = newWorld(1, 4096);
  const openFile = world.disk.open.bind(world.disk);
  world.disk.open = (...args) => Object.assign(openFile(...args), { linkStatus: () => Promise.resolve("none") });
  const wal = await create(world);
  for (const index of [1, 2, 3]) await world.scheduler.run(save(wal, state(index), [entry(index, 5000)]));
  await world.scheduler.run(wal.close());
  expect((await open(world)).entries).toHaveLength(3);
});
