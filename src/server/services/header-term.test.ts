/** Clients such as Patroni reject a response whose term is lower than one that they have seen, to avoid stale data. */
import { expect, test, vi } from "vitest";
import { recipes } from "../../../test/support/recipe-methods.ts";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

const key = Buffer.from("k");

test("a member reports a new term only once it has applied the entries of earlier terms", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  const terms = async (): Promise<Set<bigint | undefined>> => {
    const watch = follower.stream(methods.watch);
    watch.send({ createRequest: { key } });
    const status = await follower.call(methods.status, {});
    const responses = [
      status,
      await cluster.run(watch.next()),
      await follower.call(methods.range, { key, serializable: true }),
      await follower.call(methods.memberList, {}),
      await follower.call(methods.leaseList, {}),
    ];
    return new Set([status.raftTerm, ...responses.map(({ header }) => header?.raftTerm)]);
  };
  const before = await leader.call(methods.put, { key });
  const resume = follower.pauseApply();
  await leader.call(methods.put, { key });
  await cluster.run(leader.member.moveLeader(other.member.memberId));
  const after = await other.call(methods.put, { key });
  await cluster.scheduler.runUntil(() => follower.member.raft.term === other.member.raft.term);
  expect(after.header?.raftTerm).not.toBe(before.header?.raftTerm);
  expect(await terms()).toEqual(new Set([before.header?.raftTerm]));
  resume();
  await follower.call(methods.range, { key });
  expect(await terms()).toEqual(new Set([after.header?.raftTerm]));
});

test("a Campaign that waits across an election has the term of its revision", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  for (const ID of [1n, 2n]) await leader.call(methods.leaseGrant, { ID, TTL: 600n });
  const first = await leader.call(recipes.campaign, { name: key, lease: 1n });
  const second = follower.send(recipes.campaign, { name: key, lease: 2n });
  await cluster.scheduler.runFor(100);
  await cluster.run(leader.member.moveLeader(other.member.memberId));
  await other.call(recipes.resign, { leader: first.leader });
  expect((await cluster.run(second)).header).toMatchObject({ revision: 3n, raftTerm: first.header?.raftTerm });
});

test("a renewal that waits for a leader has the term of its revision", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  const { header } = await leader.call(methods.leaseGrant, { ID: 1n, TTL: 600n });
  for (const peer of [follower, other]) cluster.internet.cut(leader.virtual.host, peer.virtual.host);
  await cluster.leader([follower.virtual, other.virtual]);
  await other.call(methods.put, { key });
  let renewed!: () => void;
  vi.spyOn(leader.member, "renewLease").mockImplementation((_, done) => (renewed = () => done(undefined, 600)));
  const renewals = leader.stream(methods.leaseKeepAlive);
  renewals.send({ ID: 1n });
  await cluster.scheduler.runFor(100);
  cluster.internet.healAll();
  await leader.call(methods.range, { key });
  renewed();
  expect((await cluster.run(renewals.next())).header).toEqual(header);
});
