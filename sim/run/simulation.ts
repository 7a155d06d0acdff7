/**
 * Runs one plan, from bootstrap to the final checks:
 *
 * ```text
 *   bootstrap ► workloads and faults ► faults end ► recovery ► hashes and reads ► shutdown ► files ► history
 * ```
 *
 * Raft's invariants are checked at every step, and a violation ends the run immediately. The history is checked at the
 * end.
 */
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { CrashedError, SeededRandom } from "../../src/platform/virtual/index.ts";
import { checkHistory } from "../checkers/check-history.ts";
import { RaftInvariants } from "../checkers/raft-invariants.ts";
import type { Violation, WatchEvent } from "../history/history.ts";
import { Recording, RecordingClient } from "../history/recorder.ts";
import type { Plan } from "../plan/plan.ts";
import { KvClient } from "../workload/kv-client.ts";
import { probeRemoval } from "../workload/removal-probe.ts";
import { useReserve } from "../workload/reserve-user.ts";
import { runWatcher } from "../workload/watcher.ts";
import { startWorkloads } from "../workload/workloads.ts";
import { repeatRequestIds, resetClockAtBoot } from "../world/colliding-ids.ts";
import { dataDir, type Ending, type Machine } from "../world/machine.ts";
import { observeCompactions } from "../world/observe-compactions.ts";
import { observeRaft } from "../world/observe-raft.ts";
import { observeRevisions } from "../world/observe-revisions.ts";
import { World } from "../world/world.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import { Nemesis } from "./nemesis.ts";
import { Operator } from "./operator.ts";
import { OverQuotaApplies } from "./over-quota.ts";
import { FailedRead } from "./disk-reads.ts";
import { describeError, isDiskTrouble, mayRefuse } from "./expected-errors.ts";
import { everything } from "./restored-backup.ts";
import { checkRepository } from "./restored-repository.ts";
import type { SimulationOptions, SimulationResult } from "./simulation-result.ts";
import { checkDrive } from "./storage-checks.ts";

/** The cluster must serve again within this time after the last fault. */
const recoveryMs = 90_000;
/** Allowance after a lease's TTL for an election and the revocation. */
const leaseSlackMs = 8_000;
const ttlLongestMs = 10_000;
/** The maximum relative difference between the members' and the clients' clock rates; see the fault `drift`. */
const clockDrift = 0.021;
/** Clients keep using a member this long after its removal was requested. */
const probeMs = 3_000;
const probeTimeoutMs = 400;
/** For verifying and restoring the continuous backup. */
const restoresMs = 600_000;
const sliceMs = 500;
/** A recurring alarm is disarmed after ten minutes at the latest; see server/space/disarm-rule.ts. */
const spaceMs = 720_000;

export async function simulate(plan: Plan, options: SimulationOptions = {}): Promise<SimulationResult> {
  const undos = [limitSegments(plan.segmentSize)];
  const simulation = new Simulation(plan, options);
  undos.push(
    observeRaft(simulation.raft),
    observeRevisions(simulation.revisions),
    simulation.recordCompactions(),
    simulation.observeQuota(),
    simulation.collideIds(),
  );
  const onUnhandled = (error: unknown): void => simulation.handleUncaught(error);
  process.on("unhandledRejection", onUnhandled).on("uncaughtException", onUnhandled);
  try {
    return await simulation.run();
  } finally {
    process.off("unhandledRejection", onUnhandled).off("uncaughtException", onUnhandled);
    for (const undo of undos.reverse()) undo();
  }
}

/** Uses small segments, so that a WAL has several. */
function limitSegments(segmentSize: number): () => void {
  const undos = [
    wrap(Wal, "create", (create, disk, dir, metadata, options) =>
      create.call(Wal, disk, dir, metadata, { ...options, segmentSize }),
    ),
    wrap(Wal, "open", (open, disk, dir, from, options) => open.call(Wal, disk, dir, from, { ...options, segmentSize })),
  ];
  return () => undos.forEach((undo) => undo());
}

