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
import { setPoisoning } from "../../src/base/buffer-pool.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { OldStart } from "../age/old-start.ts";
import { checkAbandonedKeys } from "../checkers/abandoned-keys.ts";
import { checkHistory } from "../checkers/check-history.ts";
import { checkHeaderTerms } from "../checkers/header-terms.ts";
import { checkLocks } from "../checkers/locks.ts";
import { checkProgress } from "../checkers/progress.ts";
import { RaftInvariants } from "../checkers/raft-invariants.ts";
import type { Violation, WatchEvent } from "../history/history.ts";
import type { Waiter } from "../history/lock-history.ts";
import type { Plan } from "../plan/plan.ts";
import { contestPrefix } from "../workload/impatient-waiter.ts";
import { repeatRequestIds, resetClockAtBoot } from "../world/colliding-ids.ts";
import type { Machine } from "../world/machine.ts";
import { observeApplyAhead } from "../world/observe-apply-ahead.ts";
import { observeCompactions } from "../world/observe-compactions.ts";
import { observeLeaderLeases } from "../world/observe-leader-leases.ts";
import { LockCallObserver } from "../world/observe-lock-calls.ts";
import { OvertakingObserver } from "../world/observe-overtaking.ts";
import { ProposalObserver } from "../world/observe-proposals.ts";
import { observeRaft } from "../world/observe-raft.ts";
import { observeRevisions } from "../world/observe-revisions.ts";
import { observeWaitQueues } from "../world/observe-wait-queues.ts";
import { World } from "../world/world.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import { clientIds, Clients } from "./clients.ts";
import { FinalChecks, leaseSlackMs } from "./final-checks.ts";
import { LoadPhase } from "./load-phase.ts";
import { Nemesis } from "./nemesis.ts";
import { Operator } from "./operator.ts";
import { OverQuotaApplies } from "./over-quota.ts";
import { flagsOf, initialClusterOf } from "./recover-machines.ts";
import { RunState } from "./run-state.ts";
import type { SimulationOptions, SimulationResult } from "./simulation-result.ts";
import { Supervisor } from "./supervisor.ts";

setPoisoning(true);

/** The maximum relative difference between the members' and the clients' clock rates; see the fault `drift`. */
const clockDrift = 0.021;

