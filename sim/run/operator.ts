/**
 * The simulated operator: adds, promotes, removes and replaces members, transfers leadership, takes backups and
 * compares hashes. It runs one job at a time, with retries, following the procedures in the manual.
 */
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import {
  AlarmType,
  DowngradeRequest_DowngradeAction,
  type Member,
  type MemberListResponse,
} from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { RangeResult, Violation } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";
import { corruptCheckMs, version37Flag } from "../plan/draw.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { ensureQuorum } from "./last-member.ts";
import { restoreBackup } from "./restored-backup.ts";
import { forceNewClusterFromLeader } from "./survivor.ts";
import { checkImage } from "./storage-checks.ts";

const callTimeoutMs = 4_000;
/** A step is abandoned after failing for this long. */
const retryTimeoutMs = 40_000;
/** Limits the size of a quorum. */
const membersMax = 7;
/** The fewest voters that survive the loss of one. */
const tolerantVoters = 3;
/** The number of revisions that the operator's compactions keep. */
const revisionsKept = 10;

export interface OperatorParts {
  readonly world: World;
  readonly flagsOf: (machine: Machine, cluster: string, state: "new" | "existing") => readonly string[];
  readonly report: (violation: Violation) => void;
  readonly logEvent: (line: string) => void;
  /** Receives the contents of a restored backup. */
  readonly onRestored: (result: RangeResult, times: { readonly call: number; readonly return: number }) => void;
  /** A recording client, for requests whose effects other clients can observe. */
  readonly recorderOf: (machine: Machine) => RecordingClient;
  /** The removal of this member is about to be requested. */
  readonly onRemoving: (machine: Machine) => void;
  readonly isOver: () => boolean;
}

export class Operator {
  /** Machines whose member belongs to the cluster, or is about to. */
  readonly machines: Machine[];
  /** Machines that restart with an empty volume until they are replaced. */
  readonly emptied = new Set<Machine>();
  hashComparisons = 0;
  backupsChecked = 0;
  readonly #parts: OperatorParts;
  readonly #clients = new Map<string, Client>();
  /** Machines whose disk is corrupt or lost. They may refuse to start until they are replaced. */
  readonly #lost = new Set<Machine>();
  readonly #beingReplaced = new Set<Machine>();
  /** Members that may have no vote: their promotion is unconfirmed, or their removal has been requested. */
  readonly #nonVoters = new Set<Machine>();
  /** Members that exited because they were removed. */
  readonly #exited = new Set<Machine>();
  #queue: Promise<unknown> = Promise.resolve();
  #pending = 0;
  #hasLastJobFailed = false;
  /**
   * The commit index when the third voter was promoted. As in etcd, only the write of a later entry makes it durable.
   * A member that restarts before that still needs the votes of the first two.
   */
  #thirdVoterIndex = -1;

  constructor(parts: OperatorParts, machines: readonly Machine[]) {
    this.#parts = parts;
    this.machines = [...machines];
  }

  get isBusy(): boolean {
    return this.#pending > 0;
  }

