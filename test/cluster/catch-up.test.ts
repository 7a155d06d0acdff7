/** A follower that is faster than the writes needs one snapshot at most, however much is written meanwhile. Otherwise the leader names the cause. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DiskError } from "../../src/platform/disk.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { DeleteRangeRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { fullOr } from "../support/counts.ts";
import { hashKv, propose, put } from "../support/member.ts";
import { startServedCluster } from "../support/served-cluster.ts";

const walDir = "/data/member/wal";
let segmentSize: number;
const space = { ...memberConfig({}).space, volumeReserveBytes: 1_000_000 };

beforeEach(() => {
  segmentSize = 256 << 10;
  const open = Wal.open.bind(Wal);
  vi.spyOn(Wal, "open").mockImplementation((disk, directory, from, options, before) =>
    open(disk, directory, from, { ...options, segmentSize }, before),
  );
});
afterEach(() => void vi.restoreAllMocks());

/** The follower is down, and has missed 3 MB. */
async function startScene(snapshotCatchUpEntries = 50, walReplayBytes = 250_000, heldRaftLogBytes = 400_000) {
  const memory = { ...memoryBudget(undefined), raftLogBytes: 200_000, walReplayBytes, heldRaftLogBytes };
  const served = await startServedCluster({ memory, space, maxWals: 2, snapshotCatchUpEntries });
  const { cluster, leader, follower } = served;
  const { clock, disk } = leader.virtual.platform;
  cluster.crash(follower.virtual);
  for (let key = 0; key < 60; key++) await cluster.run(put(leader.member, `old${key}`, "x".repeat(50_000)));
  const load = { isOn: true, failures: 0 };
  const count = (text: string): number => leader.virtual.lines.filter((line) => line.includes(text)).length;
  return {
    ...served,
    load,
    count,
    link: cluster.internet.bandwidth(leader.virtual.host, follower.virtual.host),
    snapshots: () => count("sending merged snapshot"),
    segments: () => disk.list(walDir).filter((name) => name.endsWith(".wal")),
    lag: () => leader.member.raft.appliedIndex - follower.member.raft.appliedIndex,
    /** Most entries delete a long key that does not exist, so the database grows much more slowly than the WAL. */
    writeSteadily: async (bytesPerMs: number, entryBytes = 20_000): Promise<void> => {
      const request = DeleteRangeRequest.encode({
        key: new Uint8Array(entryBytes).fill(1),
        rangeEnd: new Uint8Array(),
        prevKv: false,
      }).finish();
      for (let key = 0; load.isOn; key++) {
        const writes = [propose(leader.member, "deleteRange", request), put(leader.member, `k${key % 50}`, `${key}`)];
        Promise.all(writes).catch(() => load.failures++);
        await sleep(clock, entryBytes / bytesPerMs);
      }
    },
    /** Fails if that takes longer than `seconds`. */
    until: async (what: string, seconds: number, isDone: () => boolean): Promise<void> => {
      for (let waitedMs = 0; !isDone(); waitedMs += 100) {
        expect(waitedMs, what).toBeLessThan(seconds * 1000);
        await cluster.scheduler.runFor(100);
      }
    },
  };
}

type Scene = Awaited<ReturnType<typeof startScene>>;

async function expectEqualData({ load, leader, follower, cluster, until, lag }: Scene): Promise<void> {
  load.isOn = false;
  await cluster.scheduler.runFor(1000);
  await until("the follower has every entry", 120, () => lag() === 0);
  expect(hashKv(follower.member, 0)).toEqual(hashKv(leader.member, 0));
  expect(load.failures).toBe(0);
}

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const seeds = Array.from({ length: fullOr(12, 3) }, (_, at) => firstSeed + at);

test.each(seeds)("one snapshot is enough under steady writes, seed %d", { timeout: 60_000 }, async (seed) => {
  const random = new SeededRandom(seed);
  const scene = await startScene();
  const { cluster, leader, follower, until, lag } = scene;
  const bytesPerMs = 400 + random.below(400);
  const isDiskSlow = random.below(3) === 0;
  (isDiskSlow ? follower.virtual.drive.bandwidth : scene.link).bytesPerMs = bytesPerMs * (isDiskSlow ? 3 : 1);
  void scene.writeSteadily(bytesPerMs * (0.15 + random.float() * 0.45), 10_000 + random.below(50_000));
  const resume = follower.pauseAt("applyBeforeOpenSnapshot");
  await cluster.run(cluster.start(follower.virtual));
  await until("the installation begins", 30, () => follower.virtual.hasLogged('"applying snapshot"'));
  await cluster.scheduler.runFor(10_000 + random.below(15_000));
  expect(leader.member.committedLog.firstIndexInMemory).toBeGreaterThan(leader.member.raft.appliedIndex - 100);
  resume();
  await until("the installation ends", 30, () => follower.virtual.hasLogged('"applied snapshot"'));
  if (random.below(2) === 0) {
    await cluster.scheduler.runFor(random.below(2000));
    cluster.crash(follower.virtual);
    await cluster.run(cluster.start(follower.virtual));
  }
  await until("the follower catches up", 120, () => lag() < 10);
  expect(scene.snapshots()).toBe(1);
  await expectEqualData(scene);
  await until("the WAL is purged", 70, () => scene.segments().length <= 4 && leader.member.catchUps.length === 0);
});

