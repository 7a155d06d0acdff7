/** A restart loads only the end of a long WAL. */
import { expect, test } from "vitest";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { put } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

const memory = { ...memoryBudget(undefined), raftLogBytes: 100_000 };

async function bootstrap(size: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.bootstrap(size, { memory });
  // Until the first snapshot, a power failure could otherwise lose the database, and every entry would be applied again.
  for (const { platform } of cluster.members) platform.disk.syncDirectorySync("/data/member/snap");
  // Members can be added only after the peers have been connected for a while.
  await cluster.scheduler.runFor(6_000);
  return cluster;
}

/** Writes entries of 10 kB. */
async function write(cluster: VirtualCluster, { member }: VirtualMember, count: number): Promise<void> {
  for (let at = 0; at < count; at++) await cluster.run(put(member, `k${member.store.keyCount}`, "x".repeat(10_000)));
}

/** @returns the number of entries before the first one in memory. */
async function restart(cluster: VirtualCluster, target: VirtualMember, changes = {}): Promise<number> {
  cluster.crash(target);
  target.lines.length = 0;
  await cluster.run(cluster.start(target, changes));
  return target.member.committedLog.firstIndexInMemory - 1;
}

test.each([0, 1_000])("a crash %i ms after the last write loses nothing", async (idleMs) => {
  const cluster = await bootstrap(1);
  const [only] = cluster.members;
  await write(cluster, only, 40);
  await cluster.scheduler.runFor(1_000);
  await write(cluster, only, 20);
  await cluster.scheduler.runFor(idleMs);
  const last = only.member.raft.appliedIndex;
  const loaded = last - (await restart(cluster, only));
  expect(loaded).toBeGreaterThanOrEqual(9);
  expect(loaded).toBeLessThanOrEqual(idleMs === 0 ? 21 : 10);
  await cluster.run(only.member.whenReady());
  expect(only.member.store.keyCount).toBe(60);
  // Continuous backup reads skipped entries from the WAL.
  expect((await cluster.run(only.member.committedLog.read(10, 1)))?.[0].index).toBe(10);
});

test("members keep the skipped configuration changes, and send a snapshot to a member that needs skipped entries", async () => {
  const cluster = await bootstrap(3);
  const learner = await cluster.addLearner();
  cluster.crash(learner);
  const voters = cluster.members.slice(0, 3);
  await write(cluster, await cluster.leader(voters), 40);
  await cluster.scheduler.runFor(1_000);
  for (const voter of voters) cluster.crash(voter);
  expect(await restart(cluster, voters[0])).toBeGreaterThan(30);
  await cluster.run(cluster.start(learner));
  await cluster.scheduler.runFor(10_000);
  expect(voters[0].isLeader).toBe(false);
  expect(await restart(cluster, voters[1])).toBeGreaterThan(30);
  await cluster.scheduler.runUntil(() => learner.member.store.keyCount === 40);
  expect(learner.hasLogged('"applying snapshot"')).toBe(true);
});

test.each([{ snapshotCount: 50 }, { memory: { ...memory, walReplayBytes: 500_000 } }])(
  "skipped entries count toward the next snapshot on disk: %#",
  async (limit) => {
    const cluster = await bootstrap(1);
    const [only] = cluster.members;
    await write(cluster, only, 40);
    await cluster.scheduler.runFor(1_000);
    expect(await restart(cluster, only, limit)).toBeGreaterThan(30);
    await cluster.run(only.member.whenReady());
    await cluster.scheduler.runFor(1_000);
    expect(only.member.counters.snapshotsSaved).toBe(0);
    await write(cluster, only, 15);
    await cluster.scheduler.runFor(1_000);
    expect(only.member.counters.snapshotsSaved).toBe(1);
  },
);

test("all entries are replayed if their configuration changes do not lead to the members in the database", async () => {
  const cluster = await bootstrap(1);
  const [first] = cluster.members;
  const learner = await cluster.addLearner();
  await write(cluster, first, 40);
  await cluster.scheduler.runFor(1_000);
  expect(await restart(cluster, first)).toBeGreaterThan(30);
  await cluster.run(first.member.whenReady());
  first.member.membership.promote(learner.member.memberId);
  await write(cluster, first, 1);
  await cluster.scheduler.runFor(1_000);
  expect(await restart(cluster, first)).toBe(0);
});

test("skipped entries still prove that a member has another history", async () => {
  // Equal seeds give both clusters the same member and directory IDs.
  const [old, current] = [await bootstrap(3), await bootstrap(3)];
  await write(old, await old.leader(), 40);
  await old.scheduler.runFor(1_000);
  await current.run(put((await current.leader()).member, "k0", "new"));
  await current.scheduler.runFor(1_000);
  const intruder = current.members[2];
  old.crash(old.members[2]);
  current.crash(intruder);
  Object.assign(intruder, { drive: old.members[2].drive });
  await current.run(current.start(intruder));
  expect(intruder.member.committedLog.firstIndexInMemory).toBeGreaterThan(30);
  await current.scheduler.runFor(5_000);
  expect(intruder.hasLogged("the committed Raft entries differ")).toBe(true);
  expect(current.members[0].member.store.keyCount).toBe(1);
});
