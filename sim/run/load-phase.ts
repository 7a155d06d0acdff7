/**
 * Runs the load of a plan, and records what the progress checker needs:
 *
 * ```text
 *   fill the database ► bottlenecks, writers and probes begin ► one operation after the other ► the load stops
 * ```
 */
import { messageOf } from "../../src/base/errors.ts";
import { formatId } from "../../src/membership/member.ts";
import { PeerTransport } from "../../src/peer/transport.ts";
import type { LoadHistory, OperationRecord, WaitRecord } from "../history/load-history.ts";
import type { Load, LoadOperation } from "../plan/load.ts";
import { LoadWriter } from "../workload/load-writer.ts";
import { probeWaits } from "../workload/wait-probe.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import { Bottlenecks } from "./bottlenecks.ts";
import { clientIds, type Clients } from "./clients.ts";
import { LoadOperations } from "./load-operations.ts";
import type { Operator } from "./operator.ts";
import type { RunState } from "./run-state.ts";
import { sampleSpace } from "./space-samples.ts";

/** The load runs for this long before the first operation and after each, so that queues reach their steady length. */
const settleMs = 2_000;
/** What an operation may take apart from moving data. */
const overheadMs = 20_000;
/** The checker fails an operation with more Raft snapshots anyway. */
const snapshotsMax = 2;
const retryMs = 1_000;
/** Longer than the members' request timeout. */
const putTimeoutMs = 10_000;

export interface LoadPhaseParts {
  readonly load: Load;
  /** The load lasts at least this long. */
  readonly durationMs: number;
  readonly world: World;
  readonly state: RunState;
  readonly operator: Operator;
  readonly clients: Clients;
}

export class LoadPhase {
  readonly #parts: LoadPhaseParts;
  readonly #bottlenecks: Bottlenecks;
  readonly #operations: LoadOperations;
  readonly #records: OperationRecord[] = [];
  readonly #probes = new Map<Machine, Promise<WaitRecord[]>>();
  readonly #snapshots: { readonly receiverId: bigint; readonly atMs: number }[] = [];
  #isOver = false;

