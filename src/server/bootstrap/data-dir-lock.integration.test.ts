import {
  chmodSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { eventually } from "../../../test/support/eventually.ts";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { testPlatform } from "../../../test/support/member.ts";
import { runSync } from "../../../test/support/process.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { memberConfig } from "../contract/config.ts";
import { startMember } from "../start-member.ts";
import { DataDirLock, DataDirLockedError } from "./data-dir-lock.ts";

const lines: string[] = [];
const platform = testPlatform(lines);
const { disk, log } = platform;
let dataDir: string;
let path: string;
let lock: DataDirLock;

beforeEach(async () => {
  dataDir = temporaryDirectory();
  path = join(dataDir, "member", "snap", "db");
  mkdirSync(join(dataDir, "member", "snap"), { recursive: true });
  lock = await DataDirLock.acquire(platform, { dataDir });
  await lock.lockDatabase();
  lines.length = 0;
});
afterEach(() => {
  lock.release();
  removeDirectory(dataDir);
});

async function openBackend(): Promise<Backend> {
  const backend = await Backend.open(disk, platform.clock, log, path, { lock, noSync: true });
  onTestFinished(() => backend.close());
  return backend;
}

async function isFlocked(name: string): Promise<boolean> {
  const file = disk.open(name, "read");
  return !(await file.tryLock().finally(() => file.close()));
}

test("a second process waits, logs why, and starts when the lock is released", async () => {
  const clock = new ManualClock();
  const second = DataDirLock.acquire({ disk, clock, log }, { dataDir });
  const advanceUntil = (isDone: () => boolean): Promise<boolean> =>
    eventually("the waiting process reacts", () => {
      clock.advance(500);
      return isDone();
    });
  await advanceUntil(() => lines.length === 2);
  expect(lines[0]).toMatch(/another process is using this data directory.*--data-dir/);
  expect(lines[1]).toContain("db file is flocked by another process");
  lock.release();
  let isAcquired = false;
  void second.then(() => (isAcquired = true));
  await advanceUntil(() => isAcquired);
  lock = await second;
});

test("a second process fails after its timeout", async () => {
  await expect(DataDirLock.acquire(platform, { dataDir }, 1)).rejects.toThrow(DataDirLockedError);
});

test("the lock holds while the member directory is quarantined and recreated", async () => {
  renameSync(join(dataDir, "member"), join(dataDir, "member.broken"));
  expect(await DataDirLock.tryAcquire(disk, { dataDir })).toBeUndefined();
  mkdirSync(join(dataDir, "member", "snap"), { recursive: true });
  await lock.lockDatabase();
  expect(await isFlocked(path)).toBe(true);
  expect(await isFlocked(join(dataDir, "member.broken", "snap", "db"))).toBe(true);
});

test("defragmentation locks the new file, keeps the mode, and leaves the old file readable only to its open views", async () => {
  const backend = await openBackend();
  backend.putRow(2, 0, false, Buffer.from("value"));
  await backend.commit();
  chmodSync(path, 0o640);
  const waiter = disk.open(path, "read");
  const view = backend.pin();
  await backend.defragment();
  expect(await isFlocked(path)).toBe(true);
  expect(statSync(path).mode & 0o777).toBe(0o640);
  expect(Buffer.from(view.getRow(2, 0) ?? []).toString()).toBe("value");
  view.release();
  const oldFile = Object.assign(Object.create(disk) as typeof disk, { open: () => waiter });
  expect(() => BoltDb.open(oldFile, path, { readOnly: true })).toThrow("both meta pages");
  expect(readdirSync(join(path, ".."))).toEqual(["db"]);
});

test("defragmentation recreates a deleted database, but does not overwrite another one", async () => {
  const backend = await openBackend();
  unlinkSync(path);
  await backend.defragment();
  unlinkSync(path);
  writeFileSync(path, "restored");
  await expect(backend.defragment()).rejects.toThrow("was replaced while the member was running");
  expect(readFileSync(path, "utf8")).toBe("restored");
  expect(readdirSync(join(path, ".."))).toEqual(["db"]);
});

test.each(["hard", "symbolic"])("a replaced database with a %s link stays intact and locked", async (kind) => {
  const backend = await openBackend();
  const other = join(dataDir, "other");
  linkSync(path, other);
  if (kind === "symbolic") {
    unlinkSync(path);
    symlinkSync(other, path);
  }
  await backend.defragment();
  BoltDb.open(disk, other, { readOnly: true }).close();
  expect(await isFlocked(other)).toBe(true);
  lock.release();
  expect(await isFlocked(other)).toBe(false);
});

test.runIf(process.platform === "linux")("a quarantined database is closed once an operator deletes it", async () => {
  const clock = new ManualClock();
  lock.release();
  lock = await DataDirLock.acquire({ disk, clock, log }, { dataDir });
  renameSync(path, `${path}.broken`);
  await lock.lockDatabase();
  const isOpen = (): boolean => runSync("ls", ["-l", `/proc/${process.pid}/fd`]).stdout.includes(`${path}.broken`);
  expect(isOpen()).toBe(true);
  unlinkSync(`${path}.broken`);
  await eventually("the file is closed", () => {
    clock.advance(5_000);
    return !isOpen();
  });
});

test("a member whose --wal-dir is its data directory does not lock itself out", async () => {
  lock.release();
  for (let start = 0; start < 2; start++) {
    const member = await startMember(memberConfig({ dataDir, walDir: dataDir }), platform);
    expect(await DataDirLock.tryAcquire(disk, { dataDir })).toBeUndefined();
    await member.stop();
  }
});
