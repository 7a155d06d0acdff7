/**
 * Members with equal data must never be reported as corrupt, whatever each has compacted. A member with different data
 * must be.
 */
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { runToCompletion } from "../../../base/steps.ts";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { MemoryBackend } from "../../../../test/support/memory-backend.ts";
import { AlarmType } from "../../../alarm/alarm-store.ts";
import type { ClusterMember } from "../../../membership/member.ts";
import { Store } from "../../../mvcc/store.ts";
import type { LogFields, Logger, LogLevel } from "../../../platform/logger.ts";
import { AlarmRequest } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { CorruptionCheck } from "./corruption-check.ts";
import { hashKv, PeerHashes } from "./peer-hashes.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

/** One member's MVCC store. */
class Replica {
  backend = new MemoryBackend();
  store = Store.open(this.backend, undefined, { compactionBatchRows: 1 });

  put(key: string, value: string): this {
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    this.store.applyPut({ key: bytes(key), value: bytes(value), ...flags });
    return this;
  }

  delete(key: string): this {
    runToCompletion(this.store.applyDeleteRange({ key: bytes(key), rangeEnd: new Uint8Array(0), prevKv: false }));
    return this;
  }

  /** Schedules a compaction: older revisions become unreadable, but their rows remain. */
  scheduleCompaction(revision: number): this {
    this.store.compact(revision);
    return this;
  }

  finishCompaction(): this {
    while (this.store.stepCompaction(100) !== "idle");
    return this;
  }

  compact(revision: number): this {
    return this.scheduleCompaction(revision).finishCompaction();
  }

  /** Reopens the store, which discards the cached compaction hashes. */
  restart(): this {
    this.store = Store.open(this.backend, undefined, { compactionBatchRows: 1 });
    return this;
  }
}

class RecordingLogger implements Logger {
  readonly messages: string[] = [];
  readonly #waiters = new Map<string, () => void>();

  /** Resolves when this message is next logged. */
  next(message: string): Promise<void> {
    return new Promise((resolve) => this.#waiters.set(message, resolve));
  }

  enabled = (): boolean => true;
  log = (_level: LogLevel, message: string, _fields?: LogFields): void => {
    this.messages.push(message);
    this.#waiters.get(message)?.();
  };
  debug = (message: string): void => this.log("debug", message);
  info = (message: string): void => this.log("info", message);
  warn = (message: string): void => this.log("warn", message);
  error = (message: string): void => this.log("error", message);
  fatal = (message: string): void => this.log("fatal", message);
  withCaller = (): Logger => this;
}

/** Three members. The first is the leader and requests HashKV from the other two. */
class TestCluster {
  readonly members = [new Replica(), new Replica(), new Replica()];
  readonly clock = new ManualClock();
  readonly log = new RecordingLogger();
  readonly alarms: bigint[] = [];
  /** Runs before a peer responds. */
  onRequest: (peer: Replica, revision: number) => void = () => undefined;

  all(action: (member: Replica) => void): void {
    this.members.forEach(action);
  }

  /** Advances the clock meanwhile, because a lagging peer is asked again after a delay. */
  async settle<T>(result: Promise<T>): Promise<T> {
    const pending = Symbol("pending");
    while ((await Promise.race([result, setImmediate(pending)])) === pending) this.clock.advance(100);
    return result;
  }

  check(): CorruptionCheck {
    const { clock, log, members } = this;
    const list = members.map((_, position): ClusterMember => {
      return { id: BigInt(position + 1), peerUrls: [`${position}`], isLearner: false, name: "", clientUrls: [] };
    });
    const parts = { memberId: 1n, store: members[0].store, clock, log, requestTimeoutMs: 1_000 };
    const hashes = new PeerHashes({
      ...parts,
      clusterId: 9n,
      backend: { size: 0 },
      leaderId: () => 1n,
      client: {
        history: () => Promise.resolve(undefined),
        downgradeEnabled: () => Promise.resolve(false),
        hashKv: (url, _clusterId, revision) => {
          const peer = members[Number(url)];
          this.onRequest(peer, revision);
          return hashKv({ store: peer.store, clock }, revision);
        },
      },
    });
    return new CorruptionCheck({ ...parts, hashes, membership: { members: () => list }, isVerified: () => true });
  }