class Simulation {
  readonly raft = new RaftInvariants();
  readonly revisions = new Map<number, readonly WatchEvent[]>();
  readonly #plan: Plan;
  readonly #options: SimulationOptions;
  readonly #world: World;
  readonly #operator: Operator;
  readonly #nemesis: Nemesis;
  readonly #recording = new Recording();
  readonly #overQuota = new OverQuotaApplies();
  readonly #violations: Violation[] = [];
  readonly #eventLog: string[] = [];
  readonly #random: SeededRandom;
  readonly #clients = new Map<string, RecordingClient>();
  readonly #probeEndsMs = new Map<Machine, number>();
  #phase: "faults" | "quiet" | "over" = "faults";
  #failedAtMs: number | undefined;
  #quietSinceMs = Infinity;
  #isUndecided = false;

  constructor(plan: Plan, options: SimulationOptions) {
    this.#plan = plan;
    this.#options = options;
    this.#random = new SeededRandom(plan.seed ^ 0x0dd5);
    this.#world = new World({
      seed: plan.seed,
      verbose: options.verbose,
      memory: plan.memory,
      onTrace: options.onTrace,
      onEnd: (machine, ending) => this.#ended(machine, ending),
    });
    const logEvent = (line: string): void => void this.#eventLog.push(line);
    const report = (violation: Violation): void => this.#report(violation);
    const initialMembers = Array.from({ length: plan.members }, (_, position) =>
      this.#world.addMachine(`m${position + 1}`),
    );
    const cluster = initialMembers.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
    for (const machine of initialMembers) machine.flags = this.#flags(machine, cluster, "new");
    this.#operator = new Operator(
      {
        world: this.#world,
        flagsOf: (machine, members, state) => this.#flags(machine, members, state),
        report,
        logEvent,
        // Recorded as a serializable read, which the checker compares with the model at its revision.
        onRestored: (result, times) => {
          const outcome = { kind: "ok", result } as const;
          const { operations } = this.#recording;
          operations.push({ client: 901, request: everything, ...times, outcome, endpoint: "a backup" });
        },
        recorderOf: (machine) => this.#clientOf(machine, 902),
        onRemoving: (machine) => this.#probeRemoval(machine),
        isOver: () => this.#phase === "over",
      },
      initialMembers,
    );
    this.#nemesis = new Nemesis({ world: this.#world, operator: this.#operator, logEvent, report });
    this.#recording.onOperation = ({ request, outcome }) => this.#world.note(`${request.kind} ${outcome.kind}`);
  }

  /** Handles an error raised outside any simulated event loop iteration, such as an unhandled rejection. */
  handleUncaught(error: unknown): void {
    if (error instanceof CrashedError) return;
    if (error instanceof FailedRead) return error.exit();
    const details = error instanceof Error ? (error.stack ?? error.message).split("\n").slice(0, 8) : [String(error)];
    this.#report({ checker: "process", message: "an unhandled error", details });
  }

  recordCompactions(): Undo {
    return observeCompactions(this.#recording.operations, () => this.#world.nowMs);
  }

  observeQuota(): Undo {
    return this.#overQuota.observe(() => this.#world.nowMs);
  }

  collideIds(): Undo {
    const kind = this.#plan.collisions?.kind;
    if (kind !== undefined) for (const machine of this.#operator.machines) resetClockAtBoot(machine);
    return kind === "counters" ? repeatRequestIds() : () => undefined;
  }

  async run(): Promise<SimulationResult> {
    const world = this.#world;
    for (const machine of this.#operator.machines) void machine.boot();
    this.#nemesis.schedule(this.#plan.faults);
    const work = this.#plan.clients.map((seed, position) => this.#runClient(seed, position));
    void world.sleep(500).then(() => {
      work.push(...startWorkloads(this.#plan, (id, seed) => this.#partsOf(id, seed)));
      if (this.#plan.reserveUser !== undefined) work.push(this.#useReserve(this.#plan.reserveUser));
      const isOver = (): boolean => this.#phase === "over";
      for (const [position, seed] of this.#plan.watchers.entries())
        void runWatcher({ position, ...this.#partsOf(100 + position, seed, isOver) });
    });
    await this.#runUntil(() => world.nowMs >= this.#plan.durationMs);
    if (!this.#hasFailed) await this.#settle(Promise.all(work));
    if (!this.#hasFailed) {
      this.#phase = "over";
      for (const { client } of this.#clients.values()) client.close();
      this.#checkHistory();
    }
    return this.#result();
  }

  /** Ends all faults, waits for the cluster to recover, and checks its final state. */
  async #settle(work: Promise<unknown>): Promise<void> {
    const world = this.#world;
    this.#nemesis.end();
    this.#quietSinceMs = world.nowMs;
    this.#eventLog.push(`[${world.nowMs.toFixed(0)}] the faults are over`);
    for (const machine of this.#operator.machines) void machine.boot();
    const health = this.#pollHealth();
    await this.#runUntil(() => health.done, recoveryMs);
    if (!health.done && !this.#hasFailed) {
      const states = this.#operator.machines.map(({ name, isServing, member }) => {
        const { term = 0, leaderId = 0n, commitIndex = 0, appliedIndex = 0 } = member?.raft ?? {};
        const serving = isServing ? "serving" : "not serving";
        return `${name}: ${serving}, term ${term}, leader ${leaderId.toString(16)}, committed ${commitIndex}, applied ${appliedIndex}`;
      });
      this.#report({
        checker: "recovery",
        message: `the cluster does not serve ${recoveryMs / 1000} s after the last fault`,
        details: [health.problem, ...states],
      });
      return;
    }
    // Let the remaining leases expire and the watchers catch up.
    this.#phase = "quiet";
    await this.#runFor(ttlLongestMs + leaseSlackMs);
    const isRead = await this.#isDone(Promise.all([this.#finalReads(), this.#operator.compareHashes(), work]));
    if (!isRead && !this.#hasFailed) {
      this.#report({
        checker: "recovery",
        message: "the final reads do not complete after the faults have ended",
        details: [],
      });
    }
    await this.#expectSpace();
    await this.#isDone(this.#operator.compactNewest(this.#operator.machines[0]));
    const isAlone = await this.#isDone(this.#operator.loseAllButOne());
    if (!isAlone && !this.#hasFailed) {
      this.#report({
        checker: "recovery",
        message: "the last member does not serve after --force-new-cluster",
        details: [],
      });
    }
    const revision = await this.#untilBackedUp();
    await this.#stopAll();
    if (this.#plan.hasBackup === true && !this.#hasFailed) await this.#checkRepository(revision);
  }

  /** @returns the revision that the backup must reach. */
  async #untilBackedUp(): Promise<number> {
    const [machine] = this.#operator.machines;
    const revision = machine.member?.store.currentRevision ?? 0;
    if (this.#plan.hasBackup !== true) return revision;
    await this.#runUntil(() => (machine.backup?.window?.to.revision ?? 0) >= revision, recoveryMs);
    return revision;
  }

  async #checkRepository(revision: number): Promise<void> {
    const checking = checkRepository(this.#world, this.#random, revision).then(({ problems, results }) => {
      const times = { call: 0, return: this.#world.nowMs };
      for (const result of results) {
        const outcome = { kind: "ok", result } as const;
        this.#recording.operations.push({ client: 901, request: everything, ...times, outcome, endpoint: "a restore" });
      }
      this.#operator.backupsChecked += results.length;
      if (problems.length > 0)
        this.#report({ checker: "storage", message: "the continuous backup does not restore", details: problems });
    });
    if (!(await this.#isDone(checking, restoresMs)))
      this.#report({ checker: "storage", message: "the restores do not finish", details: [] });
  }

  #pollHealth(): { done: boolean; problem: string } {
    const state = { done: false, problem: "" };
    const poll = async (): Promise<void> => {
      await this.#operator.idle();
      for (;;) {
        // A machine may be replaced during the reads.
        const machines = [...this.#operator.machines];
        const outcomes = await Promise.all(
          machines.map((machine) => this.#clientOf(machine, 900).perform({ kind: "range", key: "key-0" })),
        );
        const bad = outcomes.findIndex(({ kind }) => kind !== "ok");
        if (bad < 0) break;
        const machine = machines[bad];
        const outcome = outcomes[bad];
        state.problem = `${machine.name}: ${outcome.kind === "ok" ? "" : outcome.message}`;
        if (!machine.isUp) void machine.boot();
        await this.#world.sleep(1_000);
      }
      state.done = true;
    };
    poll().catch((error: unknown) => (state.problem = String(error)));
    return state;
  }

  async #finalReads(): Promise<void> {
    for (const machine of this.#operator.machines) {
      const client = this.#clientOf(machine, 900);
      const outcome = await client.perform({ kind: "range", key: "a", end: "z" });
      await client.perform({ kind: "range", key: "a", end: "z", isSerializable: true });
      if (outcome.kind === "ok") continue;
      const details = [outcome.message];
      this.#report({
        checker: "recovery",
        message: `${machine.name} does not respond after the faults have ended`,
        details,
      });
    }
  }

  /** The operator never disarms NOSPACE: the members must free space and disarm it automatically. */
  async #expectSpace(): Promise<void> {
    const isArmed = (): boolean =>
      this.#operator.machines.some(({ member }) => member?.alarms.isRaised(AlarmType.NoSpace) === true);
    if (!isArmed()) return;
    const armedMs = this.#world.nowMs;
    await this.#runUntil(() => !isArmed(), spaceMs);
    if (this.#hasFailed) return;
    if (!isArmed()) {
      const seconds = ((this.#world.nowMs - armedMs) / 1_000).toFixed(0);
      this.#eventLog.push(`[${armedMs.toFixed(0)}] the database was full, and had free space again after ${seconds} s`);
      return;
    }
    const details = this.#operator.machines.map(({ name, member }) => {
      const { size = 0, sizeInUse = 0 } = member?.backend ?? {};
      return `${name}: ${size} bytes, ${sizeInUse} in use`;
    });
    this.#report({ checker: "recovery", message: "the NOSPACE alarm is never disarmed", details });
  }

  /** Advances virtual time until `work` settles. @returns false on timeout or after a violation. */
  async #isDone(work: Promise<unknown>, limitMs = 60_000): Promise<boolean> {
    let isDone = false;
    void work.finally(() => (isDone = true));
    await this.#runUntil(() => isDone, limitMs);
    return isDone;
  }

  async #stopAll(): Promise<void> {
    this.#phase = "over";
    const { machines } = this.#operator;
    const isDown = await this.#isDone(Promise.all(machines.map((machine) => machine.stop())));
    if (!isDown && !this.#hasFailed)
      this.#report({ checker: "process", message: "a member does not stop within a minute", details: [] });
    for (const machine of machines) if (!this.#operator.isDamaged(machine)) this.#checkDrive(machine);
  }

  #checkDrive(machine: Machine): void {
    const problems = checkDrive(machine.drive);
    if (problems.length === 0) return;
    this.#report({ checker: "storage", message: `the files of ${machine.name} are corrupt`, details: problems });
  }

  #checkHistory(): void {
    this.#overQuota.markUnknown(this.#recording.operations);
    this.#options.onHistory?.(this.#recording);
    const { violations, isUndecided, undecided } = checkHistory(this.#recording, {
      leases: { clockDrift, quietSince: this.#quietSinceMs, slackMs: leaseSlackMs },
      hints: this.revisions,
    });
    this.#isUndecided = isUndecided;
    if (undecided !== undefined)
      this.#eventLog.push("the linearizability search is undecided; its deepest point:", ...undecided);
    for (const violation of violations) this.#report(violation);
  }

  get #hasFailed(): boolean {
    return this.#failedAtMs !== undefined;
  }

  #report(violation: Violation): void {
    this.#failedAtMs ??= this.#world.nowMs;
    if (this.#violations.length < 20) this.#violations.push(violation);
  }

  async #runFor(durationMs: number): Promise<void> {
    const endMs = this.#world.nowMs + durationMs;
    await this.#runUntil(() => this.#world.nowMs >= endMs);
  }

  /** Advances virtual time in slices until `isDone`, the time limit or a violation. */
  async #runUntil(isDone: () => boolean, limitMs = Infinity): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + limitMs;
    while (!isDone() && !this.#hasFailed && world.nowMs < endMs) {
      await world.scheduler.runFor(sliceMs);
      for (const violation of this.raft.violations.splice(0)) this.#report(violation);
    }
  }

  #ended(machine: Machine, ending: Ending): void {
    const what = "error" in ending ? describeError(ending.error) : "";
    this.#eventLog.push(`[${this.#world.nowMs.toFixed(1)}] ${machine.name} ended (${ending.kind}) ${what}`);
    this.#world.note(`${machine.name} ${ending.kind}`);
    const isInCluster = this.#operator.machines.includes(machine);
    if (ending.kind === "removed") this.#operator.noteRemoved(machine);
    if (ending.kind === "bug" && !(ending.error instanceof FailedRead)) {
      const { error } = ending;
      const details =
        error instanceof Error ? (error.stack ?? error.message).split("\n").slice(0, 10) : [String(error)];
      this.#report({ checker: "process", message: `${machine.name} crashed with an unexpected error`, details });
    } else if (this.#operator.emptied.has(machine)) {
      // It may refuse to start, or stop as soon as a peer recognizes its ID.
    } else if (ending.kind === "fatal" && !isDiskTrouble(ending.error)) {
      const details = (ending.error.stack ?? ending.error.message).split("\n").slice(0, 10);
      this.#report({
        checker: "process",
        message: `${machine.name} exited with a fatal error, although its disk works`,
        details,
      });
    } else if (ending.kind === "refused" && !isDiskTrouble(ending.error)) {
      if (this.#operator.isDamaged(machine)) return this.#operator.replaceLost(machine);
      if (isInCluster && !mayRefuse(ending.error)) {
        const message = `${machine.name} refuses to start on its own data directory`;
        this.#report({
          checker: "process",
          message,
          details: [describeError(ending.error), ...checkDrive(machine.drive)],
        });
      }
    } else if (ending.kind === "removed" && isInCluster && !this.#operator.isBusy) {
      this.#report({
        checker: "process",
        message: `${machine.name} exited as removed, but was not removed`,
        details: [],
      });
    }
    if (!isInCluster || this.#phase === "over") return;
    // A supervisor restarts it.
    this.#world.scheduler.after(500 + this.#random.below(2_000), () => {
      if (this.#operator.machines.includes(machine) && this.#phase !== "over") void machine.boot();
    });
  }

  /** The reserve is part of the quota; it cannot help on a full disk. */
  #useReserve({ seed, liveBytesMax }: NonNullable<Plan["reserveUser"]>): Promise<void> {
    const report = (violation: Violation): void => {
      const mayBeDisk = this.#plan.faults.some(({ kind, atMs }) => kind === "fullDisk" && atMs <= this.#world.nowMs);
      if (!mayBeDisk) this.#report(violation);
    };
    return useReserve({ ...this.#partsOf(90, seed), liveBytesMax, report });
  }

  /** Starts the probe of a member, or extends it. */
  #probeRemoval(machine: Machine): void {
    const world = this.#world;
    const other = this.#operator.machines.find((one) => one !== machine);
    if (other === undefined) return;
    const isRunning = this.#probeEndsMs.has(machine);
    this.#probeEndsMs.set(machine, world.nowMs + probeMs);
    if (isRunning) return;
    void probeRemoval({
      name: `${machine.name}-${world.nowMs}`,
      removed: this.#clientOf(machine, 910, probeTimeoutMs),
      remaining: this.#clientOf(other, 911, probeTimeoutMs),
      sleep: (ms) => world.sleep(ms),
      isOver: () => world.nowMs >= (this.#probeEndsMs.get(machine) ?? 0),
    }).then(() => this.#probeEndsMs.delete(machine));
  }

  #clientOf(machine: Machine, id: number, timeoutMs = 5_000): RecordingClient {
    const name = `${machine.name} ${id}`;
    let recorder = this.#clients.get(name);
    if (recorder === undefined) {
      const { client } = this.#world.connect([machine.clientUrl]);
      recorder = this.#recorder(client, id, timeoutMs);
      this.#clients.set(name, recorder);
    }
    return recorder;
  }

  #recorder(client: RecordingClient["client"], id: number, timeoutMs: number): RecordingClient {
    return new RecordingClient({ id, client, recording: this.#recording, now: () => this.#world.nowMs, timeoutMs });
  }

  #connector(id: number): (choice: number) => RecordingClient {
    return (choice) => this.#clientOf(this.#operator.machines[choice % this.#operator.machines.length], id);
  }

  async #runClient(seed: number, id: number): Promise<void> {
    await this.#world.sleep(500);
    const { machines } = this.#operator;
    // Timeouts differ, so that some clients receive very late responses.
    const random = new SeededRandom(seed);
    const timeoutMs = [800, 3_000, 8_000][random.below(3)];
    const recorders = new Map<string, RecordingClient>();
    const connect = (choice: number): RecordingClient => {
      const machine = machines[choice % machines.length];
      let recorder = recorders.get(machine.name);
      if (recorder === undefined) {
        recorder = this.#recorder(this.#world.connect([machine.clientUrl]).client, id, timeoutMs);
        recorders.set(machine.name, recorder);
        this.#clients.set(`client ${id} ${machine.name}`, recorder);
      }
      return recorder;
    };
    const isOver = (): boolean => this.#world.nowMs >= this.#plan.durationMs;
    await new KvClient({ id, random, connect, isOver, sleep: (ms) => this.#world.sleep(ms) }).run();
  }

  /** The dependencies of a workload that moves between members. */
  #partsOf(id: number, seed: number, isOver = (): boolean => this.#world.nowMs >= this.#plan.durationMs) {
    const sleep = (ms: number): Promise<void> => this.#world.sleep(ms);
    return { id, random: new SeededRandom(seed), connect: this.#connector(id), isOver, sleep };
  }

  #flags({ name, clientUrl, peerUrl }: Machine, cluster: string, state: "new" | "existing"): string[] {
    return [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${cluster}`,
      `--initial-cluster-state=${state}`,
      ...this.#plan.flags,
    ];
  }

  #result(): SimulationResult {
    const { operations, watches } = this.#recording;
    const fromMs = (this.#failedAtMs ?? 0) - 5_000;
    return {
      violations: this.#violations,
      traceHash: this.#world.traceHash,
      virtualMs: this.#world.nowMs,
      events: this.#world.scheduler.eventCount,
      operations: operations.length,
      unknown: operations.filter(({ outcome }) => outcome.kind === "unknown").length,
      watchMessages: watches.reduce((sum, { messages }) => sum + messages.length, 0),
      boots: this.#world.machines.reduce((sum, { boots }) => sum + boots, 0),
      isUndecided: this.#isUndecided,
      failedAtMs: this.#failedAtMs,
      eventLog: this.#eventLog,
      logs: new Map(this.#world.machines.map(({ name, log }) => [name, log.lines(fromMs)])),
      hashComparisons: this.#operator.hashComparisons,
      backupsChecked: this.#operator.backupsChecked,
    };
  }
}