  /** Queues a job. Unless `isNeeded`, the job is dropped if three are already pending, or if it would delay a replacement further. */
  enqueue(name: string, job: () => Promise<void>, isNeeded = false): void {
    if (this.#pending >= 3 && !isNeeded) return;
    this.#pending += 1;
    const { logEvent, world } = this.#parts;
    const ended = (how: string): void => logEvent(`[${world.nowMs.toFixed(1)}] operator: ${name} ${how}`);
    this.#queue = this.#queue
      .then(async () => {
        if (!isNeeded && this.#hasLastJobFailed && this.#beingReplaced.size > 0) return ended("is dropped");
        this.#hasLastJobFailed = false;
        await job();
        ended("is done");
      })
      // A failed job leaves the cluster as it is for the next job.
      .catch((error: unknown) => {
        this.#hasLastJobFailed = true;
        ended(`failed: ${messageOf(error)}`);
      })
      .finally(() => (this.#pending -= 1));
  }

  idle(): Promise<unknown> {
    return this.#queue;
  }

  clientOf(machine: Machine): Client {
    let client = this.#clients.get(machine.name);
    if (client === undefined) {
      ({ client } = this.#parts.world.connect([machine.clientUrl]));
      this.#clients.set(machine.name, client);
    }
    return client;
  }

  /** Tries the request on each serving machine in rotation until it succeeds or times out. */
  async #withRetries<T>(request: (client: Client) => Promise<T>): Promise<T> {
    const { world, isOver } = this.#parts;
    const deadlineMs = world.nowMs + retryTimeoutMs;
    for (let attempt = 0; ; attempt++) {
      const machine = this.machines[attempt % this.machines.length];
      try {
        if (machine.isServing) return await request(this.clientOf(machine));
      } catch (error) {
        if (world.nowMs > deadlineMs || isOver()) throw error;
      }
      if (world.nowMs > deadlineMs) throw new Error("no member responds");
      await world.sleep(300);
    }
  }

  async #list(): Promise<MemberListResponse> {
    return this.#withRetries((client) =>
      client.call(methods.memberList, { linearizable: true }, { timeoutMs: callTimeoutMs }),
    );
  }

  async #memberOf(machine: Machine): Promise<Member | undefined> {
    const { members } = await this.#list();
    return members.find(({ peerURLs }) => peerURLs.includes(machine.peerUrl));
  }

  /** Adds a learner, starts it, and promotes it when it has caught up, but not before `learnsForMs`. */
  async grow(learnsForMs = 0): Promise<void> {
    if (this.machines.length >= membersMax) return;
    const machine = await this.addLearner();
    await this.#parts.world.sleep(learnsForMs);
    await this.promote(machine);
  }

  /** @returns its machine, which has just been booted. */
  async addLearner(): Promise<Machine> {
    const { world, flagsOf } = this.#parts;
    const machine = world.addMachine(world.nextMachineName);
    await this.#withRetries(async (client) => {
      if ((await this.#memberOf(machine)) !== undefined) return; // an earlier attempt succeeded, but its response was lost
      await client.call(
        methods.memberAdd,
        { peerURLs: [machine.peerUrl], isLearner: true },
        { timeoutMs: callTimeoutMs },
      );
    });
    const { members } = await this.#list();
    const names = new Map([...this.machines, machine].map((one) => [one.peerUrl, one.name]));
    const cluster = members.map(({ name, peerURLs: [url] }) => `${name || names.get(url)}=${url}`).join(",");
    machine.flags = flagsOf(machine, cluster, "existing");
    this.machines.push(machine);
    this.#nonVoters.add(machine);
    void machine.boot();
    return machine;
  }

  async promote(machine: Machine): Promise<void> {
    await this.#withRetries(async (client) => {
      const member = await this.#memberOf(machine);
      if (member?.isLearner !== true) return;
      await client.call(methods.memberPromote, { ID: member.ID }, { timeoutMs: callTimeoutMs });
    });
    this.#nonVoters.delete(machine);
    if (this.#voterCount !== tolerantVoters) return;
    this.#thirdVoterIndex = Math.max(...this.machines.map(({ member }) => member?.raft.commitIndex ?? 0));
  }

  /** Removes a member, and kills its process if it does not exit. */
  async remove(machine: Machine): Promise<void> {
    if (!this.machines.includes(machine)) return;
    this.#nonVoters.add(machine);
    const request = async (client: Client): Promise<void> => {
      const member = await this.#memberOf(machine);
      if (member === undefined) return;
      this.#parts.onRemoving(machine);
      await client.call(methods.memberRemove, { ID: member.ID }, { timeoutMs: callTimeoutMs });
    };
    await this.#withRetries(request).catch((error: unknown) => {
      if (!this.#exited.has(machine)) throw error;
    });
    this.machines.splice(this.machines.indexOf(machine), 1);
    await this.#parts.world.sleep(3_000);
    if (machine.isUp) machine.kill();
    if (this.machines.length === 1) await ensureQuorum(this.#parts, this.machines[0]);
  }

  /** The member has exited because it was removed. */
  noteRemoved(machine: Machine): void {
    this.#exited.add(machine);
  }

