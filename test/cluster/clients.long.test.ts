/** What clients observe when a member fails or raises an alarm. */
import { setTimeout } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { methods } from "../../src/client/methods.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { fetchSorted } from "../support/minority.ts";
import { program, runAsync } from "../support/process.ts";
import { checkWatchAcrossLeaderLoss } from "../support/watch-across-leader-loss.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

const threeMembers = [undefined, undefined, undefined];
const endpointsOf = ({ members }: TestCluster): string[] => members.map(({ endpoint }) => endpoint);

test("an alarm raised by one member is reported and enforced by all members until it is disarmed", async () => {
  cluster = await TestCluster.bootstrap(threeMembers, ["--quota-backend-bytes=4194304"]);
  const [first, second, third] = cluster.members;
  const value = new Uint8Array(1 << 20);
  const fill = async (): Promise<void> => {
    for (let count = 0; count < 64; count++) {
      await withClient(first.endpoint, (client) => put(client, `fill/${count}`, value));
    }
  };
  await expect(fill()).rejects.toThrow("etcdserver: mvcc: database space exceeded");
  const alarmsAt = (member: ClusterMember): Promise<number[]> =>
    withClient(member.endpoint, async (client) => {
      const { alarms } = await client.call(methods.alarm, { action: 0, memberID: 0n, alarm: 0 });
      return alarms.map(({ alarm }) => alarm);
    });
  for (const member of [first, second, third]) {
    await eventually(`${member.name} reports the alarm`, async () => {
      expect(await alarmsAt(member)).toContain(AlarmType.NoSpace);
    });
    await expect(withClient(member.endpoint, (client) => put(client, "k", "v"))).rejects.toThrow("space exceeded");
    expect(await fetchSorted(member, "/health")).toEqual({
      status: 503,
      body: '{"health":"false","reason":"ALARM NOSPACE"}',
    });
    expect((await fetchSorted(member, "/health?exclude=NOSPACE")).status).toBe(200);
  }
  await withClient(second.endpoint, async (client) => {
    const { header } = await client.call(methods.deleteRange, { key: bytes("fill/"), rangeEnd: bytes("fill0") });
    await client.call(methods.compact, { revision: header?.revision ?? 0n, physical: true });
  });
  for (const member of [first, second, third]) {
    // The response to a physical compaction covers only the member that served it.
    await eventually(`${member.name} has compacted`, async () => {
      const { dbSizeInUse } = await withClient(member.endpoint, (client) => client.call(methods.status, {}));
      expect(dbSizeInUse).toBeLessThan(value.length);
    });
    await withClient(member.endpoint, (client) => client.call(methods.defragment, {}));
  }
  const disarm = ["--endpoints", second.endpoint, "alarm", "disarm"];
  expect(await runAsync(program("etcdctl"), disarm)).toMatchObject({ code: 0 });
  for (const member of [first, second, third]) {
    await eventually(`${member.name} accepts writes again`, async () => {
      await withClient(member.endpoint, (client) => put(client, "k", "v"));
      expect(await fetchSorted(member, "/health")).toEqual({ status: 200, body: '{"health":"true","reason":""}' });
    });
  }
});

test("a watch receives every event exactly once when the leader is killed, in the library and in etcdctl", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  await checkWatchAcrossLeaderLoss(cluster, program("etcdctl"));
});

test("a lease survives a leader change with its full TTL, and expires under the new leader", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const leader = await cluster.leader();
  const ttlSeconds = 5;
  const id = await withClient(leader.endpoint, async (client) => {
    const { ID } = await client.call(methods.leaseGrant, { TTL: BigInt(ttlSeconds) });
    await put(client, "leased", "v", ID);
    return ID;
  });
  await leader.kill();
  await cluster.leader();
  const electedMs = performance.now();
  const survivor = cluster.running();
  await withClient(survivor.endpoint, async (client) => {
    const { TTL } = await client.call(methods.leaseTimeToLive, { ID: id, keys: true });
    expect(Number(TTL)).toBeGreaterThanOrEqual(ttlSeconds - 2);
    await eventually("the key is deleted", async () => {
      expect((await client.call(methods.range, { key: bytes("leased") })).kvs).toEqual([]);
    });
  });
  expect(performance.now() - electedMs).toBeGreaterThan((ttlSeconds - 2) * 1_000);
});

test("a resumed former leader neither renews a lease locally nor revokes a lease that the new leader has renewed", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const former = await cluster.leader();
  const ttlSeconds = 4;
  const id = await withClient(former.endpoint, async (client) => {
    const { ID } = await client.call(methods.leaseGrant, { TTL: BigInt(ttlSeconds) });
    await put(client, "kept", "v", ID);
    return ID;
  });
  former.process?.signal("SIGSTOP");
  const awake = cluster.running(former);
  await eventually("another member is the leader", async () => {
    const { leaderId } = await awake.status();
    expect([0n, (await idOf(former))!]).not.toContain(leaderId);
  });
  const keepAlive = async (member: ClusterMember): Promise<bigint> => renewOnce(member, id);
  // Keep renewing for longer than the TTL.
  const startMs = performance.now();
  while (performance.now() - startMs < 1_250 * ttlSeconds) {
    expect(await keepAlive(awake)).toBe(BigInt(ttlSeconds));
    await setTimeout(ttlSeconds * 100);
  }
  former.process?.signal("SIGCONT");
  expect(await keepAlive(former)).toBe(BigInt(ttlSeconds));
  await eventually("the former leader is a follower", async () =>
    expect((await former.status()).leaderId).not.toBe(await idOf(former)),
  );
  expect(
    await withClient(
      awake.endpoint,
      async (client) => (await client.call(methods.range, { key: bytes("kept") })).count,
    ),
  ).toBe(1n);
});

async function idOf(member: ClusterMember): Promise<bigint | undefined> {
  const other = cluster?.running(member);
  if (other === undefined) return undefined;
  const { members } = await withClient(other.endpoint, (client) => client.call(methods.memberList, {}));
  return members.find(({ name }) => name === member.name)?.ID;
}

/** @returns the TTL after the renewal. */
function renewOnce(member: ClusterMember, id: bigint): Promise<bigint> {
  return withClient(member.endpoint, async (client) => {
    const stream = await client.open(methods.leaseKeepAlive);
    await stream.send({ ID: id });
    for await (const { TTL } of stream) return TTL;
    throw new Error("the stream ended without a response");
  });
}

test("etcdctl fails over to the next endpoint when the first is suspended or killed", async () => {
  cluster = await TestCluster.bootstrap(threeMembers);
  const endpoints = endpointsOf(cluster);
  const [first] = cluster.members;
  const etcdctl = (...args: string[]) => runAsync(program("etcdctl"), ["--endpoints", endpoints.join(), ...args]);
  expect(await etcdctl("put", "k", "v")).toMatchObject({ code: 0, stdout: "OK\n" });
  first.process?.signal("SIGSTOP");
  await eventually("the peers have elected a leader", async () => {
    const { leaderId } = await cluster!.members[1].status();
    expect([0n, await idOf(first)]).not.toContain(leaderId);
  });
  // The kernel still accepts connections for the suspended process.
  for (let count = 0; count < 3; count++)
    expect(await etcdctl("get", "k")).toMatchObject({ code: 0, stdout: "k\nv\n" });
  first.process?.signal("SIGCONT");
  await first.kill();
  await eventually("a write succeeds", async () => expect(await etcdctl("put", "k", "w")).toMatchObject({ code: 0 }));
  expect(await etcdctl("get", "k")).toMatchObject({ code: 0, stdout: "k\nw\n" });
});