  constructor(parts: LoadPhaseParts) {
    this.#parts = parts;
    this.#bottlenecks = new Bottlenecks(parts.world, parts.load.bottlenecks);
    this.#operations = new LoadOperations({
      ...parts,
      bottlenecks: this.#bottlenecks,
      leader: () => this.#leader(),
      isOver: () => this.#isOver,
    });
  }

  observe(): Undo {
    const [snapshots, { world }] = [this.#snapshots, this.#parts];
    return wrap(PeerTransport.prototype, "sendSnapshot", function (this: PeerTransport, send, message, ...rest) {
      snapshots.push({ receiverId: message.to, atMs: world.nowMs });
      send.call(this, message, ...rest);
    });
  }

  /** Advances virtual time until the load has stopped. @returns undefined if another checker has failed. */
  async run(): Promise<LoadHistory | undefined> {
    const { load, durationMs, world, state, operator } = this.#parts;
    const steady = this.#writer(clientIds.steadyWriter, () => this.#leader());
    await state.runUntilSettled(this.#prepare(steady));
    const startMs = world.nowMs;
    const firstSnapshot = this.#snapshots.length;
    this.#logEvent("the load begins");
    this.#bottlenecks.apply();
    void steady.writeSteadily();
    if (load.compactionIntervalMs !== undefined) void this.#compactRegularly(load.compactionIntervalMs);
    const sampling = sampleSpace(world, () => this.#isOver);
    const { bulkWriterAt } = load;
    if (bulkWriterAt !== undefined)
      void this.#writer(clientIds.bulkWriter, () => operator.machines[bulkWriterAt]).writeInBulk();
    this.#startProbes();
    await state.runFor(settleMs);
    for (const operation of load.operations) {
      const before = this.#snapshots.length;
      let isDone = false;
      void this.#perform(operation).then(() => (isDone = true));
      await state.runUntil(() => isDone || this.#snapshots.length > before + snapshotsMax, this.#limitMs(operation));
      if (!isDone) break;
      this.#startProbes();
      await state.runFor(settleMs);
    }
    await state.runFor(startMs + durationMs - world.nowMs);
    const endMs = world.nowMs;
    const { offeredBytes, writtenBytes } = steady;
    const snapshots = this.#snapshots
      .slice(firstSnapshot)
      .map(({ receiverId, atMs }) => ({ receiver: this.#nameOf(receiverId), atMs }));
    this.#isOver = true;
    // The last put of each probe still meets the bottlenecks.
    const probing = Promise.all(this.#probes.values());
    if (!(await state.runUntilSettled(probing))) return undefined;
    this.#bottlenecks.remove();
    const waits = (await probing).flat();
    if (!(await state.runUntilSettled(sampling))) return undefined;
    return { endMs, offeredBytes, writtenBytes, operations: this.#records, waits, snapshots, space: await sampling };
  }

  async #compactRegularly(intervalMs: number): Promise<void> {
    const { world, clients } = this.#parts;
    for (let revision: number | undefined; !this.#isOver; await world.sleep(intervalMs)) {
      const leader = this.#leader();
      const client = clients.clientOf(leader, clientIds.compactor, putTimeoutMs);
      if (revision !== undefined) void client.perform({ kind: "compact", revision });
      revision = leader.member?.store.currentRevision;
    }
  }

  async #prepare(writer: LoadWriter): Promise<void> {
    const { load, world, operator } = this.#parts;
    const leader = operator.machines[load.leader];
    while (!operator.machines.every(({ isServing }) => isServing)) await world.sleep(100);
    if (this.#leader() !== leader) await operator.moveLeader(leader);
    await writer.fill();
  }

  /**
   * A bottleneck has at least the load's rate to spare. The limit is twice what the operation's data takes at that rate, and allows for
   * the work that a leadership transfer wastes.
   */
  #limitMs(operation: LoadOperation): number {
    if (operation.kind === "lockCleanUp") return overheadMs;
    const { load, operator } = this.#parts;
    const databaseBytes = Math.max(...operator.machines.map(({ member }) => member?.backend.size ?? 0));
    const downMs = ("forMs" in operation ? operation.forMs : 0) + (operation.installMs ?? 0);
    return overheadMs + (operation.transferAfterMs ?? 0) * 3 + downMs + 2 * (downMs + databaseBytes / load.bytesPerMs);
  }

  async #perform(operation: LoadOperation): Promise<void> {
    const { world, operator } = this.#parts;
    const { kind } = operation;
    const { machines } = operator;
    const member = kind === "join" ? world.nextMachineName : machines[operation.machine % machines.length].name;
    const hasTransfer = operation.transferAfterMs !== undefined;
    const record: OperationRecord = { kind, member, startMs: world.nowMs, endMs: undefined, hasTransfer, errors: [] };
    this.#records.push(record);
    this.#logEvent(`a ${kind} at ${member} begins`);
    while (!this.#isOver) {
      try {
        await this.#operations.run(operation);
        record.endMs = world.nowMs;
        return this.#logEvent(`the ${kind} has finished after ${(record.endMs - record.startMs).toFixed(0)} ms`);
      } catch (error) {
        if (this.#isOver) return;
        record.errors.push(messageOf(error));
        this.#logEvent(`the ${kind} has failed: ${messageOf(error)}`);
        await world.sleep(retryMs);
      }
    }
  }

  #writer(id: number, machine: () => Machine): LoadWriter {
    const { load, world, clients } = this.#parts;
    const connect = () => clients.clientOf(machine(), id, putTimeoutMs);
    return new LoadWriter({ load, connect, sleep: (ms) => world.sleep(ms), isOver: () => this.#isOver });
  }

  #startProbes(): void {
    const { world, operator, clients } = this.#parts;
    for (const machine of operator.machines.filter((each) => !this.#probes.has(each))) {
      const probing = probeWaits({
        member: machine.name,
        client: clients.clientOf(machine, clientIds.waitProbe, putTimeoutMs),
        now: () => world.nowMs,
        sleep: (ms) => world.sleep(ms),
        isServing: () => machine.isServing,
        process: () => machine.member,
        isOver: () => this.#isOver,
      });
      this.#probes.set(machine, probing);
    }
  }

  /** During an election, any member that serves. */
  #leader(): Machine {
    const { machines } = this.#parts.operator;
    const serving = machines.filter(({ isServing }) => isServing);
    return serving.find(({ member }) => member?.raft.isLeader) ?? serving.at(0) ?? machines[0];
  }

  /** A member that has joined may not serve yet, so only its peers know its ID. */
  #nameOf(id: bigint): string {
    const urls = this.#leader().member?.membership.member(id)?.peerUrls;
    return this.#parts.world.machines.find(({ peerUrl }) => urls?.includes(peerUrl))?.name ?? formatId(id);
  }

  #logEvent(text: string): void {
    const { world, state } = this.#parts;
    state.eventLog.push(`[${world.nowMs.toFixed(0)}] ${text}`);
  }
}
