/** Leadership, heartbeats and reads with slow and stalled disks, in virtual time. */
import { expect, onTestFinished, test, vi } from "vitest";
import { PeerTransport } from "../../src/peer/transport.ts";
import { MessageType } from "../../src/wire/raft/types.ts";
import { get, put, readIndex } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

const electionTimeoutMs = 1_000;
const lateHeartbeatLine = "leader failed to send out heartbeat on time";

function peersOf(cluster: VirtualCluster, leader: VirtualMember): VirtualMember[] {
  return cluster.members.filter((member) => member !== leader);
}

async function readOnAll(cluster: VirtualCluster, key: string): Promise<(string | undefined)[]> {
  await cluster.run(Promise.all(cluster.members.map(({ member }) => readIndex(member))));
  return cluster.members.map(({ member }) => get(member, key));
}

test("a leader whose disk stalls transfers leadership within two election timeouts, and remains a follower", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const former = await cluster.leader();
  const peers = peersOf(cluster, former);
  await cluster.run(put(former.member, "before", "1"));
  const { term } = former.member.raft;

  former.platform.disk.times.isSyncStalled = true;
  const stalledAtMs = cluster.scheduler.nowMs;
  // The peers commit this proposal, but the stalled leader does not respond while it is stalled.
  const proposal = put(former.member, "through", "2");
  proposal.catch(() => undefined);
  const next = await cluster.leader(peers);
  expect(cluster.scheduler.nowMs - stalledAtMs).toBeLessThan(2 * electionTimeoutMs);
  expect(former.hasLogged("disk is stalled; transferring leadership")).toBe(true);
  expect(former.member.diskStalls).toEqual({ stalls: 1, transfers: 1, resignations: 0 });

  await cluster.run(put(peers[0].member, "meanwhile", "3"));
  await cluster.run(put(peers[1].member, "meanwhile", "4"));
  await cluster.scheduler.runFor(20 * electionTimeoutMs);
  // The former leader has not disrupted its successor.
  expect(await cluster.leader(peers)).toBe(next);
  expect(next.member.raft.term).toBe(term + 1);
  expect(former.isLeader).toBe(false);
  expect(former.member.counters.diskWaitMs).toBeGreaterThanOrEqual(20 * electionTimeoutMs);
  expect(next.member.counters.diskWaitMs).toBe(0);

  former.platform.disk.resumeSyncs();
  await cluster.run(put(peers[0].member, "after", "5"));
  expect(await readOnAll(cluster, "after")).toEqual(["5", "5", "5"]);
  expect(await readOnAll(cluster, "through")).toEqual(["2", "2", "2"]);
  await cluster.scheduler.runFor(electionTimeoutMs);
  expect(former.hasLogged("the disk has recovered from a stall")).toBe(true);
  expect(former.member.counters.diskWaitMs).toBe(0);
  expect(next.isLeader).toBe(true);
});

test("a stalled leader steps down when its transfers fail, and the cluster recovers when the disks do", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  for (const { platform } of cluster.members) platform.disk.times.isSyncStalled = true;
  put(leader.member, "lost or not", "1").catch(() => undefined);
  await cluster.scheduler.runUntil(() => leader.member.diskStalls.resignations > 0);
  expect(leader.member.diskStalls).toEqual({ stalls: 1, transfers: 2, resignations: 1 });
  expect(leader.isLeader).toBe(false);
  for (const { platform } of cluster.members) platform.disk.resumeSyncs();
  const next = await cluster.leader();
  await cluster.run(put(next.member, "after", "2"));
  expect(await readOnAll(cluster, "after")).toEqual(["2", "2", "2"]);
});

test("a stalled leader keeps leadership and serves reads if its peers cannot form a quorum", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  const [crashed, survivor] = peersOf(cluster, leader);
  await cluster.run(put(leader.member, "key", "value"));
  cluster.crash(crashed);
  // The connection to the crashed peer counts as broken only after a read timeout.
  await cluster.scheduler.runFor(10 * electionTimeoutMs);
  leader.platform.disk.times.isSyncStalled = true;
  put(leader.member, "never", "1").catch(() => undefined);
  await cluster.scheduler.runFor(3 * electionTimeoutMs);
  expect(leader.isLeader).toBe(true);
  expect(leader.member.diskStalls).toEqual({ stalls: 1, transfers: 0, resignations: 0 });
  await cluster.run(readIndex(leader.member));
  await cluster.run(readIndex(survivor.member));
  expect(get(leader.member, "key")).toBe("value");
});

