/** The basic behavior of a three-member cluster of real processes. */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, get, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

const threeMembers = [undefined, undefined, undefined];
const manyKeys = (count: number): string[] => Array.from({ length: count }, (_, index) => `many/${index}`);

function expectAllEqual<T>(values: readonly T[]): T {
  for (const value of values) expect(value).toEqual(values[0]);
  return values[0];
}

test("writes through any member reach all members, continue after the leader is killed, and reach it after its restart", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const [first, second, third] = cluster.members;
  for (const member of cluster.members) {
    await withClient(member.endpoint, (client) => put(client, `through/${member.name}`, member.name));
  }
  for (const member of cluster.members) {
    for (const { name } of [first, second, third]) {
      expect(await withClient(member.endpoint, (client) => get(client, `through/${name}`))).toBe(name);
    }
  }
  expectAllEqual(await cluster.hashes());

  const leader = await cluster.leader();
  await leader.kill();
  const survivor = cluster.running();
  await cluster.leader();
  await withClient(survivor.endpoint, async (client) => {
    for (const key of manyKeys(50)) await put(client, key, "while one is away");
  });
  await cluster.start(leader);
  expect(await withClient(leader.endpoint, (client) => get(client, "many/49"))).toBe("while one is away");
  expectAllEqual(await cluster.hashes());
});

test("a member that lags behind the compacted log receives a snapshot, which survives a restart", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, ["--snapshot-count=200", "--snapshot-catchup-entries=50"]);
  const leader = await cluster.leader();
  const lagging = cluster.running(leader);
  await withClient(leader.endpoint, (client) => put(client, "before", "1"));
  await lagging.kill();
  await withClient(leader.endpoint, async (client) => {
    await client.call(methods.leaseGrant, { ID: 77n, TTL: 3_600n });
    for (let round = 0; round < 30; round++) {
      await Promise.all(manyKeys(100).map((key) => put(client, key, `round ${round}`, 77n)));
    }
  });
  await cluster.start(lagging);
  expect(await withClient(lagging.endpoint, (client) => get(client, "many/99"))).toBe("round 29");
  expect(await lagging.process?.waitForLine("applied snapshot")).toBe(true);
  const lines = lagging.process?.lines.join("\n");
  expect(lines).toContain("saved database snapshot to disk");
  expect(lines).toContain("applySnapshot: opened snapshot backend");
  const metrics = await (await fetch(`${lagging.endpoint}/metrics`)).text();
  expect(metrics).toContain("etcd_snap_db_fsync_duration_seconds_count 1\n");
  expect(metrics).toContain("etcd_snap_db_save_total_duration_seconds_count 1\n");
  expectAllEqual(await cluster.hashes());
  const timeToLive = await withClient(lagging.endpoint, (client) =>
    client.call(methods.leaseTimeToLive, { ID: 77n, keys: true }),
  );
  expect(timeToLive.keys).toHaveLength(100);
  // The snapshot is durable.
  await lagging.stop();
  await cluster.start(lagging);
  expectAllEqual(await cluster.hashes());
});

test("leadership is transferred on request, and before the leader shuts down", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const leader = await cluster.leader();
  const next = cluster.running(leader);
  await cluster.moveLeader(next);
  expect(await cluster.leader()).toBe(next);
  const line = "leadership transfer finished";
  const { process } = next;
  await next.stop();
  expect(process?.lines.some((text) => text.includes(line))).toBe(true);
  await withClient(cluster.running().endpoint, (client) => put(client, "after", "stop"));
});

test("when all members are stopped together, the leader does not wait for a transfer to a stopped member", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  await cluster.leader();
  const processes = cluster.members.map(({ process }) => process);
  await Promise.all(cluster.members.map((member) => member.stop()));
  const lines = processes.flatMap((process) => process?.lines ?? []);
  expect(lines.filter((text) => text.includes("leader transfer took too long"))).toEqual([]);
});

test("a member is replaced and the cluster grows to five; the removed member exits", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const leader = await cluster.leader();
  await withClient(leader.endpoint, (client) => put(client, "k", "v"));
  const replaced = cluster.running(leader);
  const { process } = replaced;
  await eventually("the member may be removed", () => cluster!.remove(replaced));
  expect(await process?.exit()).toBe(1);
  expect(JSON.parse(process?.lines.at(-1) ?? "")).toMatchObject({
    level: "fatal",
    msg: "the member has been permanently removed from the cluster",
    advice: expect.stringContaining("etcdctl member add") as string,
  });

  const fourth = await cluster.join("m4");
  expect(await withClient(fourth.endpoint, (client) => get(client, "k"))).toBe("v");
  const learner = await cluster.join("m5", { isLearner: true });
  expect((await learner.status()).isLearner).toBe(true);
  await expect(withClient(learner.endpoint, (client) => put(client, "x", "y"))).rejects.toThrow(
    "rpc not supported for learner",
  );
  const { memberId } = await learner.status();
  // A follower forwards the promotion to the leader.
  const follower = cluster.running(await cluster.leader());
  await eventually("the learner may be promoted", () =>
    withClient(follower.endpoint, (client) => client.call(methods.memberPromote, { ID: memberId })),
  );
  await eventually("the learner is a voter", async () => {
    expect((await learner.status()).isLearner).toBe(false);
  });
  const counts = await (await fetch(`${(await cluster.leader()).endpoint}/metrics`)).text();
  expect(counts).toMatch(/^etcd_server_learner_promote_successes 1$/m);
  const sixth = await cluster.join("m6");
  await withClient(sixth.endpoint, (client) => put(client, "k", "of five"));
  expectAllEqual(await cluster.hashes());
  const { members } = await withClient(sixth.endpoint, (client) => client.call(methods.memberList, {}));
  expect(members.filter(({ isLearner }) => !isLearner)).toHaveLength(5);
});

test("without a quorum a member rejects linearizable reads and still serves serializable reads", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  await withClient(cluster.members[0].endpoint, (client) => put(client, "k", "v"));
  const [alone, ...others] = cluster.members;
  for (const other of others) await other.kill();
  await eventually("the leader is lost", async () => expect((await alone.status()).leaderId).toBe(0n));
  await withClient(alone.endpoint, async (client) => {
    await expect(
      client.call(methods.range, { key: bytes("k") }, { requireLeader: true, timeoutMs: 2_000 }),
    ).rejects.toThrow(/no leader|deadline/);
    const { kvs } = await client.call(methods.range, { key: bytes("k"), serializable: true });
    expect(kvs).toHaveLength(1);
  });
  const health = await fetch(`${alone.endpoint}/health`);
  expect([health.status, await health.json()]).toEqual([503, { health: "false", reason: "RAFT NO LEADER" }]);
});
