/** The operations that must finish under a steady load. Each method returns when its operation has finished, or throws. */
import { methods } from "../../src/client/methods.ts";
import type { Member } from "../../src/server/contract/member.ts";
import type { Outcome } from "../history/history.ts";
import type { Claim } from "../history/lock-client.ts";
import { queueKeyPrefix } from "../history/lock-history.ts";
import type { LoadOperation } from "../plan/load.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type Bottlenecks, quantumMs } from "./bottlenecks.ts";
import { clientIds, type Clients } from "./clients.ts";
import type { Operator } from "./operator.ts";

/** Longer than any operation's time limit. */
const callTimeoutMs = 600_000;
const pollMs = 100;
/** A member has caught up when it applies within this time what the cluster has committed. */
const lagMsMax = 2_000;
/** Longer than the run, so that no key is deleted with its lease. */
const ttlSeconds = 36_000;
const cancelledCalls = 3;
/** Enough for a call to reach the leader, and too short for a member with slow fsyncs to apply it. */
const patienceMs = 150;

export interface LoadOperationsParts {
  readonly world: World;
  readonly operator: Operator;
  readonly clients: Clients;
  readonly bottlenecks: Bottlenecks;
  readonly leader: () => Machine;
  readonly isOver: () => boolean;
}

export class LoadOperations {
  readonly #parts: LoadOperationsParts;
  #leases = 0;

  constructor(parts: LoadOperationsParts) {
    this.#parts = parts;
  }

  run(operation: LoadOperation): Promise<void> {
    const { machines } = this.#parts.operator;
    const machine = machines[operation.machine % machines.length];
    switch (operation.kind) {
      case "join":
        return this.#join(operation);
      case "restart":
        return this.#restart(machine, operation);
      case "stall":
        return this.#stall(machine, operation);
      case "snapshot":
        return this.#saveSnapshot(machine, operation.linkBytesPerMs);
      case "compaction":
        return this.#compact(machine);
      case "defragmentation":
        return this.#defragment(machine);
      case "backup":
        return this.#backUp(machine);
      case "verification":
        return this.#verifyBackup(machine);
      case "lockCleanUp":
        return this.#cancelLockCalls(machine);
    }
  }

