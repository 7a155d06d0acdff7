/** The remaining TTL of long leases after a leader change, in virtual time. */
import { expect, test } from "vitest";
import { LeaseGrantRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { propose } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

const id = 7n;
const ttlSeconds = 3_600;
/** Slightly more than two checkpoint intervals of five minutes. */
const agedMs = 640_000;

/** Grants a lease, lets it age, and crashes the leader. @returns the cluster and its new leader. */
async function afterLeaderLoss(leaseCheckpoint: boolean): Promise<[VirtualCluster, VirtualMember]> {
  const cluster = await VirtualCluster.bootstrap(3, { leaseCheckpoint });
  const { member } = await cluster.leader();
  const request = LeaseGrantRequest.encode({ ID: id, TTL: BigInt(ttlSeconds) }).finish();
  await cluster.run(propose(member, "leaseGrant", request));
  await cluster.scheduler.runFor(agedMs);
  const lost = await cluster.leader();
  cluster.crash(lost);
  const survivors = cluster.members.filter((each) => each !== lost);
  return [cluster, await cluster.leader(survivors)];
}

async function secondsLeft(cluster: VirtualCluster, { member }: VirtualMember): Promise<number> {
  return (await cluster.run(member.leaseTimeToLive(id, false))).ttlSeconds;
}

test("without checkpoints a lease gets its full TTL under the new leader", async () => {
  const [cluster, next] = await afterLeaderLoss(false);
  expect(await secondsLeft(cluster, next)).toBeGreaterThan(ttlSeconds - 5);
});

test("with checkpoints a lease keeps the checkpointed TTL, also after a restart, and a renewal restores the full TTL", async () => {
  const [cluster, next] = await afterLeaderLoss(true);
  const remaining = await secondsLeft(cluster, next);
  expect(remaining).toBeLessThanOrEqual(ttlSeconds - 600 + 2);
  expect(remaining).toBeGreaterThan(ttlSeconds - 610);

  for (const each of cluster.members) if (each.member.raft.leaderId !== undefined) cluster.crash(each);
  await cluster.run(Promise.all(cluster.members.map((each) => cluster.start(each))));
  await cluster.run(Promise.all(cluster.members.map(({ member }) => member.whenReady())));
  const last = await cluster.leader();
  expect(await secondsLeft(cluster, last)).toBeLessThanOrEqual(ttlSeconds - 600 + 2);

  const renewed = new Promise<number>((resolve, reject) => {
    last.member.renewLease(id, (error, ttl) => (error === undefined ? resolve(ttl) : reject(error)));
  });
  expect(await cluster.run(renewed)).toBe(ttlSeconds);
  expect(await secondsLeft(cluster, last)).toBeGreaterThan(ttlSeconds - 5);
  cluster.crash(last);
  const others = cluster.members.filter((each) => each !== last);
  expect(await secondsLeft(cluster, await cluster.leader(others))).toBeGreaterThan(ttlSeconds - 5);
});

test("a partitioned leader forwards a renewal to the new leader once the partition heals", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const former = await cluster.leader();
  const request = LeaseGrantRequest.encode({ ID: id, TTL: 20n }).finish();
  await cluster.run(propose(former.member, "leaseGrant", request));
  // Wait for the leader lease from the ReadIndex at startup to expire.
  await cluster.scheduler.runFor(1_000);
  const others = cluster.members.filter((each) => each !== former);
  for (const other of others) cluster.internet.cut(former.host, other.host);
  const outcome = new Promise<string>((resolve) => {
    former.member.renewLease(id, (error, ttl) => resolve(error?.reason ?? String(ttl)));
  });
  // A leader without a quorum must not confirm the renewal.
  let result: string | undefined;
  void outcome.then((text) => (result = text));
  await cluster.scheduler.runFor(900);
  expect(result).toBeUndefined();
  await cluster.leader(others);
  for (const other of others) cluster.internet.heal(former.host, other.host);
  expect(await cluster.run(outcome)).toMatch(/^(20|notPrimaryLessor)$/);
});
