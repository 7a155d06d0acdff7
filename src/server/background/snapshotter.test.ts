import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { testPlatform } from "../../../test/support/member.ts";
import type { Timer } from "../../platform/clock.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { MemoryStorage } from "../../raft/memory-storage.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { memberConfig } from "../contract/config.ts";
import { memoryBudget } from "../contract/memory-budget.ts";
import { Snapshotter, type SnapshotterParts } from "./snapshotter.ts";

const directories: string[] = [];

afterEach(() => {
  for (const directory of directories.splice(0)) removeDirectory(directory);
});

/** Creates a snapshotter whose log entries share one buffer, so that a log of gigabytes takes no memory. */
function createSnapshotter(dataBytes: number) {
  const directory = temporaryDirectory();
  directories.push(directory);
  const config = memberConfig({ dataDir: directory, memory: memoryBudget(undefined) });
  const dirs = { snapDir: join(directory, "snap"), walDir: join(directory, "wal") };
  mkdirSync(dirs.snapDir, { recursive: true });
  const lines: string[] = [];
  const { disk, clock, log } = testPlatform(lines);
  const ticks: (() => void)[] = [];
  const setTicker = (tick: () => void): Timer => {
    ticks.push(tick);
    return { cancel: () => undefined };
  };
  const storage = new MemoryStorage();
  const data = new Uint8Array(dataBytes);
  const applied = { index: 0, confState: storage.snapshot().metadata.confState };
  const snapshotter = new Snapshotter({
    config,
    dirs,
    disk,
    clock: { monotonic: () => clock.monotonic(), setTicker },
    log,
    storage,
    savedSnapshot: { index: 0, term: 0 },
    skippedBytes: 0,
    applied,
    ahead: {
      get durableIndex() {
        return applied.index;
      },
    },
    backend: { commit: () => Promise.resolve() },
    wal: {
      saveSnapshot: (_: unknown, done: () => void) => done(),
      releaseTo: () => undefined,
      purge: () => ({ purged: [], isComplete: true }),
    },
    dataDir: { check: () => "inPlace" },
    membership: { toV2Store: () => emptyBytes },
    consistentIndex: { index: 0 },
    catchUp: { heldIndex: Infinity, beforeCompaction: (index: number) => index, afterPurge: () => undefined },
    failpoints: {},
    fatal: (error: Error) => {
      throw error;
    },
  } as unknown as SnapshotterParts);
  const apply = (count: number): void => {
    for (let entry = 0; entry < count; entry++) {
      const index = storage.lastIndex() + 1;
      storage.append([{ type: EntryType.Normal, term: 1, index, data }]);
      applied.index = index;
      snapshotter.afterApply();
    }
  };
  const snapshots = (): number => readdirSync(dirs.snapDir).filter((name) => name.endsWith(".snap")).length;
  return { snapshotter, storage, apply, snapshots, snapDir: dirs.snapDir, purge: ticks[0], lines };
}

test("large entries trigger log compaction and a disk snapshot by size, long before the entry count does", async () => {
  const { snapshotter, storage, apply, snapshots } = createSnapshotter(1 << 20);
  apply(200);
  const held = storage.lastIndex() - storage.firstIndex() + 1;
  const budget = memoryBudget(undefined).raftLogBytes >> 20;
  expect(held).toBeGreaterThanOrEqual(budget);
  expect(held).toBeLessThanOrEqual(budget * 1.25 + 1);
  expect(snapshots()).toBe(0);
  apply(100);
  await snapshotter.settled();
  expect(snapshots()).toBe(1);
  snapshotter.stop();
});

test("a snapshot forced during another save is saved afterwards, even without a further entry", async () => {
  const { snapshotter, apply, snapshots } = createSnapshotter(1);
  for (let round = 0; round < 2; round++) {
    snapshotter.force();
    apply(1);
  }
  await eventually("both snapshots are saved", () => snapshots() === 2);
  await snapshotter.settled();
  expect(snapshotter.isDue).toBe(false);
  snapshotter.stop();
});

test("a forced snapshot is saved at an index at which the log was already compacted", async () => {
  const { snapshotter, storage, apply, snapshots } = createSnapshotter(1);
  snapshotter.force();
  apply(1);
  snapshotter.force();
  apply(1_000);
  expect(storage.snapshot().metadata.index).toBe(1_001);
  await snapshotter.settled();
  await snapshotter.settled();
  expect(snapshots()).toBe(2);
  snapshotter.stop();
});

test("the databases of snapshots that are not yet installed are not purged", async () => {
  const { snapshotter, apply, snapDir, purge } = createSnapshotter(1);
  const names = [1, 2, 3, 4, 5, 6, 7, 8].map((index) => `${index.toString(16).padStart(16, "0")}.snap.db`);
  for (const name of names) writeFileSync(join(snapDir, name), "");
  apply(1);
  await eventually("a purge has ended and the next has begun", () => {
    purge();
    return !readdirSync(snapDir).includes(names[0]);
  });
  expect(readdirSync(snapDir)).toEqual(names.slice(1));
  snapshotter.stop();
});

test("small entries are retained by count", async () => {
  const { snapshotter, storage, apply, snapshots } = createSnapshotter(100);
  apply(9_999);
  expect(storage.firstIndex()).toBe(9_000 - 5_000 + 1);
  expect(snapshots()).toBe(0);
  snapshotter.stop();
});

test("the last applied entry is retained even if it exceeds the byte limit", async () => {
  const { snapshotter, storage, apply } = createSnapshotter(200 << 20);
  apply(3);
  expect(storage.firstIndex()).toBe(storage.lastIndex());
  await snapshotter.settled();
  snapshotter.stop();
});

test("a file that cannot be removed is logged and is not fatal", async () => {
  const { snapshotter, apply, snapshots, snapDir, purge, lines } = createSnapshotter(1);
  // unlink fails on a directory, even for root.
  const names = [1, 2, 3, 4, 5, 6].map((index) => `${index.toString(16).padStart(16, "0")}.snap.db`);
  for (const name of names) mkdirSync(join(snapDir, name));
  apply(10);
  snapshotter.force();
  apply(1);
  await snapshotter.settled();
  expect(snapshots()).toBe(1);
  const failures = lines.filter((line) => line.includes("failed to remove a file")).length;
  expect(failures).toBe(names.length);
  purge();
  await eventually("the failure is logged again", () => {
    expect(lines.filter((line) => line.includes("failed to remove a file")).length).toBeGreaterThan(failures);
  });
  snapshotter.stop();
});