/** Sizes are multiples of the bytes that are written during the installation. */
const spaces = [
  { name: "only in memory", memory: 1.3, volume: 1.1, growth: 0, inMemory: 1.3, isEnough: true },
  { name: "only in memory, as the database grows", memory: 1.3, volume: 2.8, growth: 1, inMemory: 1.3, isEnough: true },
  { name: "only on the volume", memory: 0.6, volume: 3.3, growth: 0, inMemory: 0.1, isEnough: true },
  { name: "nowhere", memory: 0.6, volume: 1.1, growth: 0, inMemory: 0.7, isEnough: false },
];

test.each(spaces.flatMap((each) => seeds.slice(0, fullOr(3, 1)).map((seed) => ({ ...each, seed }))))(
  "a receiver's entries have space $name, seed $seed",
  { timeout: 60_000 },
  async ({ memory, volume, growth, inMemory, isEnough, seed }) => {
    const [bytesPerMs, seconds] = [150, 100 + new SeededRandom(seed).below(60)];
    const writtenBytes = bytesPerMs * seconds * 1000;
    const scene = await startScene(5000, 250_000, memory * writtenBytes);
    const { cluster, leader, follower, until } = scene;
    const { drive } = leader.virtual;
    await cluster.scheduler.runFor(35_000);
    drive.capacity = drive.allocated + volume * writtenBytes;
    await cluster.scheduler.runFor(6000);
    void scene.writeSteadily(bytesPerMs);
    const resume = follower.pauseAt("applyBeforeOpenSnapshot");
    await cluster.run(cluster.start(follower.virtual));
    await until("the installation begins", 30, () => follower.virtual.hasLogged('"applying snapshot"'));
    for (let second = 0; second < seconds; second++) {
      await cluster.scheduler.runFor(1000);
      drive.capacity -= growth * bytesPerMs * 1000;
    }
    const entriesInMemory = leader.member.raft.appliedIndex - leader.member.committedLog.firstIndexInMemory;
    // Two entries take 20 kB.
    expect(entriesInMemory * 10_000).toBeLessThan(inMemory * writtenBytes);
    resume();
    await expectEqualData(scene);
    expect(scene.snapshots() === 1).toBe(isEnough);
    expect(scene.count('"cause":"volume-full"') === 0).toBe(isEnough);
  },
);

test("an idle leader serves entries whose commit index is not yet in its WAL", async () => {
  // A Raft snapshot would fsync the commit index.
  const scene = await startScene(50, Infinity);
  const { cluster, leader, follower } = scene;
  await cluster.run(cluster.start(follower.virtual));
  await scene.until("the follower catches up", 60, () => scene.lag() === 0 && leader.member.catchUps.length === 0);
  const { disk } = follower.virtual.platform;
  disk.times.isSyncStalled = true;
  await cluster.run(put(leader.member, "large", "x".repeat(1_100_000)));
  await cluster.run(Promise.all([1, 2, 3, 4].map((key) => put(leader.member, `${key}`, "x".repeat(150_000)))));
  await cluster.scheduler.runFor(1000);
  disk.resumeSyncs();
  await expectEqualData(scene);
  expect(scene.snapshots()).toBe(1);
});

test.each([0, 1100])("a follower needs no snapshot after its disk hangs at %d small entries", async (count) => {
  const scene = await startScene(2);
  const { cluster, leader, follower } = scene;
  await cluster.run(cluster.start(follower.virtual));
  await scene.until("the follower catches up", 60, () => scene.lag() === 0 && leader.member.catchUps.length === 0);
  const { disk } = follower.virtual.platform;
  disk.times.isSyncStalled = true;
  await cluster.run(Promise.all(Array.from({ length: count }, (_, key) => put(leader.member, `${key}`, ""))));
  // This fills the window of in-flight appends.
  await cluster.run(put(leader.member, "large", "x".repeat(1_100_000)));
  for (let key = 0; key < 20; key++) await cluster.run(put(leader.member, `${key}`, "x".repeat(100_000)));
  await cluster.scheduler.runFor(65_000);
  expect(leader.member.catchUps).toMatchObject([{ snapshots: 0 }]);
  disk.resumeSyncs();
  await expectEqualData(scene);
  expect(scene.snapshots()).toBe(1);
});

