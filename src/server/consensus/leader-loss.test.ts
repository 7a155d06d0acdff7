/** Followers replace a leader early only if its process is gone and its leader lease has ended. */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { VirtualCluster, type VirtualMember } from "../../../test/support/virtual-cluster.ts";
import { methods } from "../../client/methods.ts";
import { LeaderLoss } from "./leader-loss.ts";

const key = Buffer.from("k");
/** The election timeout, less the age of the last heartbeat and one tick. */
const timeoutMsMin = 800;

function kill(cluster: VirtualCluster, target: VirtualMember): void {
  cluster.crash(target);
  cluster.internet.leave(target.host, "killed");
}

async function msUntilReplaced(cluster: VirtualCluster, leader: VirtualMember): Promise<number> {
  const startedMs = cluster.scheduler.nowMs;
  await cluster.leader(cluster.members.filter((member) => member !== leader));
  return cluster.scheduler.nowMs - startedMs;
}

test("writes, reads and lease queries at the followers succeed within 400 ms of the leader's crash", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  const { ID } = await follower.call(methods.leaseGrant, { TTL: 60n });
  const startedMs = cluster.scheduler.nowMs;
  const forwarded = follower.send(methods.put, { key });
  kill(cluster, leader.virtual);
  await cluster.scheduler.runFor(50);
  const later = [
    other.send(methods.put, { key }),
    other.send(methods.range, { key }),
    other.send(methods.leaseTimeToLive, { ID }),
  ];
  await cluster.run(Promise.all([forwarded, ...later]));
  expect(cluster.scheduler.nowMs - startedMs).toBeLessThan(400);
  expect((await other.call(methods.range, { key })).kvs[0].version).toBe(2n);
});

test.each([3, 5].flatMap((size) => [1, 40].map((delayMs) => ({ size, delayMs }))))(
  "$size members with a delay of $delayMs ms need one early election for each crash",
  async ({ size, delayMs }) => {
    const cluster = await VirtualCluster.bootstrap(size);
    const { members, internet, scheduler } = cluster;
    for (const from of members)
      for (const to of members) Object.assign(internet.link(from.host, to.host), { delayMs, jitterMs: delayMs });
    for (let round = 0; round < 5; round++) {
      await scheduler.runFor(2000 + 17 * round);
      const leader = await cluster.leader();
      const { term } = leader.member.raft;
      kill(cluster, leader);
      expect(await msUntilReplaced(cluster, leader)).toBeLessThan(450 + 16 * delayMs);
      await cluster.run(cluster.start(leader));
      expect((await cluster.leader()).member.raft.term).toBe(term + 1);
    }
  },
);

test("followers wait for the leader's lease, which may be longer than their own", async () => {
  const { cluster, follower: slow } = await startServedCluster();
  await slow.restart({ heartbeatIntervalMs: 200, electionTimeoutMs: 2000 });
  await cluster.scheduler.runFor(1000);
  await cluster.run((await cluster.leader()).member.moveLeader(slow.member.memberId));
  await slow.call(methods.range, { key });
  kill(cluster, slow.virtual);
  const ms = await msUntilReplaced(cluster, slow.virtual);
  expect(ms).toBeGreaterThan(600);
  expect(ms).toBeLessThan(timeoutMsMin);
});

test("a leader that announces no lease is replaced after the timeout, and later writes wait for that", async () => {
  onTestFinished(
    wrap(LeaderLoss.prototype, "streamOpened", function (this: LeaderLoss, streamOpened, id) {
      streamOpened.call(this, id, undefined);
    }),
  );
  const { cluster, leader, follower } = await startServedCluster();
  kill(cluster, leader.virtual);
  await cluster.scheduler.runFor(1);
  const put = follower.send(methods.put, { key });
  const update = follower.member.changes.update(follower.member.memberId, [follower.virtual.peerUrl]);
  expect(await msUntilReplaced(cluster, leader.virtual)).toBeGreaterThan(timeoutMsMin);
  await cluster.run(Promise.all([put, update]));
});

test("there is no early election without pre-votes", async () => {
  const { cluster, leader } = await startServedCluster({ preVote: false });
  kill(cluster, leader.virtual);
  expect(await msUntilReplaced(cluster, leader.virtual)).toBeGreaterThan(timeoutMsMin);
});

test("a silent leader that does not refuse connections keeps its term after a reset", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  const { term } = leader.member.raft;
  cluster.internet.reset(leader.virtual.host);
  for (const peer of [follower, other]) cluster.internet.cut(leader.virtual.host, peer.virtual.host);
  await cluster.scheduler.runFor(500);
  cluster.internet.healAll();
  await cluster.scheduler.runFor(3000);
  expect((await cluster.leader()).member.raft.term).toBe(term);
});

test("one follower whose connections are refused deposes nobody", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  const { internet } = cluster;
  const { term } = leader.member.raft;
  internet.link(follower.virtual.host, leader.virtual.host).dials = "refused";
  internet.link(leader.virtual.host, follower.virtual.host).dials = "refused";
  internet.reset(follower.virtual.host);
  await cluster.scheduler.runFor(1);
  const put = follower.send(methods.put, { key });
  await cluster.scheduler.runFor(3000);
  expect(follower.virtual.hasLogged("leader refuses connections")).toBe(true);
  internet.healAll();
  await cluster.run(put);
  expect((await cluster.leader()).member.raft.term).toBe(term);
});

test("a voter that restarts within the leader lease does not end it early", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  const { internet, scheduler } = cluster;
  for (const { virtual } of [follower, other]) {
    internet.link(virtual.host, leader.virtual.host).dials = "refused";
    internet.link(leader.virtual.host, virtual.host).dials = "refused";
  }
  await leader.call(methods.range, { key });
  internet.reset(follower.virtual.host);
  await scheduler.runFor(250);
  await leader.call(methods.range, { key });
  const confirmedMs = scheduler.nowMs;
  kill(cluster, other.virtual);
  await cluster.run(cluster.start(other.virtual));
  await msUntilReplaced(cluster, leader.virtual);
  expect(follower.virtual.hasLogged("leader refuses connections")).toBe(true);
  expect(scheduler.nowMs - confirmedMs).toBeGreaterThan(300);
});

test("a read that was lost in a reset is repeated when the leader is heard again", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  const { internet, scheduler } = cluster;
  internet.cutOneWay(leader.virtual.host, follower.virtual.host);
  const read = follower.send(methods.range, { key });
  await scheduler.runFor(10);
  internet.reset(follower.virtual.host);
  internet.healAll();
  const resetMs = scheduler.nowMs;
  await cluster.run(read);
  expect(scheduler.nowMs - resetMs).toBeLessThan(250);
});

test("a stream between the survivors that keeps ending does not prevent the regular election", async () => {
  const { cluster, leader } = await startServedCluster();
  onTestFinished(
    wrap(LeaderLoss.prototype, "ignores", function (this: LeaderLoss, ignores, message) {
      this.streamEnded(message.from, () => Promise.resolve(false));
      return ignores.call(this, message);
    }),
  );
  kill(cluster, leader.virtual);
  await cluster.scheduler.runFor(4000);
  expect(cluster.members.filter((member) => member !== leader.virtual && member.isLeader)).toHaveLength(1);
});