  async #join(operation: LoadOperation): Promise<void> {
    const { operator, bottlenecks } = this.#parts;
    const machine = await operator.addLearner();
    bottlenecks.apply();
    await this.#catchUp(machine, operation);
    await operator.promote(machine);
  }

  async #restart(machine: Machine, operation: LoadOperation & { kind: "restart" }): Promise<void> {
    const { how, forMs } = operation;
    const { world, bottlenecks } = this.#parts;
    await machine[how]();
    await world.sleep(forMs);
    void machine.boot();
    bottlenecks.apply();
    await this.#catchUp(machine, operation);
  }

  async #stall(machine: Machine, operation: LoadOperation & { kind: "stall" }): Promise<void> {
    const { platform } = machine;
    if (platform === undefined) throw new Error(`${machine.name} does not run`);
    const { clock, disk } = platform;
    if (operation.of === "process") clock.pause();
    else disk.times.isSyncStalled = true;
    await this.#parts.world.sleep(operation.forMs);
    if (operation.of === "process") clock.resume();
    else disk.resumeSyncs();
    await this.#catchUp(machine, operation);
  }

  /** Includes the verification of a snapshot that the member has installed. */
  async #catchUp(machine: Machine, { transferAfterMs = Infinity, installMs }: LoadOperation): Promise<void> {
    const { world, operator, leader } = this.#parts;
    if (installMs !== undefined) machine.failpoints?.set("applyBeforeOpenSnapshot", `1*sleep(${installMs})`);
    let transferAtMs = world.nowMs + transferAfterMs;
    await this.#until(async () => {
      if (world.nowMs >= transferAtMs) {
        transferAtMs = Infinity;
        const successor = operator.machines.find((each) => each !== machine && each !== leader());
        // A transfer to a member that lags may time out.
        if (successor !== undefined) await operator.moveLeader(successor).catch(() => undefined);
      }
      if (!machine.isServing) return false;
      const index = leader().member?.raft.commitIndex ?? Infinity;
      await world.sleep(lagMsMax);
      return (machine.member?.raft.durableIndex ?? 0) >= index;
    });
    await this.#until(() => machine.member?.integrity.isVerified === true);
  }

  async #saveSnapshot(machine: Machine, bytesPerMs: number): Promise<void> {
    const { world, operator } = this.#parts;
    const { client, host } = world.connect([machine.clientUrl]);
    Object.assign(world.internet.bandwidth(machine.host, host), { bytesPerMs, quantumMs });
    await operator.backUp(machine, client, callTimeoutMs).finally(() => client.close());
  }

  async #compact(machine: Machine): Promise<void> {
    const { operator, clients } = this.#parts;
    const client = clients.clientOf(machine, clientIds.loadOperations, callTimeoutMs);
    const revision = memberOf(machine).store.currentRevision;
    const outcome = await client.perform({ kind: "compact", revision });
    // Another client may have compacted further.
    if (outcome.kind !== "failed" || outcome.reason !== "compacted") expectSuccess(outcome);
    const hasFinished = ({ store }: Member): boolean =>
      store.compactRevision >= revision && store.pendingCompactions === 0;
    for (const each of operator.machines) await this.#until(() => hasFinished(memberOf(each)));
  }

  async #defragment(machine: Machine): Promise<void> {
    await this.#parts.operator.clientOf(machine).call(methods.defragment, {}, { timeoutMs: callTimeoutMs });
  }

  async #backUp(machine: Machine): Promise<void> {
    await this.#until(() => machine.backup?.window !== undefined);
    await machine.backup?.takeBase();
    const { currentRevision } = memberOf(machine).store;
    const { machines } = this.#parts.operator;
    await this.#until(() => machines.some(({ backup }) => (backup?.window?.to.revision ?? 0) >= currentRevision));
  }

  /** The uploader verifies each new base. */
  async #verifyBackup(machine: Machine): Promise<void> {
    const { machines } = this.#parts.operator;
    const succeededMs = (): number => Math.max(...machines.map(({ backup }) => backup?.verification.succeededMs ?? 0));
    const beforeMs = succeededMs();
    await this.#backUp(machine);
    await this.#until(() => succeededMs() > beforeMs);
  }

  /** The calls wait behind a holder, so none of them can succeed. */
  async #cancelLockCalls(machine: Machine): Promise<void> {
    const { clients, leader } = this.#parts;
    const name = `${queueKeyPrefix}load-${this.#leases}`;
    const holder = await this.#claim(name);
    const patient = { protocol: "grpc", afterMs: callTimeoutMs, endsBy: "deadline" } as const;
    if ((await clients.lockClientOf(leader(), clientIds.loadOperations).acquire(holder, "", patient)) === undefined)
      throw new Error("the first Lock call failed");
    const locks = clients.lockClientOf(machine, clientIds.loadOperations);
    for (let call = 0; call < cancelledCalls; call++) {
      const waiter = await this.#claim(name);
      await locks.acquire(waiter, "", { protocol: "grpc", afterMs: patienceMs, endsBy: "cancel" });
    }
    // A write at the same member follows the joins in the log.
    const client = clients.clientOf(machine, clientIds.loadOperations, callTimeoutMs);
    expectSuccess(await client.perform({ kind: "put", key: "probe-locks", value: name }));
    await this.#until(async () => {
      const reader = clients.clientOf(leader(), clientIds.loadOperations, callTimeoutMs);
      const outcome = await reader.perform({ kind: "range", key: `${name}/`, end: `${name}0` });
      return outcome.kind === "ok" && outcome.result.kind === "range" && outcome.result.count === 1;
    });
  }

  async #claim(name: string): Promise<Claim> {
    const { clients, leader } = this.#parts;
    const lease = BigInt(clientIds.loadOperations * 1_000_000 + ++this.#leases);
    const client = clients.clientOf(leader(), clientIds.loadOperations, callTimeoutMs);
    expectSuccess(await client.perform({ kind: "leaseGrant", lease: String(lease), ttlSeconds }));
    return { kind: "lock", name, lease };
  }

  async #until(isDone: () => boolean | Promise<boolean>): Promise<void> {
    const { world, isOver } = this.#parts;
    while (!(await isDone())) {
      if (isOver()) throw new Error("the load has stopped");
      await world.sleep(pollMs);
    }
  }
}

function memberOf({ name, member }: Machine): Member {
  if (member === undefined) throw new Error(`${name} does not serve`);
  return member;
}

function expectSuccess(outcome: Outcome): void {
  if (outcome.kind !== "ok") throw new Error(outcome.message);
}