export async function simulate(plan: Plan, options: SimulationOptions = {}): Promise<SimulationResult> {
  const simulation = new Simulation(plan, options);
  const undos = simulation.instrument();
  const onUncaught = (error: unknown): void => simulation.supervisor.handleUncaught(error);
  process.on("unhandledRejection", onUncaught).on("uncaughtException", onUncaught);
  try {
    return await simulation.run();
  } finally {
    process.off("unhandledRejection", onUncaught).off("uncaughtException", onUncaught);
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
  readonly supervisor: Supervisor;
  readonly #plan: Plan;
  readonly #options: SimulationOptions;
  readonly #world: World;
  readonly #state: RunState;
  readonly #clients: Clients;
  readonly #operator: Operator;
  readonly #nemesis: Nemesis;
  readonly #finalChecks: FinalChecks;
  readonly #raft: RaftInvariants;
  readonly #revisions = new Map<number, readonly WatchEvent[]>();
  readonly #overtaking = new OvertakingObserver();
  readonly #waiters: Waiter[] = [];
  readonly #lockCalls = new LockCallObserver();
  readonly #overQuota = new OverQuotaApplies();
  readonly #oldStart: OldStart | undefined;
  readonly #load: LoadPhase | undefined;
  #isUndecided = false;

  constructor(plan: Plan, options: SimulationOptions) {
    const world = new World({
      seed: plan.seed,
      verbose: options.verbose,
      memory: plan.memory && { rowCacheBytes: Math.floor((plan.memory.pageCacheBytes ?? 0) / 4), ...plan.memory },
      onTrace: options.onTrace,
      onEnd: (machine, ending) => this.supervisor.handleExit(machine, ending),
    });
    this.#raft = new RaftInvariants(options.disabledInvariant);
    const state = new RunState(world, this.#raft);
    const clients = new Clients({ plan, world, state, machines: () => this.#operator.machines });
    const logEvent = (line: string): void => void state.eventLog.push(line);
    const report = (violation: Violation): void => state.report(violation);
    const memberFlags = (machine: Machine, cluster: string, clusterState: "new" | "existing"): string[] =>
      flagsOf(machine, [
        `--initial-cluster=${cluster}`,
        `--initial-cluster-state=${clusterState}`,
        ...(plan.applyAhead?.[world.machines.indexOf(machine) % plan.applyAhead.length] === true
          ? ["--quorate-apply-ahead"]
          : []),
        ...plan.flags,
      ]);
    const initialMembers = Array.from({ length: plan.members }, (_, position) => world.addMachine(`m${position + 1}`));
    for (const machine of initialMembers) machine.flags = memberFlags(machine, initialClusterOf(initialMembers), "new");
    const operator = new Operator(
      {
        world,
        flagsOf: memberFlags,
        report,
        logEvent,
        onRestored: (result, times) => clients.recordRestore("a backup", result, times),
        recorderOf: (machine) => clients.clientOf(machine, clientIds.operator),
        onRemoving: (machine) => clients.probeRemoval(machine),
        isOver: () => state.isOver,
      },
      initialMembers,
    );
    const random = new SeededRandom(plan.seed ^ 0x0dd5);
    this.supervisor = new Supervisor({ world, state, operator, random });
    this.#plan = plan;
    this.#oldStart = plan.age && new OldStart(plan.age);
    this.#options = options;
    this.#world = world;
    this.#state = state;
    this.#clients = clients;
    this.#operator = operator;
    this.#nemesis = new Nemesis({ world, operator, logEvent, report });
    const { load, durationMs } = plan;
    this.#load = load && new LoadPhase({ load, durationMs, world, state, operator, clients });
    const onQuiet = (): void => this.#checkAbandonedKeys();
    this.#finalChecks = new FinalChecks({ plan, world, state, operator, clients, random, onQuiet });
  }

  /** Wraps methods of production classes for this run. The caller reverts the wrappers in reverse order. */
  instrument(): Undo[] {
    const now = (): number => this.#world.nowMs;
    const proposals = new ProposalObserver(now, (violation) => {
      if (this.#options.disabledInvariant !== "live call") this.#state.report(violation);
    });
    const { operations } = this.#clients.recording;
    return [
      limitSegments(this.#plan.segmentSize),
      observeRaft(this.#raft),
      ...observeApplyAhead(this.#world, (violation) => this.#state.report(violation)),
      observeLeaderLeases(this.#raft, this.#world),
      observeRevisions(this.#revisions),
      observeCompactions(operations, now),
      proposals.observe(),
      ...(this.#plan.pipeliners === undefined ? [] : this.#overtaking.observe()),
      observeWaitQueues({ operations, waiters: this.#waiters, proposals, now }),
      ...this.#lockCalls.observe(),
      this.#overQuota.observe(now),
      this.#collideIds(),
      ...(this.#oldStart?.install() ?? []),
      ...(this.#load === undefined ? [] : [this.#load.observe()]),
    ];
  }

  async run(): Promise<SimulationResult> {
    const world = this.#world;
    const state = this.#state;
    for (const machine of this.#operator.machines) await this.#oldStart?.fillDrive(machine);
    for (const machine of this.#operator.machines) void machine.boot();
    this.#nemesis.schedule(this.#plan.faults);
    const work = this.#clients.start();
    if (this.#load === undefined) {
      state.workloadEndMs = this.#plan.durationMs;
      await state.runUntil(() => world.nowMs >= state.workloadEndMs);
    } else {
      const history = await this.#load.run();
      state.workloadEndMs = world.nowMs;
      for (const violation of history === undefined ? [] : checkProgress(history)) state.report(violation);
    }
    if (!state.hasFailed) {
      this.#nemesis.end();
      state.eventLog.push(`[${world.nowMs.toFixed(0)}] the faults are over`);
      await this.#finalChecks.run(Promise.all(work));
    }
    if (!state.hasFailed) {
      this.#clients.close();
      this.#checkHistory();
    }
    return this.#result();
  }

  #collideIds(): Undo {
    const kind = this.#plan.collisions?.kind;
    if (kind !== undefined) for (const machine of this.#operator.machines) resetClockAtBoot(machine);
    return kind === "counters" ? repeatRequestIds() : () => undefined;
  }

  #checkAbandonedKeys(): void {
    const calls = this.#lockCalls.calls(
      this.#operator.machines.map(({ member }) => member),
      this.#world.internet,
    );
    const waiters = this.#waiters.filter(({ key }) => key.startsWith(contestPrefix));
    for (const violation of checkAbandonedKeys(calls, waiters)) this.#state.report(violation);
  }

  #checkHistory(): void {
    const state = this.#state;
    const { recording } = this.#clients;
    this.#overQuota.markUnknown(recording.operations);
    this.#options.onHistory?.(recording);
    const { violations, isUndecided, undecided } = checkHistory(recording, {
      leases: { clockDrift, quietSince: this.#nemesis.quietSinceMs, slackMs: leaseSlackMs },
      compactedAt: this.#plan.age?.revision,
      hints: this.#revisions,
      hasOvertaken: (later, earlier) => this.#overtaking.hasOvertaken(later, earlier),
    });
    this.#isUndecided = isUndecided;
    if (undecided !== undefined)
      state.eventLog.push("the linearizability search is undecided; its deepest point:", ...undecided);
    const locks = checkLocks({ holds: this.#clients.holds, waiters: this.#waiters });
    for (const violation of [...violations, ...locks, ...checkHeaderTerms(recording.operations)])
      state.report(violation);
  }

  #result(): SimulationResult {
    const { operations, watches } = this.#clients.recording;
    const { violations, failedAtMs, eventLog } = this.#state;
    const { traceHash, nowMs, scheduler, machines } = this.#world;
    const fromMs = this.#options.verbose === true ? 0 : (failedAtMs ?? 0) - 5_000;
    return {
      violations,
      traceHash,
      virtualMs: nowMs,
      events: scheduler.eventCount,
      operations: operations.length,
      unknown: operations.filter(({ outcome }) => outcome.kind === "unknown").length,
      holds: this.#clients.holds.length,
      watchMessages: watches.reduce((sum, { messages }) => sum + messages.length, 0),
      boots: machines.reduce((sum, { boots }) => sum + boots, 0),
      isUndecided: this.#isUndecided,
      uncrossed: this.#oldStart?.uncrossed([...this.#revisions.keys()].at(-1) ?? 0),
      failedAtMs,
      eventLog,
      logs: new Map(machines.map(({ name, log }) => [name, log.lines(fromMs)])),
      hashComparisons: this.#operator.hashComparisons,
      backupsChecked: this.#operator.backupsChecked,
    };
  }
}
