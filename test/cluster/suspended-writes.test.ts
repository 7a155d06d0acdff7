/**
 * A suspended member changes nothing on its drive, whatever it was doing and however it ends, and loses no acknowledged write.
 * Complete members, in virtual time. test/process/remount.long.test.ts sends the signals.
 */
import { afterEach, expect, test } from "vitest";
import { promised } from "../../src/base/promised.ts";
import { DisplacedFileError } from "../../src/platform/file-location.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { readConsistentIndex } from "../../src/storage/backend/schema.ts";
import { markers } from "../../src/storage/member/file-kinds.ts";
import { MemberFiles } from "../../src/storage/member/member-files.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { readWal } from "../../src/storage/wal/wal-reader.ts";
import { everyNth } from "../support/counts.ts";
import { get, put } from "../support/member.ts";
import { type Machine, VirtualFleet } from "../support/virtual-fleet.ts";

let fleet: VirtualFleet;
let machine: Machine;
let member: Member;
let keys: string[];
let changes: string[];

afterEach(() => fleet.close());

const ignore = (): void => undefined;

/** The last writes are only in the WAL and in the write buffer, whose commit is due in 20 s. */
async function bootstrap(size: number): Promise<void> {
  fleet = await VirtualFleet.bootstrap(size, [
    "--backend-batch-interval=20s",
    "--snapshot-count=30",
    "--max-snapshots=1",
  ]);
  await fleet.advance(500);
  machine = [...fleet.machines.values()].find(({ running }) => running!.member.raft.isLeader)!;
  ({ member } = machine.running!);
  keys = Array.from({ length: 80 }, (_, at) => `key-${at}`);
  for (const key of keys) await fleet.run(put(member, key, key.repeat(2_000)));
  await fleet.advance(100);
  expect(member.backend.bufferedBytes).toBeGreaterThan(0);
}

function recordChanges(): void {
  changes = [];
  machine.drive.fault = (operation, path) => void changes.push(`${operation} ${path}`);
}

/** The volume returns on a new mount, where another process takes the locks first. */
async function suspend(): Promise<void> {
  const { root } = machine.drive;
  const entries = new Map(root.current);
  root.current.clear();
  while (member.dataDir.problem === undefined) await fleet.advance(10);
  recordChanges();
  for (const [name, inode] of entries) root.current.set(name, inode);
  machine.drive.remount();
  for (const path of ["/etcd", "/etcd/member/wal"]) await fleet.run(fleet.diskOf(machine.name).tryLockDirectory(path));
}

async function expectNoChangeAndNoLoss(): Promise<void> {
  expect(changes).toEqual([]);
  machine.drive.fault = undefined;
  fleet.kill(machine.name);
  await fleet.run(fleet.restart(machine.name));
  await fleet.advance(500);
  expect(keys.filter((key) => get(machine.running!.member, key) === undefined)).toEqual([]);
}

/** Saves a snapshot on another machine, and compares it with the member's state. */
async function expectCompleteSnapshot(): Promise<void> {
  const image = await fleet.run(member.backend.snapshot());
  const bytes = new Uint8Array(image.size);
  expect(await fleet.run(image.read(bytes, 0))).toBe(image.size);
  image.close();
  const { disk, clock, log } = fleet.outside();
  disk.open("/saved", "create").writeSync(bytes, 0);
  const saved = await fleet.run(Backend.open(disk, clock, log, "/saved"));
  expect(readConsistentIndex(saved)).toBe(member.raft.appliedIndex);
  for (let revision = 2; revision <= member.store.currentRevision; revision++)
    expect(saved.getRow(revision, 0), `revision ${revision}`).toEqual(member.backend.getRow(revision, 0));
  await fleet.run(saved.close());
}

const activities: Record<string, () => Promise<unknown>> = {
  "has timers": () => fleet.advance(25_000),
  "is asked for a snapshot": expectCompleteSnapshot,
  "is asked to defragment": () => expect(fleet.run(member.backend.defragment())).rejects.toThrow(DisplacedFileError),
  "is asked for a hash": () => fleet.run(member.backend.hash(() => false).catch(ignore)),
  "shrinks its file": () => Promise.resolve(void member.backend.shrink({ spareBytes: 0 }).catch(ignore)),
  "records a marker": () => {
    const files = new MemberFiles(member.platform.disk, "/etcd/member");
    expect(() => files.set(markers.usedId, true)).toThrow(DisplacedFileError);
    return expect(files.add(markers.directory, [1n, 2n])).rejects.toThrow(DisplacedFileError);
  },
};

const endings: Record<string, () => Promise<unknown>> = {
  "stops gracefully": () => fleet.run(machine.running!.stop()),
  "keeps running, or exits if its peers have a leader": () => fleet.advance(65_000),
  "stops after a fatal error": () => {
    member.lifecycle.onFatal = undefined;
    member.lifecycle.fail(new Error("injected"));
    return fleet.run(member.stop());
  },
};