  /** Goes below three voters only if every member votes and has intact data. */
  async shrink(machine: Machine): Promise<void> {
    if (this.#voterCount > tolerantVoters) return this.remove(machine);
    if (this.machines.length === 1 || this.#voterCount < this.machines.length || !this.#isIntact) return;
    // Never abandoned: the request may still commit, and the quorum depends on whether it does.
    while (this.machines.includes(machine) && !this.#parts.isOver()) {
      await this.remove(machine).catch(() => undefined);
    }
  }

  /** Replaces this machine's member with a new member. `isLost`: its data is unusable. */
  async replace(machine: Machine, isLost: boolean): Promise<void> {
    if (!this.machines.includes(machine)) return;
    if (!isLost && this.#voterCount < tolerantVoters) {
      await this.grow();
      return this.shrink(machine);
    }
    if (isLost && machine.isUp) machine.kill();
    await this.remove(machine);
    if (!this.machines.includes(machine)) await this.grow();
  }

  /** Records that this machine's disk is corrupt or lost. It is replaced if it then refuses to start. */
  markCorrupt(machine: Machine): void {
    this.#lost.add(machine);
  }

  isCorrupt(machine: Machine): boolean {
    return this.#lost.has(machine);
  }

  /** Whether the loss of one member's data is survivable: there are enough voters, and none is corrupt or being replaced. */
  get canSurviveLoss(): boolean {
    const isPromotionDurable = this.machines.every(
      ({ member }) => (member?.raft.appliedIndex ?? Infinity) > this.#thirdVoterIndex,
    );
    return this.#voterCount >= tolerantVoters && isPromotionDurable && this.#isIntact;
  }

  get #isIntact(): boolean {
    return this.#beingReplaced.size === 0 && !this.machines.some((one) => this.#lost.has(one));
  }

  get #voterCount(): number {
    return this.machines.filter((one) => !this.#nonVoters.has(one)).length;
  }

  /** Replaces a member that cannot start, retrying until that succeeds. */
  replaceLost(machine: Machine): void {
    if (this.#beingReplaced.has(machine)) return;
    this.#beingReplaced.add(machine);
    const attempt = async (): Promise<void> => {
      try {
        await this.replace(machine, true);
      } finally {
        if (!this.machines.includes(machine)) this.#beingReplaced.delete(machine);
        else if (!this.#parts.isOver()) {
          this.enqueue(`replacing ${machine.name}`, attempt, true);
          await this.#parts.world.sleep(1_000);
        }
      }
    };
    this.enqueue(`replacing ${machine.name}`, attempt, true);
  }

  async moveLeader(to: Machine): Promise<void> {
    const member = await this.#memberOf(to);
    const leader = this.machines.find((machine) => machine.member?.raft.isLeader === true);
    if (member === undefined || member.isLearner || leader === undefined) return;
    await this.clientOf(leader).call(methods.moveLeader, { targetID: member.ID }, { timeoutMs: callTimeoutMs });
  }

  async defragment(machine: Machine): Promise<void> {
    await this.clientOf(machine).call(methods.defragment, {}, { timeoutMs: 20_000 });
  }

  /** Compacts all but the newest revisions through this machine. */
  async compact(machine: Machine): Promise<void> {
    const client = this.#parts.recorderOf(machine);
    const outcome = await client.perform({ kind: "range", key: "key-0" });
    const revision = outcome.kind === "ok" ? outcome.result.revision - revisionsKept : 0;
    if (revision > 0) await client.perform({ kind: "compact", revision });
  }

  /**
   * After the faults: compacts at the current revision and restarts a member. Its peers have cached a hash of that
   * revision, which the restarted member must compute. The corruption check must not raise an alarm.
   */
  async compactNewest(machine: Machine): Promise<void> {
    const { world, recorderOf } = this.#parts;
    const client = recorderOf(machine);
    const outcome = await client.perform({ kind: "range", key: "key-0" });
    if (outcome.kind === "ok") await client.perform({ kind: "compact", revision: outcome.result.revision });
    const other = this.machines.find((one) => one !== machine) ?? machine;
    await other.stop();
    await other.boot();
    await world.sleep(2 * corruptCheckMs + 1_000);
    await this.#expectNoCorruptAlarm();
  }

  /** The last step of a run: kills all members and forces a new cluster from the leader. */
  async forceSingleMember(): Promise<void> {
    const { world, recorderOf } = this.#parts;
    const survivor = await forceNewClusterFromLeader(world, this.machines, recorderOf);
    if (survivor !== undefined) this.machines.splice(0, this.machines.length, survivor);
  }

  async downgrade(forMs: number): Promise<void> {
    const set = (action: DowngradeRequest_DowngradeAction, version: string): Promise<unknown> =>
      this.#withRetries((client) => client.call(methods.downgrade, { action, version }, { timeoutMs: callTimeoutMs }));
    const { VALIDATE, ENABLE, CANCEL } = DowngradeRequest_DowngradeAction;
    const target = this.machines[0].flags.includes(version37Flag) ? "3.6.0" : "3.5.0";
    await set(VALIDATE, target);
    try {
      await set(ENABLE, target);
      await this.#parts.world.sleep(forMs);
    } finally {
      // A request that timed out may have enabled it, and no member of this version can join until it is cancelled.
      await set(CANCEL, "");
    }
  }

  /** Takes a backup like `etcdctl snapshot save`, verifies it like `etcdutl snapshot status`, and restores it. */
  async backUp(machine: Machine, client = this.clientOf(machine), timeoutMs = 30_000): Promise<void> {
    const { world, report, onRestored } = this.#parts;
    const call = world.nowMs;
    const stream = await client.open(methods.snapshot, { timeoutMs });
    await stream.send({});
    stream.halfClose();
    const blobs: Uint8Array[] = [];
    for await (const { blob } of stream) blobs.push(blob);
    const image = Buffer.concat(blobs);
    const problems = checkImage(image);
    const restored = problems.length === 0 ? await restoreBackup(image, world.scheduler) : undefined;
    this.backupsChecked += 1;
    problems.push(...(restored?.problems ?? []));
    if (problems.length > 0) {
      report({ checker: "storage", message: `the backup taken from ${machine.name} is corrupt`, details: problems });
    }
    if (restored !== undefined) onRestored(restored.result, { call, return: world.nowMs });
  }

  /** No injected disk fault changes a key silently, so the members' corruption check must never raise an alarm. */
  async #expectNoCorruptAlarm(): Promise<void> {
    const { alarms } = await this.#withRetries((client) =>
      client.call(methods.alarm, {}, { timeoutMs: callTimeoutMs }),
    );
    const memberIds = alarms
      .filter(({ alarm }) => alarm === AlarmType.CORRUPT)
      .map(({ memberID }) => memberID.toString(16));
    if (memberIds.length === 0) return;
    const message = `a CORRUPT alarm is raised for ${memberIds.join(", ")}, although no data was corrupted`;
    this.#parts.report({ checker: "hash", message, details: [] });
  }

