/** What the clients and the operator of a cluster with `--quorate-apply-ahead` see while one disk is slow or stalled, in virtual time. */
import { describe, expect, test } from "vitest";
import { memberHealth } from "../../src/http-api/member-health.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { promoteWhenReady } from "../../src/repair/auto-promotion.ts";
import { ApplyAhead } from "../../src/server/consensus/apply-ahead.ts";
import type { MemberConfig } from "../../src/server/contract/config.ts";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { dataDirProblems } from "../../src/wire/data-dir-problems.ts";
import { AuthRoleAddRequest, CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, propose, put, readIndex } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

const electionTimeoutMs = 1_000;
const roles = ["leader", "follower"] as const;
const volumes = { "the WAL's volume": "/data/member/wal", "the whole disk": "/data" };
const smallMemory = { ...memoryBudget(undefined), raftLogBytes: 128 << 10, writeBufferBytes: 64 << 10 };

async function start(role: (typeof roles)[number], changes: Partial<MemberConfig> = {}) {
  const cluster = await VirtualCluster.bootstrap(3, { applyAhead: true, ...changes });
  const leader = await cluster.leader();
  const slow = role === "leader" ? leader : cluster.members.find((member) => member !== leader)!;
  await cluster.scheduler.runFor(6 * electionTimeoutMs);
  return { cluster, leader, slow, peers: cluster.members.filter((member) => member !== slow) };
}

/** Writes at one member and reads the value at the next, in turn. @returns the longest write and read, in ms. */
async function longestRequestMs(
  cluster: VirtualCluster,
  members: readonly VirtualMember[],
  { writes, pauseMs }: { writes: number; pauseMs: number },
): Promise<number> {
  let longestMs = 0;
  const work = async (): Promise<void> => {
    for (let count = 0; count < writes; count++) {
      const [writer, reader] = [count, count + 1].map((turn) => members[turn % members.length]);
      const [startedMs, value] = [cluster.scheduler.nowMs, `${count}`.padEnd(200)];
      await put(writer.member, "key", value);
      await readIndex(reader.member);
      expect(get(reader.member, "key")).toBe(value);
      longestMs = Math.max(longestMs, cluster.scheduler.nowMs - startedMs);
      await sleep(writer.platform.clock, pauseMs);
    }
  };
  await cluster.run(work());
  return longestMs;
}

async function expectRecovery(cluster: VirtualCluster, slow: VirtualMember): Promise<void> {
  slow.platform.disk.resumeSyncs();
  await cluster.scheduler.runFor(2 * electionTimeoutMs);
  expect(slow.member.dataDir.problem).toBeUndefined();
  expect(slow.member.raft.durableIndex).toBe((await cluster.leader()).member.raft.commitIndex);
  expect(slow.member.backend.bufferedBytes).toBe(0);
  expect(await longestRequestMs(cluster, cluster.members, { writes: 3, pauseMs: 1 })).toBeLessThan(20);
}

describe.each(roles)("a %s", (role) => {
  test.each(Object.entries(volumes))("delays no client while %s stalls, and reports the stall", async (_, path) => {
    const { cluster, leader, slow } = await start(role, { snapshotCount: 100, snapshotCatchUpEntries: 10 });
    const { durableIndex, term } = slow.member.raft;
    slow.platform.disk.stallSyncsBelow(path);
    // Together more than etcd's window of 512 appends.
    const load = { writes: 300, pauseMs: 40 };
    expect(await longestRequestMs(cluster, cluster.members, load)).toBeLessThan(20);
    const revision = BigInt(slow.member.store.currentRevision);
    await cluster.run(
      propose(slow.member, "compaction", CompactionRequest.encode({ revision, physical: false }).finish()),
    );
    expect(await longestRequestMs(cluster, cluster.members, load)).toBeLessThan(20);
    expect([leader.isLeader, leader.member.raft.term]).toEqual([true, term]);
    expect(slow.member.raft.durableIndex).toBe(durableIndex);
    expect(memberHealth(slow.member).dataDirProblem).toBe(dataDirProblems.stalled);
    await expectRecovery(cluster, slow);
    expect(slow.member.counters.snapshotsSaved).toBeGreaterThan(0);
  });

  test("whose WAL always lags is healthy, delays no client, and saves Raft snapshots from which it restarts", async () => {
    const { cluster, slow } = await start(role, { snapshotCount: 100, snapshotCatchUpEntries: 50 });
    slow.platform.disk.times.syncMs = 100;
    expect(await longestRequestMs(cluster, cluster.members, { writes: 400, pauseMs: 10 })).toBeLessThan(20);
    expect(slow.member.raft.durableIndex).toBeLessThan(slow.member.raft.appliedIndex);
    expect(slow.member.dataDir.problem).toBeUndefined();
    expect(slow.member.counters.snapshotsSaved).toBeGreaterThanOrEqual(2);
    cluster.crash(slow);
    await cluster.run(cluster.start(slow));
    await cluster.run(slow.member.whenReady());
    await expectRecovery(cluster, slow);
  });

  test("waits at its bound, and delays no client of its peers", async () => {
    const { cluster, slow, peers } = await start(role, { memory: smallMemory });
    slow.platform.disk.stallSyncsBelow("/data");
    expect(await longestRequestMs(cluster, peers, { writes: 500, pauseMs: 20 })).toBeLessThan(100);
    const { appliedIndex, durableIndex } = slow.member.raft;
    expect(appliedIndex).toBeGreaterThan(durableIndex + 50);
    expect(appliedIndex).toBeLessThan(durableIndex + smallMemory.writeBufferBytes / 400);
    expect(slow.isLeader).toBe(false);
    await expectRecovery(cluster, slow);
  });

  test("waits at a membership change, and then does not lead", async () => {
    const { cluster, slow, peers } = await start(role);
    slow.platform.disk.stallSyncsBelow("/data");
    await cluster.run(peers[0].member.changes.add(["http://10.0.0.9:2380"], true));
    expect(await longestRequestMs(cluster, peers, { writes: 100, pauseMs: 20 })).toBeLessThan(100);
    expect(slow.member.membership.members()).toHaveLength(3);
    expect(slow.isLeader).toBe(false);
    await expectRecovery(cluster, slow);
    expect(slow.member.membership.members()).toHaveLength(4);
  });

  test("that is stopped during a stall commits its database when the disk recovers", async () => {
    const { cluster, slow } = await start(role);
    slow.platform.disk.stallSyncsBelow("/data/member/wal");
    await cluster.run(put(slow.member, "key", "ahead"));
    const stopped = slow.member.stop();
    await cluster.scheduler.runFor(10 * electionTimeoutMs);
    expect(slow.member.backend.bufferedBytes).toBeGreaterThan(0);
    slow.platform.disk.resumeSyncs();
    await cluster.run(stopped);
    expect(slow.member.backend.bufferedBytes).toBe(0);
  });
});