const cases = Object.keys(activities).flatMap((activity) =>
  Object.keys(endings).flatMap((ending) => [1, 3].map((size) => ({ activity, ending, size }))),
);

test.each(everyNth(5, cases))(
  "a suspended member of $size $activity, and $ending",
  async ({ activity, ending, size }) => {
    await bootstrap(size);
    await suspend();
    expect(member.backend.bufferedBytes).toBeGreaterThan(0);
    await activities[activity]();
    await endings[ending]();
    await expectNoChangeAndNoLoss();
  },
);

test.each([1, 3])("a member of %i that has not noticed a remount stops without writing", async (size) => {
  await bootstrap(size);
  machine.drive.remount();
  await fleet.advance(3_000);
  expect(member.dataDir.problem).toBeUndefined();
  recordChanges();
  await fleet.run(machine.running!.stop());
  await expectNoChangeAndNoLoss();
});

test.each([
  { waitMs: 0, ending: "stop" },
  { waitMs: 3_000, ending: "stop" },
  { waitMs: 25_000, ending: "kill" },
])("the database has every write after its WAL is deleted, $waitMs ms and a $ending", async ({ waitMs, ending }) => {
  await bootstrap(1);
  const { appliedIndex } = member.raft;
  fleet.diskOf(machine.name).remove("/etcd/member/wal", { recursive: true });
  await fleet.advance(waitMs);
  if (ending === "stop") await fleet.run(machine.running!.stop());
  expect(machine.failure).toBeUndefined();
  fleet.kill(machine.name);
  const { clock, log } = fleet.outside();
  const left = await fleet.run(Backend.open(fleet.diskOf(machine.name), clock, log, "/etcd/member/snap/db"));
  expect(readConsistentIndex(left)).toBe(appliedIndex);
  await fleet.run(left.close());
});

test("a commit and a proposal that arrive together with the signal wait for its check", async () => {
  await bootstrap(1);
  machine.drive.remount();
  recordChanges();
  const results = Promise.allSettled([member.backend.commit(), put(member, "late", "value")]);
  await fleet.run(machine.running!.stop());
  expect(await results).toMatchObject([{ status: "rejected" }, { status: "rejected" }]);
  expect(machine.failure).toBeUndefined();
  await expectNoChangeAndNoLoss();
});

test("the first commit after a pause waits for one more interval, so that a pending signal precedes it", async () => {
  await bootstrap(1);
  const { clock } = machine.platform!;
  const monotonic = clock.monotonic.bind(clock);
  clock.monotonic = () => monotonic() + 5_000;
  await fleet.advance(20_000);
  expect(member.backend.bufferedBytes).toBeGreaterThan(0);
  await fleet.advance(20_000);
  expect(member.backend.bufferedBytes).toBe(0);
});

test("a remount during the shutdown prevents its last writes", async () => {
  await bootstrap(1);
  await fleet.run(member.transferLeadership());
  machine.drive.remount();
  recordChanges();
  await fleet.run(member.stop());
  await expectNoChangeAndNoLoss();
});

test("a running defragmentation ends at the suspension", async () => {
  await bootstrap(1);
  for (let count = 0; count < 40; count++) await fleet.run(put(member, "large", "x".repeat(1_000_000)));
  await fleet.run(member.backend.commit());
  machine.drive.bandwidth.bytesPerMs = 4_000;
  const result = member.backend.defragment().catch((error: unknown) => error);
  await fleet.advance(100);
  await suspend();
  // The copy's transaction in progress completes.
  await fleet.advance(2_500);
  recordChanges();
  expect(await fleet.run(result)).toBeInstanceOf(DisplacedFileError);
  await expectNoChangeAndNoLoss();
});

test.each(["unsuspend", "close"] as const)("a save to a suspended WAL waits for %s", async (ending) => {
  await bootstrap(1);
  const { disk, clock, log } = fleet.outside();
  const wal = await fleet.run(Wal.create(disk, "/wal", Uint8Array.of(1), { clock, log }));
  const { operationCount } = disk.drive;
  wal.suspend();
  const saves = [promised((done) => wal.save({ term: 7, vote: 0n, commit: 0 }, [], true, done)), wal.synced()];
  const results = Promise.allSettled(saves);
  await fleet.advance(1_000);
  expect(disk.drive.operationCount).toBe(operationCount);
  await fleet.run(Promise.resolve(wal[ending]()));
  const [status, term] = ending === "close" ? ["rejected", 0] : ["fulfilled", 7];
  expect(await fleet.run(results)).toMatchObject([{ status }, { status }]);
  expect(readWal(disk, "/wal", { index: 0, term: 0 }, log).contents.hardState.term).toBe(term);
});
