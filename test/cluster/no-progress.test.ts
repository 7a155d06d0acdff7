/** What a member that makes no progress logs, and what its leader logs. In virtual time. */
import { expect, test } from "vitest";
import { get, put } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

async function start() {
  const cluster = await VirtualCluster.bootstrap(3, { snapshotCount: 10, snapshotCatchUpEntries: 5 });
  const leader = await cluster.leader();
  const [follower, other] = cluster.members.filter((member) => member !== leader);
  return { cluster, leader, follower, other };
}

function warnings({ lines }: VirtualMember): unknown[] {
  return lines.filter((line) => line.includes("is making no progress")).map((line): unknown => JSON.parse(line));
}

test("a restarted follower needs a snapshot, but its peer URL accepts no connections", async () => {
  const { cluster, leader, follower, other } = await start();
  const { scheduler, internet } = cluster;
  cluster.crash(follower);
  for (let count = 1; count <= 250; count++) await cluster.run(put(leader.member, "key", `${count}`));
  await scheduler.runFor(15_000);
  expect(warnings(leader)).toMatchObject([{ reason: "the follower is down or unreachable" }]);

  await cluster.run(cluster.start(follower));
  const address = `${follower.host}:2380`;
  const listener = internet.listeners.get(address)!;
  internet.listeners.delete(address);
  await scheduler.runFor(25_000);
  expect(follower.member.isReady).toBe(false);
  expect(warnings(follower)).toMatchObject([
    { reason: "the leader has not connected to this member's peer URL, so it cannot send a snapshot" },
  ]);
  expect(warnings(leader)[1]).toMatchObject({
    reason: "the follower is running, but the leader cannot connect to its peer URL",
    error: expect.stringContaining("connection refused") as string,
  });
  expect(leader.hasLogged("sent merged snapshot")).toBe(false);

  internet.listeners.set(address, listener);
  await scheduler.runFor(3_000);
  expect([follower.member.isReady, get(follower.member, "key")]).toEqual([true, "250"]);
  expect([leader, follower].map((member) => member.hasLogged("making progress again"))).toEqual([true, true]);
  expect(warnings(other)).toEqual([]);
});

test("a follower's disk stalls", async () => {
  const { cluster, leader, follower } = await start();
  follower.platform.disk.times.isSyncStalled = true;
  await cluster.run(put(leader.member, "key", "value"));
  await cluster.scheduler.runFor(10_000);
  expect(warnings(follower)).toMatchObject([{ reason: "a WAL write has not completed" }]);
  expect(warnings(leader)).toMatchObject([{ reason: expect.stringContaining("acknowledges no entries") as string }]);
});

test("a partitioned member logs why it cannot reach each peer", async () => {
  const { cluster, leader, follower, other } = await start();
  for (const { host } of [leader, other]) cluster.internet.cut(follower.host, host);
  await cluster.scheduler.runFor(45_000);
  const timeout = expect.stringContaining("timed out") as string;
  expect(warnings(follower)[1]).toMatchObject({ reason: "no leader is known", "peer-errors": [timeout, timeout] });
});

test("a healthy cluster logs no stall, whether idle or busy", async () => {
  const { cluster, leader } = await start();
  await cluster.scheduler.runFor(10_000);
  for (let count = 0; count < 50; count++) {
    await cluster.run(put(leader.member, "key", "value"));
    await cluster.scheduler.runFor(200);
  }
  expect(cluster.members.flatMap(warnings)).toEqual([]);
});
