/** A follower catches up although its snapshot takes long. Complete members, in virtual time. */
import { expect, test } from "vitest";
import { put } from "../support/member.ts";
import { startServedCluster } from "../support/served-cluster.ts";

async function withStoppedFollower() {
  const served = await startServedCluster({ snapshotCount: 10, snapshotCatchUpEntries: 2 });
  const { cluster, follower } = served;
  let keys = 0;
  const write = async (count: number): Promise<void> => {
    const { member } = await cluster.leader();
    for (let left = count; left > 0; left--) await cluster.run(put(member, `k${keys++}`, "v"));
    await cluster.scheduler.runFor(500);
  };
  cluster.crash(follower.virtual);
  await write(125);
  const transfers = (): number =>
    follower.virtual.lines.filter((line) => line.includes("receiving database snapshot")).length;
  return { ...served, write, transfers };
}

test("a snapshot that outlasts its sender's term is installed", async () => {
  const { cluster, leader, follower, other, write, transfers } = await withStoppedFollower();
  const finishFirst = follower.pauseAt("snapDBDirSyncError");
  await cluster.run(cluster.start(follower.virtual));
  await cluster.scheduler.runUntil(() => transfers() === 1);
  await cluster.scheduler.runFor(1000);
  // The next leader's snapshot is as slow.
  const finishSecond = follower.pauseAt("snapDBDirSyncError");
  await cluster.run(leader.member.moveLeader(other.member.memberId));
  await write(1);
  expect([transfers(), follower.member.store.keyCount]).toEqual([2, 0]);
  finishFirst();
  await cluster.scheduler.runFor(1000);
  expect(follower.member.store.keyCount).toBe(126);
  finishSecond();
  await write(1);
  expect(follower.member.store.keyCount).toBe(127);
});

test("writes during a transfer and an installation cause no second transfer", async () => {
  const { cluster, follower, write, transfers } = await withStoppedFollower();
  const finishTransfer = follower.pauseAt("snapDBDirSyncError");
  await cluster.run(cluster.start(follower.virtual));
  await cluster.scheduler.runUntil(() => transfers() === 1);
  await write(125);
  const finishInstallation = follower.pauseAt("applyBeforeOpenSnapshot");
  finishTransfer();
  await write(10);
  finishInstallation();
  await cluster.scheduler.runUntil(() => follower.member.store.keyCount === 260);
  expect(transfers()).toBe(1);
});
