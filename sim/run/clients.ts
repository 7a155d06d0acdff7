/** The clients of a run: their connections, the plan's workloads, and the history that they record. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { RangeResult, Violation } from "../history/history.ts";
import { type Claim, LockClient } from "../history/lock-client.ts";
import type { Hold } from "../history/lock-history.ts";
import { Recording, RecordingClient } from "../history/recorder.ts";
import type { Plan } from "../plan/plan.ts";
import { ImpatientWaiter, type ImpatientWaiterParts } from "../workload/impatient-waiter.ts";
import { KvClient, type KvClientParts } from "../workload/kv-client.ts";
import { LockUser } from "../workload/lock-user.ts";
import { probeRemoval } from "../workload/removal-probe.ts";
import { useReserve } from "../workload/reserve-user.ts";
import { runWatcher } from "../workload/watcher.ts";
import { startWorkloads } from "../workload/workloads.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { everything } from "./restored-backup.ts";
import type { RunState } from "./run-state.ts";

/** Client IDs in the history, besides those of the key-value clients and of `startWorkloads`. */
export const clientIds = {
  firstLockUser: 20,
  firstCandidate: 30,
  firstImpatientWaiter: 35,
  reserveUser: 90,
  firstWatcher: 100,
  finalChecks: 900,
  restore: 901,
  operator: 902,
  stoppedWaiters: 905,
  steadyWriter: 906,
  bulkWriter: 907,
  waitProbe: 908,
  loadOperations: 909,
  removedMember: 910,
  remainingMember: 911,
  compactor: 912,
} as const;

/** The workloads start this long after the members. */
const startDelayMs = 500;
/** Clients keep using a member this long after its removal was requested. */
const probeMs = 3_000;
const probeTimeoutMs = 400;

export interface ClientsParts {
  readonly plan: Plan;
  readonly world: World;
  readonly state: RunState;
  /** The machines that currently belong to the cluster. */
  readonly machines: () => readonly Machine[];
}

interface Connection {
  readonly recorder: RecordingClient;
  readonly locks: LockClient;
}

export class Clients {
  readonly recording = new Recording();
  readonly holds: Hold[] = [];
  readonly #parts: ClientsParts;
  readonly #clients = new Map<string, Connection>();
  readonly #probeEndsMs = new Map<Machine, number>();

  constructor(parts: ClientsParts) {
    this.#parts = parts;
    this.recording.onOperation = ({ request, outcome }) => parts.world.note(`${request.kind} ${outcome.kind}`);
  }

