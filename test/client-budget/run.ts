/** Runs a plan on a member in virtual time, while a bystander makes calls of every kind, and checks the guarantees. */
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { ServiceMember } from "../support/service-member.ts";
import { type Call, ModelClient, tickMs } from "./client.ts";
import * as guarantees from "./guarantees.ts";
import { drawPlan, fast, firstCallMs, type Group, type Plan, smallestBudgetMiB } from "./plan.ts";
import { fill, renewal, type Request, requestOf } from "./requests.ts";

const durationMsMax = 150_000;
const probeTimesMs = [100, 1000, 2500, 5000].map((ms) => firstCallMs + ms);

interface Expectation {
  readonly name: string;
  readonly mayFail?: boolean;
  readonly mayFailIfCritical?: boolean;
  readonly withinMs?: number;
  /** For how long it may have no response while the budget has room. */
  readonly withRoomMs?: number;
}

export interface Case {
  readonly seed: number;
  readonly budgetMiB?: number;
  /** All connections come from one address, as behind a NAT. Otherwise each group has its own. */
  readonly hasOneHost?: boolean;
}

/** @returns the violated guarantees. */
export async function runCase({ seed, budgetMiB = smallestBudgetMiB, hasOneHost = false }: Case): Promise<string[]> {
  const plan = drawPlan(seed, budgetMiB);
  const running = await ServiceMember.start({ memory: { ...memoryBudget(undefined), clientBytes: plan.budgetBytes } });
  await fill(running);
  // Writes would otherwise complete as fast as they arrive.
  if (seed % 2 === 0) running.platform.disk.times.syncMs = 30;
  return new Run(running, plan, hasOneHost).execute();
}

class Run {
  readonly #running: ServiceMember;
  readonly #plan: Plan;
  readonly #groups: Map<Group, ModelClient[]>;
  readonly #bystander: ModelClient;
  readonly #pending = new Map<Call, Expectation & { client: ModelClient; tookMs: number; roomMs: number }>();
  readonly #violations = new Set<string>();
  #wasCritical = false;

  constructor(running: ServiceMember, plan: Plan, hasOneHost: boolean) {
    this.#running = running;
    this.#plan = plan;
    const hostOf = (index: number): string => `10.0.1.${hasOneHost ? 0 : index}`;
    const connect = ({ clients, conduct }: Group, host: string): ModelClient[] =>
      Array.from({ length: clients }, () => new ModelClient(running, conduct, host));
    this.#groups = new Map(plan.groups.map((group, index) => [group, connect(group, hostOf(index))]));
    this.#bystander = new ModelClient(running, fast, hostOf(plan.groups.length));
  }