  /** All reachable members with the same compacted revision must have the same hash at one revision. */
  async compareHashes(): Promise<void> {
    await this.#expectNoCorruptAlarm();
    const { header } = await this.#withRetries((client) =>
      client.call(methods.range, { key: Uint8Array.of(97) }, { timeoutMs: callTimeoutMs }),
    );
    const revision = header?.revision ?? 0n;
    const responses = await Promise.all(
      this.machines
        .filter(({ isServing }) => isServing)
        .map(async (machine) => {
          try {
            const client = this.clientOf(machine);
            const { hash, compactRevision } = await client.call(
              methods.hashKv,
              { revision },
              { timeoutMs: callTimeoutMs },
            );
            return { name: machine.name, hash, compactRevision };
          } catch {
            return undefined; // lagging, compacted or unreachable
          }
        }),
    );
    const byCompaction = new Map<bigint, { name: string; hash: number }>();
    for (const response of responses) {
      if (response === undefined) continue;
      const { name, hash, compactRevision } = response;
      const other = byCompaction.get(compactRevision);
      if (other === undefined) byCompaction.set(compactRevision, { name, hash });
      else {
        this.hashComparisons += 1;
        if (other.hash === hash) continue;
        const message = `at revision ${revision} (compacted at ${compactRevision}) ${other.name} has hash ${other.hash}, ${name} has ${hash}`;
        this.#parts.report({ checker: "hash", message, details: [] });
      }
    }
  }
}
