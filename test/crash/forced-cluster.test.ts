/**
 * `--force-new-cluster` on a survivor of three killed members. Every acknowledged write survives, even if the power
 * fails during the start, or if the WAL and the database were copied at different times.
 */
import { beforeAll, expect, test } from "vitest";
import type { DirectoryInode, Inode } from "../../src/platform/virtual/drive.ts";
import type { VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";
import { readValidSnapshots, readWal } from "../../src/storage/wal/wal-reader.ts";
import { resetWal } from "../../src/storage/wal/reset.ts";
import { copyContents } from "../support/copied-drive.ts";
import { fullOr } from "../support/counts.ts";
import { get, put } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const settings = { dataDir: "/data", backendBatchIntervalMs: 20, snapshotCount: 24 };
const plain = memberConfig(settings);
const forced = memberConfig({ ...settings, forceNewCluster: true });
const puts = 40;
const keys = Array.from({ length: puts }, (_, number) => `key-${number}`);

/** The leader's volume halfway through the writes, right after the last response, and after its next backend commit. */
let halfway: VirtualMachine;
let end: VirtualMachine;
let settled: VirtualMachine;
/** A follower's volume, right after the last response. */
let follower: VirtualMachine;

beforeAll(async () => {
  const cluster = await VirtualCluster.bootstrap(3, settings);
  const leader = await cluster.leader();
  const other = cluster.members.find((member) => member !== leader)!;
  const write = (some: readonly string[]): Promise<unknown> =>
    cluster.run(Promise.all(some.map((key) => put(leader.member, key, "stored"))));
  const wait = (ms: number): Promise<void> =>
    cluster.run(new Promise((resolve) => void leader.platform.clock.setTimer(resolve, ms)));
  for (let number = 0; number < puts; number += 4) {
    if (number === puts / 2) halfway = machineWith(leader.drive.root);
    await write(keys.slice(number, number + 4));
  }
  // The third member may lag slightly.
  await wait(2);
  end = machineWith(leader.drive.root);
  follower = machineWith(other.drive.root);
  await wait(100);
  settled = machineWith(leader.drive.root);
}, 60_000);

function machineWith(volume: DirectoryInode, seed = 1): VirtualMachine {
  const machine = new VirtualMachine(seed);
  copyContents(volume, machine.drive.root);
  return machine;
}

/** An older WAL with a newer database. */
function mixed(seed?: number): VirtualMachine {
  const machine = machineWith(halfway.drive.root, seed);
  const directoryOf = (from: VirtualMachine): DirectoryInode => {
    const inode: Inode | undefined = from.drive.find("/data/member/snap");
    if (inode?.kind !== "directory") throw new Error("the snapshot directory is missing");
    return inode;
  };
  copyContents(directoryOf(settled), directoryOf(machine));
  return machine;
}

async function startReady(platform: VirtualPlatform, config = forced): Promise<Member> {
  const member = await startMember(config, platform);
  await member.whenReady();
  return member;
}

/** Starts a single-member cluster and checks that it has every key. */
async function startWithAllKeys(machine: VirtualMachine, when = "once"): Promise<Member> {
  const member = await machine.scheduler.run(startReady(machine.boot()));
  const missing = keys.filter((key) => get(member, key) !== "stored");
  expect(missing, when).toEqual([]);
  expect(member.membership.members().map(({ id }) => id)).toEqual([member.memberId]);
  return member;
}

/** Like {@link startWithAllKeys}, then checks that it works after a normal restart. */
async function expectRecovered(machine: VirtualMachine): Promise<void> {
  const member = await startWithAllKeys(machine);
  await machine.scheduler.run(put(member, "after", "it"));
  await machine.scheduler.run(member.stop());
  const again = await machine.scheduler.run(startReady(machine.boot(), plain));
  expect([get(again, keys[0]), get(again, "after")]).toEqual(["stored", "it"]);
  await machine.scheduler.run(again.stop());
}

test("a survivor keeps its whole Raft log, whether it was leader or follower", async () => {
  await expectRecovered(machineWith(end.drive.root));
  await expectRecovered(machineWith(follower.drive.root));
});

test("a surviving learner becomes a voter", async () => {
  const cluster = await VirtualCluster.bootstrap(1, settings);
  const learner = await cluster.addLearner();
  for (const key of keys) await cluster.run(put(cluster.members[0].member, key, "stored"));
  await cluster.scheduler.runUntil(() => get(learner.member, keys.at(-1)!) === "stored");
  await expectRecovered(machineWith(learner.drive.root));
});

test("without peers, a database that is ahead of the WAL is rejected until --force-new-cluster is given", async () => {
  const machine = mixed();
  await expect(machine.scheduler.run(startReady(machine.boot(), plain))).rejects.toThrow("--force-new-cluster");
  await expectRecovered(machine);
});

test.each([
  ["the WAL is complete", () => machineWith(end.drive.root)],
  ["the database is ahead of the WAL", mixed],
])("%s: the database suffices without any Raft snapshot file", async (_what, machineOf) => {
  const machine = machineOf();
  const disk = machine.boot().disk;
  const snapshots = disk.list("/data/member/snap").filter((name) => name.endsWith(".snap"));
  expect(snapshots).not.toEqual([]);
  for (const name of snapshots) disk.remove(`/data/member/snap/${name}`);
  await expectRecovered(machine);
});

test("a start that fails because of invalid flags leaves the WAL unchanged", async () => {
  const machine = mixed();
  const { disk } = machine.boot();
  const segments = disk.list("/data/member/wal");
  const invalid = memberConfig({ ...forced, authToken: "jwt,pub-key=/missing" });
  await expect(machine.scheduler.run(startReady(machine.boot(), invalid))).rejects.toThrow();
  expect(disk.list("/data/member/wal")).toEqual(segments);
  await expectRecovered(machine);
});

test("a database of another cluster is rejected before anything is written, and the correct database works afterwards", async () => {
  const machine = machineWith(halfway.drive.root);
  const other = await VirtualCluster.bootstrap(1, { ...settings, initialClusterToken: "another" });
  const [{ drive, member }] = other.members;
  for (let number = 0; number < 2 * puts; number++) await other.run(put(member, "other", String(number)));
  await other.run(member.stop());
  const snapshots = (of: VirtualMachine["drive"]): DirectoryInode => of.find("/data/member/snap") as DirectoryInode;
  copyContents(snapshots(drive), snapshots(machine.drive));
  await expect(machine.scheduler.run(startReady(machine.boot()))).rejects.toThrow("another cluster");
  copyContents(snapshots(settled.drive), snapshots(machine.drive));
  await expectRecovered(machine);
});

test.each([
  ["the WAL is complete", (seed: number) => machineWith(end.drive.root, seed)],
  ["the database is ahead of the WAL", mixed],
])("%s: the start can be repeated after a power failure at any disk operation", async (_what, machineOf) => {
  for (let operation = 1; ; operation += fullOr(1, 5)) {
    const machine = machineOf(operation);
    const platform = machine.boot();
    if (!(await machine.crashDuring(platform, operation, () => startReady(platform)))) {
      expect(operation).toBeGreaterThan(10);
      return;
    }
    await startWithAllKeys(machine, `power failed at operation ${operation}`);
  }
});

/** Leaves only the WAL after the last snapshot, and no snapshot file. */
async function purged(seed: number): Promise<VirtualMachine> {
  const machine = machineWith(end.drive.root, seed);
  const { disk } = machine.boot();
  const [walDir, snapDir] = ["/data/member/wal", "/data/member/snap"];
  const snapshot = readValidSnapshots(disk, walDir).at(-1)!;
  expect(snapshot.index).toBeGreaterThan(0);
  const { metadata, entries, hardState } = readWal(disk, walDir, snapshot).contents;
  const segment = await machine.scheduler.run(resetWal(disk, walDir, { metadata, entries, hardState, snapshot }));
  for (const directory of [walDir, snapDir]) {
    for (const name of disk.list(directory))
      if (name !== "db" && name !== segment.name) disk.remove(`${directory}/${name}`);
    disk.syncDirectorySync(directory);
  }
  return machine;
}

test("a power failure while a normal start replaces a missing snapshot file loses no entry", async () => {
  for (let operation = 1; ; operation += fullOr(1, 5)) {
    const machine = await purged(operation);
    const startAndStop = async (platform: VirtualPlatform): Promise<void> =>
      (await startMember(plain, platform)).stop();
    const platform = machine.boot();
    if (!(await machine.crashDuring(platform, operation, () => startAndStop(platform)))) {
      expect(operation).toBeGreaterThan(10);
      return;
    }
    await machine.scheduler.run(startAndStop(machine.boot()));
    await startWithAllKeys(machine, `power failed at operation ${operation}`);
  }
});