  async execute(): Promise<string[]> {
    const { scheduler, server } = this.#running;
    const { budget } = server;
    const clients = [...this.#groups.values(), this.#bystander].flat();
    const sockets = clients.flatMap(({ links }) => links.map(({ far }) => far));
    budget.onEvicted = () => {
      this.#wasCritical ||= budget.bytes >= guarantees.criticalBytes(this.#plan);
      if (budget.bytes < guarantees.roomBytes(this.#plan)) this.#violations.add("eviction: the budget had room");
    };
    for (
      let nowMs = 0;
      nowMs <= probeTimesMs.at(-1)! || (this.#pending.size > 0 && nowMs < durationMsMax);
      nowMs += tickMs
    ) {
      for (const group of this.#plan.groups) if (group.startMs === nowMs) this.#startGroup(group);
      if (probeTimesMs.includes(nowMs)) this.#probe();
      for (const client of clients) client.tick(nowMs);
      await scheduler.runFor(tickMs);
      const socketBytes = sockets.reduce((sum, { waitingBytes }) => sum + waitingBytes, 0);
      if (budget.bytes - socketBytes > guarantees.ceilingBytes(this.#plan))
        this.#violations.add("memory: above the ceiling");
      this.#checkCalls();
    }
    for (const { name } of this.#pending.values()) this.#violations.add(`progress: ${name} never ended`);
    for (const socket of sockets) socket.destroy();
    await scheduler.runFor(500);
    if (budget.bytes + budget.waitingCount !== 0) this.#violations.add("memory: held without a client");
    return [...this.#violations];
  }

  #startGroup(group: Group): void {
    const { kind, operation, size, callsEach } = group;
    const request = requestOf(operation, size);
    const expectation = {
      name: `a ${kind} client's ${size} ${operation}`,
      mayFail: guarantees.mayFail(this.#plan, group),
      mayFailIfCritical:
        kind === "paused" &&
        (guarantees.holdsWithoutGrant(group) ||
          (this.#plan.groups.length > 1 && !this.#plan.groups.some(guarantees.needsAllAtOnce))),
      withRoomMs:
        kind === "slow" && (operation === "get" || operation === "stream")
          ? guarantees.withRoomMs(this.#plan)
          : Infinity,
    };
    for (const client of this.#groups.get(group)!) {
      for (let count = 0; count < callsEach; count++) {
        if (guarantees.neverResumes(group)) client.start(request);
        else this.#start(client, request, expectation);
      }
    }
  }

  #probe(): void {
    const { bystanderMs, immediateMs, renewalMs } = guarantees;
    const withRoomMs = guarantees.withRoomMs(this.#plan);
    const isWaiting = new Set(Array.from(this.#pending.values(), ({ name }) => name));
    for (const operation of ["put", "get", "watch"] as const) {
      for (const size of ["small", "medium", "large"] as const) {
        const name = `the bystander's ${size} ${operation}`;
        const limits = { withinMs: bystanderMs(this.#plan, operation, size), withRoomMs };
        if (!isWaiting.has(name)) this.#start(this.#bystander, requestOf(operation, size), { name, ...limits });
      }
    }
    const name = "the bystander's stream";
    const limits = { withinMs: bystanderMs(this.#plan, "stream", "large"), withRoomMs };
    if (!isWaiting.has(name)) this.#start(this.#bystander, requestOf("stream", "large"), { name, ...limits });
    this.#start(this.#bystander, renewal, { name: "the bystander's renewal", withinMs: immediateMs });
    for (const [group, [client]] of this.#groups) {
      const { kind, conduct } = group;
      // A sequential library sends the renewal after its earlier requests.
      if (conduct.pause !== undefined || (conduct.isSequential && kind !== "proxied")) continue;
      this.#start(client, renewal, {
        name: `a ${kind} client's renewal`,
        withinMs: renewalMs(this.#plan, group),
      });
    }
  }

  #start(client: ModelClient, request: Request, expectation: Expectation): void {
    this.#pending.set(client.start(request), { ...expectation, client, tookMs: 0, roomMs: 0 });
  }

  #checkCalls(): void {
    const hasRoom = this.#running.server.budget.bytes < guarantees.roomBytes(this.#plan);
    for (const [call, pending] of this.#pending) {
      const { name, withinMs = Infinity, withRoomMs = Infinity } = pending;
      const mayFail = pending.mayFail === true || (pending.mayFailIfCritical === true && this.#wasCritical);
      const { outcome, receivedBytes } = call.stream;
      if (outcome !== undefined) {
        this.#pending.delete(call);
        if (outcome === "refused" && mayFail) this.#pending.set(pending.client.start(call.request), pending);
        if (outcome !== "ok" && !mayFail) this.#violations.add(`eviction: ${name} ${outcome}`);
        if (outcome === "ok" && receivedBytes < call.request.responseBytes)
          this.#violations.add(`progress: ${name} is truncated`);
        continue;
      }
      pending.tookMs += tickMs;
      pending.roomMs = hasRoom && receivedBytes === 0 ? pending.roomMs + tickMs : 0;
      if (pending.tookMs > withinMs) this.#violations.add(`progress: ${name} took over ${Math.floor(withinMs)} ms`);
      if (pending.roomMs > withRoomMs) this.#violations.add(`progress: ${name} waited while the budget had room`);
    }
  }
}