test("a single member remains the leader when its disk stalls", async () => {
  const cluster = await VirtualCluster.bootstrap(1);
  const [{ member, platform }] = cluster.members;
  platform.disk.times.isSyncStalled = true;
  const written = put(member, "key", "value");
  await cluster.scheduler.runFor(5 * electionTimeoutMs);
  expect(member.counters.diskWaitMs).toBeGreaterThan(4 * electionTimeoutMs);
  expect(member.raft.isLeader).toBe(true);
  await cluster.run(readIndex(member));
  platform.disk.resumeSyncs();
  await cluster.run(written);
});

test("fsyncs of 120 ms cause no leader change or late heartbeat, and no read waits for an fsync", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  for (const { platform } of cluster.members) platform.disk.times.syncMs = 120;
  const { term } = leader.member.raft;
  const firstWriteMs = cluster.scheduler.nowMs;
  let isDone = false;
  const writing = (async () => {
    for (let round = 0; round < 50; round++) await put(leader.member, "key", String(round));
    isDone = true;
  })();
  let longestReadMs = 0;
  const reading = (async () => {
    while (!isDone) {
      const startedMs = cluster.scheduler.nowMs;
      await readIndex(leader.member);
      longestReadMs = Math.max(longestReadMs, cluster.scheduler.nowMs - startedMs);
      await new Promise<void>((resolve) => leader.platform.clock.setTimer(resolve, 7));
    }
  })();
  await cluster.run(Promise.all([writing, reading]));
  expect(cluster.scheduler.nowMs - firstWriteMs).toBeGreaterThanOrEqual(50 * 120);
  expect(longestReadMs).toBeLessThan(5);
  expect(leader.isLeader).toBe(true);
  expect(leader.member.raft.term).toBe(term);
  expect(leader.member.counters.heartbeatsLate).toBe(0);
  expect(leader.member.diskStalls.stalls).toBe(0);
  expect(leader.hasLogged(lateHeartbeatLine)).toBe(false);
});

test("fsyncs longer than an election timeout count as a stall, and writes continue under a new leader", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const former = await cluster.leader();
  former.platform.disk.times.syncMs = 1.5 * electionTimeoutMs;
  put(former.member, "through", "1").catch(() => undefined);
  const next = await cluster.leader(peersOf(cluster, former));
  await cluster.run(put(next.member, "key", "value"));
  expect(await readOnAll(cluster, "key")).toEqual(["value", "value", "value"]);
});

test("a candidate cannot win an election before its own vote is durable", async () => {
  const cluster = await VirtualCluster.bootstrap(5);
  const leader = await cluster.leader();
  const [target] = peersOf(cluster, leader);
  const campaigns = (): number => target.lines.filter((line) => line.includes("became candidate")).length;
  target.platform.disk.times.isSyncStalled = true;
  const before = campaigns();
  leader.member.moveLeader(target.member.memberId).catch(() => undefined);
  await cluster.scheduler.runFor(10 * electionTimeoutMs);
  expect(campaigns()).toBeGreaterThan(before);
  expect(target.hasLogged(`became leader at term ${target.member.raft.term}`)).toBe(false);
  expect(target.isLeader).toBe(false);
  const { term } = target.member.raft;

  // No peer has seen the term, so it may be reused after the crash.
  cluster.crash(target);
  expect(peersOf(cluster, target).every(({ member }) => member.raft.term < term)).toBe(true);
  await cluster.run(cluster.start(target));
  const next = await cluster.leader();
  await cluster.run(put(next.member, "key", "value"));
  expect(await readOnAll(cluster, "key")).toEqual(Array.from({ length: 5 }, () => "value"));
});

test.each([false, true])("reads add nothing to what a stalled follower holds (apply-ahead: %s)", async (applyAhead) => {
  const cluster = await VirtualCluster.bootstrap(3, { applyAhead });
  const leader = await cluster.leader();
  const [{ member, platform }] = peersOf(cluster, leader);
  await cluster.scheduler.runFor(electionTimeoutMs);
  platform.disk.times.isSyncStalled = true;
  await cluster.run(put(leader.member, "key", "value"));
  for (let count = 0; count < 200; count++) await cluster.run(readIndex(leader.member));
  await cluster.scheduler.runFor(10);
  const send = vi.spyOn(PeerTransport.prototype, "send");
  onTestFinished(() => send.mockRestore());
  platform.disk.resumeSyncs();
  await cluster.scheduler.runFor(10);
  const held = send.mock.calls
    .flat(2)
    .filter(({ type, from }) => type === MessageType.AppResp && from === member.memberId);
  expect(held.length).toBeGreaterThan(0);
  expect(held.length).toBeLessThan(5);
  expect(leader.member.raftStatus().progress.get(member.memberId)?.match).toBe(leader.member.raft.commitIndex);
});