test.each([
  { quotaBackendBytes: 30_000_000, snapshots: 1 },
  { quotaBackendBytes: 9_000_000, snapshots: 2 },
])("a stalled follower with a quota of $quotaBackendBytes bytes has got $snapshots snapshots", async (each) => {
  const scene = await startScene();
  const { cluster, leader, follower } = scene;
  await cluster.run(cluster.start(follower.virtual, { quotaBackendBytes: each.quotaBackendBytes }));
  await scene.until("the follower catches up", 60, () => scene.lag() === 0 && leader.member.catchUps.length === 0);
  const { disk } = follower.virtual.platform;
  disk.times.isSyncStalled = true;
  // This fills the window of in-flight appends.
  await cluster.run(put(leader.member, "large", "x".repeat(1_100_000)));
  for (let key = 0; key < 20; key++) await cluster.run(put(leader.member, "same", "x".repeat(100_000)));
  await cluster.scheduler.runFor(5000);
  disk.resumeSyncs();
  await expectEqualData(scene);
  expect(scene.snapshots()).toBe(each.snapshots);
  expect(scene.count('"cause":"too-slow"')).toBe(each.snapshots - 1);
});

const damages = { "a flipped byte": Buffer.alloc(1, 0xa5), "a zeroed page": Buffer.alloc(4096) };

test.each(Object.entries(damages))(
  "%s before a receiver's entries in their segment costs no snapshot",
  async (_, bytes) => {
    segmentSize = 64 << 20;
    const scene = await startScene();
    const { cluster, leader, follower } = scene;
    expect(scene.segments()).toHaveLength(1);
    const file = leader.virtual.platform.disk.open(`${walDir}/${scene.segments()[0]}`, "write");
    await cluster.run(file.write(bytes, 1_000_000));
    file.close();
    void scene.writeSteadily(300);
    const resume = follower.pauseAt("applyBeforeOpenSnapshot");
    await cluster.run(cluster.start(follower.virtual));
    await scene.until("the installation begins", 30, () => follower.virtual.hasLogged('"applying snapshot"'));
    await cluster.scheduler.runFor(5000);
    resume();
    await expectEqualData(scene);
    expect(scene.snapshots()).toBe(1);
  },
);

/** Each runs while the installation is paused, and resolves when the fault is over. */
const faults: Record<string, (scene: Scene, resume: () => void) => Promise<void>> = {
  async "too-slow"({ link, until, snapshots }, resume) {
    link.bytesPerMs = 220;
    resume();
    await until("a second snapshot", 200, () => snapshots() === 2);
    link.bytesPerMs = Infinity;
  },
  async "no-response"({ cluster, follower, until, segments }, resume) {
    resume();
    await until("the installation ends", 30, () => follower.virtual.hasLogged('"applied snapshot"'));
    cluster.crash(follower.virtual);
    await cluster.scheduler.runFor(20_000);
    await until("the WAL is purged", 60, () => segments().length <= 4);
    await cluster.run(cluster.start(follower.virtual));
  },
  async "volume-full"({ leader, until, count, segments }, resume) {
    const { drive } = leader.virtual;
    drive.capacity = drive.allocated + 11_000_000;
    await until("the segments are released", 60, () => count("stopped keeping the WAL") > 0 && segments().length < 8);
    drive.capacity = Infinity;
    resume();
  },
  async "wal-unreadable"({ leader, until, count }, resume) {
    const { disk } = leader.virtual.platform;
    const open = disk.openAsync.bind(disk);
    const failing = vi.spyOn(disk, "openAsync").mockImplementation((path, ...rest) => {
      const isRead = path.endsWith(".wal") && rest[0] === "read";
      return isRead ? Promise.reject(new DiskError("EIO", path, "I/O error")) : open(path, ...rest);
    });
    resume();
    await until("the read fails", 30, () => count("stopped keeping the WAL") > 0);
    failing.mockRestore();
  },
};

test.each(Object.keys(faults))("the leader names the cause of a second snapshot: %s", async (cause) => {
  const scene = await startScene(cause === "too-slow" ? 50 : 5000);
  const { cluster, leader, follower } = scene;
  void scene.writeSteadily(300);
  const resume = follower.pauseAt("applyBeforeOpenSnapshot");
  await cluster.run(cluster.start(follower.virtual));
  await scene.until("the installation begins", 30, () => follower.virtual.hasLogged('"applying snapshot"'));
  await cluster.scheduler.runFor(10_000);
  await faults[cause](scene, resume);
  await scene.until("a second snapshot", 60, () => scene.snapshots() === 2);
  expect(leader.member.catchUps).toMatchObject([{ snapshots: 2, cause }]);
  const warnings = leader.virtual.lines.filter((line) => line.includes("follower needs another snapshot"));
  expect(warnings.map((line) => JSON.parse(line) as unknown)).toMatchObject([{ level: "warn", cause }]);
  await expectEqualData(scene);
});
