/** Members that hold the same must never be told apart, whatever each has compacted; one that holds something else must be. */
import { expect, test } from "vitest";
import { runAtOnce } from "../../base/steps.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { MemoryBackend } from "../../../test/support/memory-backend.ts";
import { AlarmType } from "../../alarm/alarm-store.ts";
import type { ClusterMember } from "../../membership/member.ts";
import { Store } from "../../mvcc/store.ts";
import type { LogFields, Logger, LogLevel } from "../../platform/logger.ts";
import { AlarmRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { CorruptionCheck } from "./corruption-check.ts";
import { hashKv } from "./peer-hashes.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

/** One member's keys, and how far it has applied what all of them were told. */
class Replica {
  backend = new MemoryBackend();
  store = Store.open(this.backend, undefined, { compactionBatchRows: 1 });

  put(key: string, value: string): this {
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    this.store.applyPut({ key: bytes(key), value: bytes(value), ...flags });
    return this;
  }

  delete(key: string): this {
    runAtOnce(this.store.applyDeleteRange({ key: bytes(key), rangeEnd: new Uint8Array(0), prevKv: false }));
    return this;
  }

  /** Makes older revisions unreadable; their rows are still there. */
  order(revision: number): this {
    this.store.compact(revision);
    return this;
  }

  work(): this {
    while (this.store.stepCompaction(100) !== "idle");
    return this;
  }

  compact(revision: number): this {
    return this.order(revision).work();
  }

  /** Forgets what compactions have hashed. */
  restart(): this {
    this.store = Store.open(this.backend, undefined, { compactionBatchRows: 1 });
    return this;
  }
}

class Lines implements Logger {
  readonly messages: string[] = [];
  readonly #waiters = new Map<string, () => void>();

  /** Resolves with the next line of this message. */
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

/** Three members; the first leads, and looks at the others through what their peer page answers. */
class Group {
  readonly members = [new Replica(), new Replica(), new Replica()];
  readonly clock = new ManualClock();
  readonly log = new Lines();
  readonly alarms: bigint[] = [];
  /** Runs before a peer answers. */
  onAsked: (peer: Replica, revision: number) => void = () => undefined;

  all(action: (member: Replica) => void): void {
    this.members.forEach(action);
  }

  check(): CorruptionCheck {
    const { clock, log, members } = this;
    const list = members.map((_, position): ClusterMember => {
      return { id: BigInt(position + 1), peerUrls: [`${position}`], isLearner: false, name: "", clientUrls: [] };
    });
    return new CorruptionCheck({
      memberId: 1n,
      clusterId: 9n,
      membership: { members: () => list },
      store: members[0].store,
      client: {
        hashKv: (url, _clusterId, revision) => {
          const peer = members[Number(url)];
          this.onAsked(peer, revision);
          return hashKv({ store: peer.store, clock }, revision);
        },
      },
      clock,
      log,
      requestTimeoutMs: 1_000,
      isVerified: () => true,
    });
  }

  /** One round of the periodic check, or of that of compactions. @returns for whom the alarm was raised. */
  async look(kind: "all" | "compactions"): Promise<bigint[]> {
    const check = this.check();
    check.watch({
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
    await done;
    check.stop();
    return this.alarms.splice(0);
  }
}

function filled(): Group {
  const group = new Group();
  group.all((member) => member.put("a", "1").put("a", "2").put("b", "1").compact(3).put("b", "2").put("a", "3"));
  return group;
}

test("members compacted at the newest revision agree, also when one has started again since", async () => {
  const group = filled();
  group.all((member) => member.compact(member.store.currentRevision));
  expect(await group.look("all")).toEqual([]);
  group.members[1].restart();
  expect(await group.look("all")).toEqual([]);
  expect(await group.look("compactions")).toEqual([]);
  await group.check().beforeStart();
});

test("members agree while some are compacting, are behind, or are ahead", async () => {
  const group = filled();
  const [leader, second, third] = group.members;
  second.order(5);
  expect(await group.look("all")).toEqual([2n]); // a follower that has compacted what the leader never was told
  leader.order(5);
  third.compact(5);
  expect(await group.look("all")).toEqual([]);
  expect(await group.look("compactions")).toEqual([]);
  second.store.stepCompaction(1);
  leader.work();
  expect(await group.look("all")).toEqual([]);
  leader.put("c", "1");
  expect(await group.look("all")).toEqual([]);
  expect(await group.look("compactions")).toEqual([]);
  await group.check().beforeStart();
});

test("members that have deleted every key agree, whatever their compactions have left to do", async () => {
  const group = filled();
  group.all((member) => member.delete("a").delete("b"));
  const [leader, second, third] = group.members;
  leader.order(8);
  second.compact(8);
  third.order(8).store.stepCompaction(1);
  expect(await group.look("all")).toEqual([]);
  leader.work();
  third.work().restart();
  expect(await group.look("all")).toEqual([]);
  expect(await group.look("compactions")).toEqual([]);
});

test("a compaction that followers have done between the questions of the leader is no mismatch", async () => {
  const group = filled();
  // The last key went with the newest revision: there a compaction remembers another hash than is computed.
  group.all((member) => member.delete("a").delete("b"));
  let isDone = false;
  group.onAsked = () => {
    if (isDone) return;
    isDone = true;
    group.members[1].compact(8);
    group.members[2].compact(8);
    group.members[0].order(8);
  };
  expect(await group.look("all")).toEqual([]);
});

test("a follower that has yet to compact is not taken for a corrupted one", async () => {
  const group = filled();
  group.all((member) => member.delete("a").delete("b"));
  const [leader, second] = group.members;
  leader.compact(8);
  second.compact(8);
  expect(await group.look("compactions")).toEqual([]);
  expect(group.log.messages).toContain("skipped revision in compaction hash check; was not able to check all peers");
});

test("a member that was away while the last key went and history was compacted may start", async () => {
  const group = filled();
  group.all((member) => member.delete("a").delete("b"));
  group.members[1].compact(8);
  group.members[2].compact(8);
  await group.check().beforeStart();
});

test("a member with other data is found by each check", async () => {
  const group = filled();
  const [leader, second, third] = group.members;
  leader.put("c", "1");
  second.put("c", "2");
  third.put("c", "1");
  expect(await group.look("all")).toEqual([2n]);
  await group.check().beforeStart();
  expect(group.log.messages).toContain("a majority confirms the data of this member; other members are corrupt");
  group.all((member) => member.compact(7));
  expect(await group.look("compactions")).toEqual([2n]);
});

test("a leader that differs from the majority raises the alarm for itself and cannot start", async () => {
  const group = filled();
  group.members.forEach((member, position) => member.put("c", position === 0 ? "2" : "1"));
  expect(await group.look("all")).toEqual([1n]);
  await expect(group.check().beforeStart()).rejects.toThrow("1 found data inconsistency with peers");
  // An idle cluster that is compacted at its current revision is compared too.
  group.all((member) => member.compact(7));
  expect(await group.look("all")).toEqual([1n]);
});