  /**
   * Runs one round of the periodic check or the compaction hash check.
   *
   * @returns the member IDs for which the alarm was raised.
   */
  async runCheck(kind: "all" | "compactions", check = this.check()): Promise<bigint[]> {
    check.startPeriodic({
      intervalMs: kind === "all" ? 10 : 0,
      compactionIntervalMs: kind === "all" ? 0 : 10,
      isLeader: () => true,
      readIndex: () => Promise.resolve(),
      proposeAlarm: (request) => {
        const { alarm, memberID } = AlarmRequest.decode(request);
        expect(alarm).toBe(AlarmType.Corrupt);
        this.alarms.push(memberID);
      },
    });
    const finished = kind === "all" ? "finished peer corruption check" : "finished compaction hash check";
    const done = this.log.next(finished);
    this.clock.advance(10);
    check.stop();
    await this.settle(done);
    return this.alarms.splice(0);
  }
}

function populatedCluster(): TestCluster {
  const cluster = new TestCluster();
  cluster.all((member) => member.put("a", "1").put("a", "2").put("b", "1").compact(3).put("b", "2").put("a", "3"));
  return cluster;
}

test("members compacted at the current revision agree, even if one has restarted since", async () => {
  const cluster = populatedCluster();
  cluster.all((member) => member.compact(member.store.currentRevision));
  expect(await cluster.runCheck("all")).toEqual([]);
  cluster.members[1].restart();
  expect(await cluster.runCheck("all")).toEqual([]);
  expect(await cluster.runCheck("compactions")).toEqual([]);
  await cluster.settle(cluster.check().beforeStart());
});

test("members agree while some are compacting, lagging or ahead", async () => {
  const cluster = populatedCluster();
  const [leader, second, third] = cluster.members;
  second.scheduleCompaction(5);
  expect(await cluster.runCheck("all")).toEqual([2n]); // This follower has a compaction that the leader lacks.
  leader.scheduleCompaction(5);
  third.compact(5);
  expect(await cluster.runCheck("all")).toEqual([]);
  expect(await cluster.runCheck("compactions")).toEqual([]);
  second.store.stepCompaction(1);
  leader.finishCompaction();
  expect(await cluster.runCheck("all")).toEqual([]);
  leader.put("c", "1");
  expect(await cluster.runCheck("all")).toEqual([]);
  expect(await cluster.runCheck("compactions")).toEqual([]);
  await cluster.settle(cluster.check().beforeStart());
});

test("members that have deleted every key agree, regardless of compaction progress", async () => {
  const cluster = populatedCluster();
  cluster.all((member) => member.delete("a").delete("b"));
  const [leader, second, third] = cluster.members;
  leader.scheduleCompaction(8);
  second.compact(8);
  third.scheduleCompaction(8).store.stepCompaction(1);
  expect(await cluster.runCheck("all")).toEqual([]);
  leader.finishCompaction();
  third.finishCompaction().restart();
  expect(await cluster.runCheck("all")).toEqual([]);
  expect(await cluster.runCheck("compactions")).toEqual([]);
});

test("a compaction on the followers between the leader's requests is not a mismatch", async () => {
  const cluster = populatedCluster();
  // The newest revision deletes the last key. At such a revision, a compaction's cached hash differs from a computed
  // hash.
  cluster.all((member) => member.delete("a").delete("b"));
  let isDone = false;
  cluster.onRequest = () => {
    if (isDone) return;
    isDone = true;
    cluster.members[1].compact(8);
    cluster.members[2].compact(8);
    cluster.members[0].scheduleCompaction(8);
  };
  expect(await cluster.runCheck("all")).toEqual([]);
});

test("a follower that has not compacted yet is not reported as corrupt", async () => {
  const cluster = populatedCluster();
  cluster.all((member) => member.delete("a").delete("b"));
  const [leader, second] = cluster.members;
  leader.compact(8);
  second.compact(8);
  expect(await cluster.runCheck("compactions")).toEqual([]);
  expect(cluster.log.messages).toContain("skipped revision in compaction hash check; was not able to check all peers");
});

test("a member that was down while the last key was deleted and compacted can start", async () => {
  const cluster = populatedCluster();
  cluster.all((member) => member.delete("a").delete("b"));
  cluster.members[1].compact(8);
  cluster.members[2].compact(8);
  await cluster.settle(cluster.check().beforeStart());
});

test("every check detects a member with different data", async () => {
  const cluster = populatedCluster();
  const [leader, second, third] = cluster.members;
  leader.put("c", "1");
  second.put("c", "2");
  third.put("c", "1");
  expect(await cluster.runCheck("all")).toEqual([2n]);
  await cluster.settle(cluster.check().beforeStart());
  expect(cluster.log.messages).toContain("a majority confirms the data of this member; other members are corrupt");
  cluster.all((member) => member.compact(7));
  expect(await cluster.runCheck("compactions")).toEqual([2n]);
});

test("a leader that differs from the majority raises the alarm for itself and cannot start", async () => {
  const cluster = populatedCluster();
  cluster.members.forEach((member, position) => member.put("c", position === 0 ? "2" : "1"));
  expect(await cluster.runCheck("all")).toEqual([1n]);
  await expect(cluster.check().beforeStart()).rejects.toThrow("1 found data inconsistency with peers");
  // An idle cluster that is compacted at its current revision is compared too.
  cluster.all((member) => member.compact(7));
  expect(await cluster.runCheck("all")).toEqual([1n]);
});

test("in a tie the alarm names no member, and the returning member decides it", async () => {
  const cluster = populatedCluster();
  cluster.members.forEach((member, position) => member.put("c", position === 0 ? "2" : "1"));
  cluster.onRequest = (peer) => {
    if (peer === cluster.members[2]) throw new Error("connection refused");
  };
  expect(await cluster.runCheck("all")).toEqual([0n]);
  cluster.onRequest = () => undefined;
  expect(await cluster.runCheck("all")).toEqual([1n]);
});

test.each([
  { value: "is still served", key: "other", later: [2n] },
  { value: "was compacted", key: "c", later: [] },
])(
  "a compaction hash raises the alarm again only if the members still differ: the value $value",
  async ({ key, later }) => {
    const cluster = populatedCluster();
    cluster.members.forEach((member, position) => member.put("c", position === 1 ? "2" : "1"));
    cluster.all((member) => member.put(key, "3").compact(8));
    const check = cluster.check();
    expect(await cluster.runCheck("compactions", check)).toEqual([2n]);
    for (let round = 0; round < 2; round++) expect(await cluster.runCheck("compactions", check)).toEqual(later);
  },
);

test("a corrupt value that is overwritten after the compaction raises the alarm, because it can still be read", async () => {
  const cluster = populatedCluster();
  cluster.members.forEach((member, position) => member.put("c", position === 1 ? "2" : "1"));
  cluster.all((member) => member.compact(7).put("c", "3"));
  expect(await cluster.runCheck("compactions")).toEqual([2n]);
});

test("a restarted member is not scanned in every round, and its next compaction is checked immediately", async () => {
  const cluster = populatedCluster();
  const restarted = cluster.members[1].restart();
  const check = cluster.check();
  let scans = 0;
  cluster.onRequest = (peer) => void (peer === restarted && scans++);
  for (let round = 0; round < 200; round++) await cluster.runCheck("compactions", check);
  expect(scans).toBeGreaterThan(1);
  expect(scans).toBeLessThan(20);
  cluster.members.forEach((member) => member.put("c", member === restarted ? "2" : "1").compact(7));
  expect(await cluster.runCheck("compactions", check)).toEqual([2n]);
});