  /** @returns one promise per workload, except for the watchers. The list is complete after `startDelayMs`. */
  start(): readonly Promise<void>[] {
    const { plan, world, state } = this.#parts;
    const work = plan.clients.map((seed, position) => this.#runKvClient(seed, position));
    void world.sleep(startDelayMs).then(() => {
      work.push(...startWorkloads(plan, (id, seed) => this.#workloadParts(id, seed)));
      work.push(...this.#useLocks("lock", clientIds.firstLockUser, plan.lockUsers));
      work.push(...this.#useLocks("election", clientIds.firstCandidate, plan.candidates));
      for (const [position, seed] of (plan.impatientWaiters ?? []).entries())
        work.push(new ImpatientWaiter(this.#lockParts(clientIds.firstImpatientWaiter + position, seed)).run());
      if (plan.reserveUser !== undefined) work.push(this.#useReserve(plan.reserveUser));
      for (const [position, seed] of plan.watchers.entries()) {
        const parts = this.#workloadParts(clientIds.firstWatcher + position, seed);
        void runWatcher({ ...parts, position, isOver: () => state.isOver });
      }
    });
    return work;
  }

  /** The connection of client `id` to a machine. `timeoutMs` applies when the first call creates it. */
  clientOf(machine: Machine, id: number, timeoutMs?: number): RecordingClient {
    return this.#connectionOf(machine, id, timeoutMs).recorder;
  }

  /** Shares the connection of {@link clientOf}. */
  lockClientOf(machine: Machine, id: number): LockClient {
    return this.#connectionOf(machine, id).locks;
  }

  /** Records restored data as a serializable read, which the checker compares with the model at its revision. */
  recordRestore(
    endpoint: string,
    result: RangeResult,
    times: { readonly call: number; readonly return: number },
  ): void {
    const outcome = { kind: "ok", result } as const;
    this.recording.operations.push({ client: clientIds.restore, request: everything, ...times, outcome, endpoint });
  }

  /** Starts the removal probe of a member, or extends it. */
  probeRemoval(machine: Machine): void {
    const { world, machines } = this.#parts;
    const other = machines().find((each) => each !== machine);
    if (other === undefined) return;
    const isRunning = this.#probeEndsMs.has(machine);
    this.#probeEndsMs.set(machine, world.nowMs + probeMs);
    if (isRunning) return;
    void probeRemoval({
      name: `${machine.name}-${world.nowMs}`,
      removed: this.clientOf(machine, clientIds.removedMember, probeTimeoutMs),
      remaining: this.clientOf(other, clientIds.remainingMember, probeTimeoutMs),
      sleep: (ms) => world.sleep(ms),
      isOver: () => world.nowMs >= (this.#probeEndsMs.get(machine) ?? 0),
    }).then(() => this.#probeEndsMs.delete(machine));
  }

  close(): void {
    for (const { recorder } of this.#clients.values()) recorder.client.close();
  }

  #connectionOf(machine: Machine, id: number, timeoutMs = 5_000): Connection {
    const name = `${machine.name} ${id}`;
    let connection = this.#clients.get(name);
    if (connection === undefined) {
      const { world } = this.#parts;
      const { client, platform } = world.connect([machine.clientUrl]);
      const recorder = new RecordingClient({
        id,
        client,
        recording: this.recording,
        now: () => world.nowMs,
        timeoutMs,
      });
      connection = { recorder, locks: new LockClient({ client, platform }) };
      this.#clients.set(name, connection);
    }
    return connection;
  }

  #useLocks(kind: Claim["kind"], firstId: number, seeds: readonly number[] = []): Promise<void>[] {
    return seeds.map((seed, position) => new LockUser({ ...this.#lockParts(firstId + position, seed), kind }).run());
  }

  #lockParts(id: number, seed: number): ImpatientWaiterParts {
    return {
      ...this.#workloadParts(id, seed),
      connectLocks: (choice) => this.lockClientOf(this.#machineOf(choice), id),
      now: () => this.#parts.world.nowMs,
      record: (hold) => this.holds.push(hold),
    };
  }

  async #runKvClient(seed: number, id: number): Promise<void> {
    await this.#parts.world.sleep(startDelayMs);
    const parts = this.#workloadParts(id, seed);
    // Timeouts differ, so that some clients receive very late responses.
    const timeoutMs = [800, 3_000, 8_000][parts.random.below(3)];
    await new KvClient({ ...parts, connect: this.#connector(id, timeoutMs) }).run();
  }

  /** The reserve is part of the quota; it cannot help on a full disk. */
  #useReserve({ seed, liveBytesMax }: NonNullable<Plan["reserveUser"]>): Promise<void> {
    const { plan, world, state } = this.#parts;
    const report = (violation: Violation): void => {
      const mayBeDisk = plan.faults.some(({ kind, atMs }) => kind === "fullDisk" && atMs <= world.nowMs);
      if (!mayBeDisk) state.report(violation);
    };
    return useReserve({ ...this.#workloadParts(clientIds.reserveUser, seed), liveBytesMax, report });
  }

  /** The dependencies of a workload that moves between members and runs until the faults end. */
  #workloadParts(id: number, seed: number): KvClientParts {
    const { world, state } = this.#parts;
    return {
      id,
      random: new SeededRandom(seed),
      connect: this.#connector(id),
      sleep: (ms) => world.sleep(ms),
      isOver: () => world.nowMs >= state.workloadEndMs,
    };
  }

  #connector(id: number, timeoutMs?: number): (choice: number) => RecordingClient {
    return (choice) => this.clientOf(this.#machineOf(choice), id, timeoutMs);
  }

  #machineOf(choice: number): Machine {
    const machines = this.#parts.machines();
    return machines[choice % machines.length];
  }
}