test("mutation: a stalled leader that ignores its bound blocks the clients of its peers", async () => {
  const { cluster, slow, peers } = await start("leader", { memory: smallMemory });
  const descriptor = Object.getOwnPropertyDescriptor(ApplyAhead.prototype, "hasHeadroom")!;
  Object.defineProperty(ApplyAhead.prototype, "hasHeadroom", { get: () => true });
  try {
    slow.platform.disk.stallSyncsBelow("/data");
    expect(await longestRequestMs(cluster, peers, { writes: 500, pauseMs: 1 })).toBeGreaterThan(100);
  } finally {
    Object.defineProperty(ApplyAhead.prototype, "hasHeadroom", descriptor);
  }
});

test("a stalled leader of an idle cluster transfers leadership after a minute", async () => {
  const { cluster, slow } = await start("leader");
  slow.platform.disk.stallSyncsBelow("/data");
  await cluster.run(put(slow.member, "key", "ahead"));
  await cluster.scheduler.runFor(58 * electionTimeoutMs);
  expect(slow.isLeader).toBe(true);
  await cluster.scheduler.runFor(4 * electionTimeoutMs);
  expect(slow.isLeader).toBe(false);
});

test("a stalled leader transfers leadership when a follower needs a snapshot", async () => {
  const cluster = await VirtualCluster.bootstrap(5, { applyAhead: true, snapshotCount: 20, snapshotCatchUpEntries: 5 });
  const leader = await cluster.leader();
  const lagging = cluster.members.find((member) => member !== leader)!;
  cluster.crash(lagging);
  await longestRequestMs(cluster, [leader], { writes: 100, pauseMs: 1 });
  leader.platform.disk.stallSyncsBelow("/data");
  await cluster.run(put(leader.member, "key", "ahead"));
  await cluster.run(cluster.start(lagging));
  await cluster.scheduler.runFor(15 * electionTimeoutMs);
  expect(leader.isLeader).toBe(false);
  expect(get(lagging.member, "key")).toBe("ahead");
});

test("a learner does not promote itself while its disk stalls", async () => {
  const { cluster, leader } = await start("leader");
  await longestRequestMs(cluster, [leader], { writes: 50, pauseMs: 1 });
  const learner = await cluster.addLearner();
  await cluster.scheduler.runFor(electionTimeoutMs);
  learner.platform.disk.stallSyncsBelow("/data");
  await cluster.run(put(leader.member, "key", "ahead"));
  promoteWhenReady(learner.member, { caughtUpMs: 3_000 });
  await cluster.scheduler.runFor(10 * electionTimeoutMs);
  expect([get(learner.member, "key"), leader.member.membership.voters().length]).toEqual(["ahead", 3]);
  learner.platform.disk.resumeSyncs();
  await cluster.scheduler.runFor(10 * electionTimeoutMs);
  expect(leader.member.membership.voters()).toHaveLength(4);
});

test("a stalled member applies auth requests", async () => {
  const { cluster, slow } = await start("follower");
  slow.platform.disk.stallSyncsBelow("/data");
  await cluster.run(propose(slow.member, "authRoleAdd", AuthRoleAddRequest.encode({ name: "role" }).finish()));
  expect(slow.member.raft.appliedIndex).toBe(slow.member.raft.durableIndex + 1);
});

test("a sole voter responds only after its fsync", async () => {
  const cluster = await VirtualCluster.bootstrap(1, { applyAhead: true });
  const [{ member, platform }] = cluster.members;
  platform.disk.stallSyncsBelow("/data/member/wal");
  const written = put(member, "key", "value");
  await cluster.scheduler.runFor(3 * electionTimeoutMs);
  expect([get(member, "key"), member.dataDir.problem]).toEqual([undefined, undefined]);
  platform.disk.resumeSyncs();
  await cluster.run(written);
});
