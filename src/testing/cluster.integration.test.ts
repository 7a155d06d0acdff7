import { expect, test } from "vitest";
import type { Client } from "../client/api/index.ts";
import { startCluster, type TestCluster } from "./index.ts";

test("with the manual clock, a cluster elects a leader, serves requests and loses no data when the leader crashes", async () => {
  await using cluster = await startCluster({ size: 3, seed: 7, clock: "manual" });
  expect(await cluster.run(cluster.client.put("greeting", "hello"))).toEqual({ revision: 2 });
  const first = cluster.leader();
  cluster.crash(first);
  expect(first.isRunning).toBe(false);
  await cluster.advance(5_000);
  const second = cluster.leader();
  expect(second).not.toBe(first);
  expect(second.term).toBeGreaterThan(2);
  expect(await cluster.run(second.client.get("greeting"))).toMatchObject({ value: "hello" });
  await cluster.restart(first);
  expect(await cluster.run(first.client.get("greeting"))).toMatchObject({ value: "hello" });
});

test("the same seed reproduces a run, and different seeds give different runs", async () => {
  const runScenario = async (seed: number): Promise<string> => {
    await using cluster = await startCluster({ size: 3, seed, clock: "manual" });
    const seen: unknown[] = [];
    for (let round = 0; round < 3; round++) {
      seen.push(await cluster.run(cluster.client.put("round", `${round}`)), cluster.leader().name);
      const leader = cluster.leader();
      cluster.crash(leader);
      await cluster.advance(3_000);
      await cluster.restart(leader);
      seen.push(cluster.members.map(({ term, isLeader }) => [term, isLeader]));
    }
    return JSON.stringify(seen);
  };
  expect(await runScenario(3)).toBe(await runScenario(3));
  expect(new Set(await Promise.all([runScenario(4), runScenario(5), runScenario(6)])).size).toBeGreaterThan(1);
});

test("a minority serves no linearizable read, and catches up after the partition heals", async () => {
  await using cluster = await startCluster({ size: 5, seed: 2, clock: "manual" });
  await cluster.run(cluster.client.put("x", "old"));
  const [cutOff] = cluster.followers();
  const leader = cluster.leader();
  cluster.partition(cutOff, leader);
  await cluster.advance(5_000);
  const majority = cluster.leader();
  expect([cutOff, leader]).not.toContain(majority);
  await cluster.run(majority.client.put("x", "new"));
  await expect(cluster.run(cutOff.client.get("x"))).rejects.toThrow(/timed out|no leader|deadline|within/);
  cluster.heal();
  await cluster.advance(3_000);
  expect(await cluster.run(cutOff.client.get("x"))).toMatchObject({ value: "new" });
});

test("with the real clock, members listen on real ports and keep serving after the leader crashes", async () => {
  await using cluster = await startCluster({ size: 3 });
  const watch = await cluster.client.watch({ prefix: "k" });
  await cluster.client.put("k1", "a");
  const leader = cluster.leader();
  cluster.crash(leader);
  await expect.poll(() => cluster.members.some(({ isLeader }) => isLeader), { timeout: 30_000 }).toBe(true);
  await cluster.leader().client.put("k2", "b");
  await cluster.restart(leader);
  expect(await leader.client.get("k2")).toMatchObject({ value: "b" });
  for (const key of ["k1", "k2"]) expect((await watch.next()).value).toMatchObject({ key });
});

test.each(["manual", "real"] as const)("with the %s clock, waitForLeader returns the next leader", async (clock) => {
  await using cluster = await startCluster({ size: 3, clock });
  const first = await cluster.waitForLeader();
  expect(first).toBe(cluster.leader());
  cluster.crash(first);
  const second = await cluster.waitForLeader();
  expect(second).not.toBe(first);
  expect(cluster.leader()).toBe(second);
  cluster.partition(second);
  await expect(cluster.waitForLeader()).rejects.toThrow("1 of 3 members are running and connected, quorum is 2");
  cluster.heal();
  await cluster.waitForLeader();
  cluster.crash(second);
  await expect(cluster.waitForLeader()).rejects.toThrow("1 of 3 members are running");
});

test("a request after a leader crash is served by the next leader", async () => {
  await using cluster = await startCluster({ size: 3 });
  await cluster.client.put("k", "before");
  const first = cluster.leader();
  cluster.crash(first);
  expect(await cluster.client.put("k", "after")).toEqual({ revision: 3 });
  expect(await cluster.leader().client.get("k")).toMatchObject({ value: "after" });
});

test("with the manual clock, members have reserved .invalid host names", async () => {
  await using cluster = await startCluster({ clock: "manual" });
  expect(cluster.members.map(({ endpoint }) => new URL(endpoint).hostname)).toEqual([
    "m1.invalid",
    "m2.invalid",
    "m3.invalid",
  ]);
});

test("flags can override the Raft timing", async () => {
  await using cluster = await startCluster({ size: 1, flags: ["--heartbeat-interval=150"] });
  expect(await cluster.client.put("k", "v")).toEqual({ revision: 2 });
});

test("a member of a closed cluster cannot be restarted", async () => {
  const cluster = await startCluster({ clock: "manual" });
  await cluster.close();
  await cluster.close();
  await expect(cluster.restart(cluster.members[0])).rejects.toThrow("Cannot restart m1: its cluster was closed");
});

test("an invalid size is rejected", async () => {
  await expect(startCluster({ size: 0 })).rejects.toThrow(
    "Cannot start a cluster of 0 members: the size must be 1 to 9",
  );
});

/**
 * A lock implemented as a key with a lease. The holder is paused for longer than the lease's TTL while it updates a
 * counter.
 */
async function runWithPausedHolder(cluster: TestCluster, work: Work): Promise<string | undefined> {
  const { client } = cluster;
  await cluster.run(client.put("counter", "0"));
  const lock = async (): Promise<void> => {
    const lease = await cluster.run(client.grantLease(5));
    while (!(await cluster.run(putIf(client, "lock", 0, "held", lease.id)))) await cluster.advance(500);
  };
  await lock();
  const seen = await cluster.run(client.get("counter"));
  await cluster.advance(10_000); // the first holder is paused, and its lease expires
  await lock();
  const second = await cluster.run(client.get("counter"));
  await cluster.run(work(client, second?.value, second?.modRevision));
  await cluster.run(work(client, seen?.value, seen?.modRevision)); // it resumes, unaware that it lost the lock
  return (await cluster.run(client.get("counter")))?.value;
}

async function putIf(
  client: Client,
  key: string,
  modRevision: number,
  value: string,
  lease?: bigint,
): Promise<boolean> {
  return (await client.txn({ compare: [{ key, modRevision }], success: [{ put: key, value, lease }] })).succeeded;
}

type Work = (client: Client, value: string | undefined, revision: number | undefined) => Promise<unknown>;

test("a naive lock loses an update, and a revision check detects the lost lock", async () => {
  await using cluster = await startCluster({ size: 3, seed: 1, clock: "manual" });
  const naive: Work = (client, value) => client.put("counter", `${Number(value) + 10}`);
  const seen: string[] = [];
  const checked: Work = async (client, value, revision = 0) => {
    const done = await putIf(client, "counter", revision, `${Number(value) + 10}`);
    seen.push(done ? "done" : "refused: the lock was lost");
  };
  // Both holders add 10, so one update is lost.
  expect(await runWithPausedHolder(cluster, naive)).toBe("10");
  await cluster.run(cluster.client.delete("lock"));
  expect(await runWithPausedHolder(cluster, checked)).toBe("10");
  expect(seen).toEqual(["done", "refused: the lock was lost"]);
});
