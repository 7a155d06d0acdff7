/** The memory budget limits the Raft log in memory, and the part of the WAL that a restart reads. */
import { expect, test } from "vitest";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { put } from "../support/member.ts";
import { startServedCluster } from "../support/served-cluster.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

const memory = { ...memoryBudget(undefined), raftLogBytes: 200_000, walReplayBytes: 250_000 };

test.each([
  { entries: 15, idleMs: 0, needsSnapshot: false, saved: 0 },
  { entries: 30, idleMs: 0, needsSnapshot: true, saved: 1 },
  { entries: 15, idleMs: 61_000, needsSnapshot: true, saved: 0 },
])("a follower misses $entries entries of 10 kB, then $idleMs ms pass", async ({ entries, idleMs, ...expected }) => {
  const cluster = await VirtualCluster.bootstrap(3, { memory });
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader)!;
  const savedBefore = leader.member.counters.snapshotsSaved;
  cluster.crash(follower);
  for (let index = 0; index < entries; index++) await cluster.run(put(leader.member, `k${index}`, "x".repeat(10_000)));
  await cluster.scheduler.runFor(idleMs);
  await cluster.run(cluster.start(follower));
  await cluster.scheduler.runUntil(() => follower.member.store.keyCount === entries);
  const saved = leader.member.counters.snapshotsSaved - savedBefore;
  expect({ needsSnapshot: follower.hasLogged('"applying snapshot"'), saved }).toEqual(expected);
});

test("a follower accepts no further snapshot during a slow installation, and catches up afterwards", async () => {
  const { cluster, leader, follower, other } = await startServedCluster({ memory });
  const write = async (round: number): Promise<void> => {
    for (let index = 0; index < 40; index++)
      await cluster.run(put(leader.member, `${round}/${index}`, "x".repeat(10_000)));
    await cluster.scheduler.runFor(2000);
  };
  const resume = follower.pauseAt("applyBeforeOpenSnapshot");
  cluster.crash(follower.virtual);
  await write(0);
  await cluster.run(cluster.start(follower.virtual));
  await cluster.scheduler.runUntil(() => follower.virtual.hasLogged('"applying snapshot"'));
  // A new leader keeps no entries for the follower.
  await cluster.run(leader.member.moveLeader(other.member.memberId));
  for (let round = 1; round < 10; round++) await write(round);
  await cluster.scheduler.runFor(30_000);
  const rejections = follower.virtual.lines.filter((line) => /failed to save.*an earlier snapshot is being/.test(line));
  expect(rejections).toHaveLength(1);
  const { disk } = follower.virtual.platform;
  expect(disk.list("/data/member/snap").filter((name) => name.endsWith(".snap.db"))).toHaveLength(1);
  resume();
  await cluster.scheduler.runUntil(() => follower.member.store.keyCount === 400);
});
