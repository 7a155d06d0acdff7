import { expect, test } from "vitest";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

test("a new leader renews no lease before it has applied its predecessor's revocations", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 2n });
  await cluster.scheduler.runFor(300);
  // The follower's unapplied log becomes: a put, the empty entry of another term, the revocation, its own empty entry.
  const resume = follower.pauseApply();
  await leader.call(methods.put, { key: Buffer.from("k") });
  await cluster.run(leader.member.moveLeader(other.member.memberId));
  await cluster.scheduler.runUntil(() => !other.member.lessor.has(7n));
  await cluster.run(other.member.moveLeader(follower.member.memberId));
  const { lessor } = follower.member;
  let wasPrimary: boolean | undefined;
  lessor.onRevoked = () => (wasPrimary = lessor.isPrimary);
  resume();
  await cluster.scheduler.runUntil(() => !lessor.has(7n) && lessor.isPrimary);
  expect(wasPrimary).toBe(false);
});

test("a revocation that a leadership transfer delays is not forwarded to the new leader", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 2n });
  await cluster.scheduler.runFor(1_900);
  // The transfer starts before the lease expires, and cannot complete until the revocation has been decided.
  cluster.internet.cut(leader.virtual.host, follower.virtual.host);
  const moved = leader.member.moveLeader(follower.member.memberId);
  await cluster.scheduler.runUntil(() => leader.member.counters.proposalsPending > 0);
  cluster.internet.healAll();
  await cluster.run(moved);
  await cluster.scheduler.runFor(1_000);
  expect(follower.member.lessor.has(7n)).toBe(true);
});

test("a former leader does not report a lease as missing that its successor has granted", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  for (const { virtual } of [follower, other]) cluster.internet.cut(leader.virtual.host, virtual.host);
  const ttl = leader.send(methods.leaseTimeToLive, { ID: 7n });
  await cluster.leader([follower.virtual, other.virtual]);
  await follower.call(methods.leaseGrant, { ID: 7n, TTL: 600n });
  cluster.internet.healAll();
  expect((await cluster.run(ttl)).grantedTTL).toBe(600n);
});

test("a former leader does not report a lease that its successor has revoked", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 600n });
  for (const { virtual } of [follower, other]) cluster.internet.cut(leader.virtual.host, virtual.host);
  await cluster.scheduler.runFor(900);
  expect(leader.member.lessor.isPrimary).toBe(true);
  const ttl = leader.send(methods.leaseTimeToLive, { ID: 7n });
  await cluster.leader([follower.virtual, other.virtual]);
  await follower.call(methods.leaseRevoke, { ID: 7n });
  cluster.internet.healAll();
  expect((await cluster.run(ttl)).TTL).toBe(-1n);
});

test("an expiry does not revoke a new lease with the same ID that the leader has not applied", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 2n });
  // The leader confirms the expiry with a ReadIndex. The client's entries enter its log during that round trip.
  const { lessor } = leader.member;
  const takeExpired = lessor.takeExpired.bind(lessor);
  let regranted: Promise<unknown> | undefined;
  let resume = (): void => undefined;
  lessor.takeExpired = (nowMs, limit) => {
    const expired = takeExpired(nowMs, limit);
    if (expired.length > 0 && regranted === undefined) {
      resume = leader.pauseApply();
      void leader.send(methods.leaseRevoke, { ID: 7n });
      regranted = leader.send(methods.leaseGrant, { ID: 7n, TTL: 600n });
    }
    return expired;
  };
  cluster.internet.delayMs = 20;
  await cluster.scheduler.runUntil(() => regranted !== undefined);
  await cluster.scheduler.runFor(500);
  resume();
  await cluster.run(regranted!);
  await cluster.scheduler.runFor(1_000);
  expect(follower.member.lessor.lookup(7n)?.ttlSeconds).toBe(600);
});

test("a checkpoint that is in flight during a renewal does not shorten the lease under the next leader", async () => {
  const { cluster, leader, follower } = await startServedCluster({ leaseCheckpoint: true });
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 315n });
  await cluster.scheduler.runFor(299_000);
  const resume = leader.pauseApply();
  await cluster.scheduler.runUntil(() => leader.member.counters.proposalsPending > 0);
  const renewed = new Promise((resolve) => leader.member.renewLease(7n, (_, ttlSeconds) => resolve(ttlSeconds)));
  await cluster.scheduler.runFor(100);
  resume();
  expect(await cluster.run(renewed)).toBe(315);
  await cluster.run(leader.member.moveLeader(follower.member.memberId));
  expect((await follower.call(methods.leaseTimeToLive, { ID: 7n })).TTL).toBeGreaterThan(300n);
});
