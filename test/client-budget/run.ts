/** Runs a plan on a member in virtual time, while a bystander makes calls of every kind, and checks the guarantees. */
import type { Holder } from "../../src/client-budget/holder.ts";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { ServiceMember } from "../support/service-member.ts";
import { ModelClient, tickMs } from "./client.ts";
import * as guarantees from "./guarantees.ts";
import type { CallRecord, Eviction, History, Violation } from "./history.ts";
import { drawPlan, fast, firstCallMs, type Group, type Plan, smallestBudgetMiB } from "./plan.ts";
import { fill, renewal, type Request, requestOf } from "./requests.ts";

const durationMsMax = 150_000;
const probeTimesMs = [100, 1000, 2500, 5000].map((ms) => firstCallMs + ms);

interface Expectation {
  readonly name: string;
  readonly group?: Group;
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

export async function runCase({ seed, budgetMiB = smallestBudgetMiB, hasOneHost = false }: Case): Promise<History> {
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
  readonly #pending = new Map<CallRecord, Expectation & { client: ModelClient; tookMs: number; roomMs: number }>();
  readonly #hasOneHost: boolean;
  readonly #calls: CallRecord[] = [];
  readonly #evictions: Eviction[] = [];
  readonly #withoutRoomMs: number[] = [];
  /** The texts by call, so that each is recorded once. */
  readonly #violations = new Map<CallRecord | undefined, Set<string>>();
  #nowMs = 0;
  #wasCritical = false;

  constructor(running: ServiceMember, plan: Plan, hasOneHost: boolean) {
    this.#running = running;
    this.#plan = plan;
    this.#hasOneHost = hasOneHost;
    const hostOf = (index: number): string => `10.0.1.${hasOneHost ? 0 : index}`;
    const connect = ({ clients, conduct }: Group, host: string): ModelClient[] =>
      Array.from({ length: clients }, () => new ModelClient(running, conduct, host));
    this.#groups = new Map(plan.groups.map((group, index) => [group, connect(group, hostOf(index))]));
    this.#bystander = new ModelClient(running, fast, hostOf(plan.groups.length));
  }

  async execute(): Promise<History> {
    const { scheduler, server } = this.#running;
    const { budget } = server;
    const clients = [...this.#groups.values(), this.#bystander].flat();
    const sockets = clients.flatMap(({ links }) => links.map(({ far }) => far));
    budget.onEvicted = (holder, _reason, _heldBytes, stalledMs) => {
      this.#evictions.push({ atMs: this.#nowMs, call: this.#callOf(holder), stalledMs, usedBytes: budget.bytes });
      this.#wasCritical ||= budget.bytes >= guarantees.criticalBytes(this.#plan);
      if (budget.bytes < guarantees.roomBytes(this.#plan)) this.#violate("eviction: the budget had room");
    };
    for (
      let nowMs = 0;
      nowMs <= probeTimesMs.at(-1)! || (this.#pending.size > 0 && nowMs < durationMsMax);
      nowMs += tickMs
    ) {
      this.#nowMs = nowMs;
      for (const group of this.#plan.groups) if (group.startMs === nowMs) this.#startGroup(group);
      if (probeTimesMs.includes(nowMs)) this.#probe();
      for (const client of clients) client.tick(nowMs);
      await scheduler.runFor(tickMs);
      const socketBytes = sockets.reduce((sum, { waitingBytes }) => sum + waitingBytes, 0);
      if (budget.bytes - socketBytes > guarantees.ceilingBytes(this.#plan)) this.#violate("memory: above the ceiling");
      this.#checkCalls();
    }
    for (const [call, { name }] of this.#pending) this.#violate(`progress: ${name} never ended`, call);
    for (const socket of sockets) socket.destroy();
    await scheduler.runFor(500);
    if (budget.bytes + budget.waitingCount !== 0) this.#violate("memory: held without a client");
    return {
      plan: this.#plan,
      hasOneHost: this.#hasOneHost,
      calls: this.#calls,
      evictions: this.#evictions,
      withoutRoomMs: this.#withoutRoomMs,
      violations: [...this.#violations].flatMap(([call, texts]) =>
        Array.from(texts, (text): Violation => ({ text, call })),
      ),
    };
  }

  #violate(text: string, call?: CallRecord): void {
    this.#violations.set(call, (this.#violations.get(call) ?? new Set<string>()).add(text));
  }

  #callOf(holder: Holder): CallRecord | undefined {
    const id = "id" in holder ? holder.id : undefined;
    return this.#calls.find(({ link, stream }) => link.far.remote === holder.remote && stream.id === id);
  }

  #startGroup(group: Group): void {
    const { kind, operation, size, callsEach } = group;
    const request = requestOf(operation, size);
    const expectation = {
      name: `a ${kind} client's ${size} ${operation}`,
      group,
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
        group,
        withinMs: renewalMs(this.#plan, group),
      });
    }
  }

  #start(client: ModelClient, request: Request, expectation: Expectation): void {
    this.#pending.set(this.#record(client, request, expectation), { ...expectation, client, tookMs: 0, roomMs: 0 });
  }

  #record(client: ModelClient, request: Request, { group, withinMs = Infinity }: Expectation): CallRecord {
    const times = { startMs: this.#nowMs, admittedMs: Infinity, sentMs: Infinity, endMs: Infinity, withRoomMs: 0 };
    const call = Object.assign(client.start(request), { group, withinMs, ...times });
    this.#calls.push(call);
    return call;
  }

  #checkCalls(): void {
    const hasRoom = this.#running.server.budget.bytes < guarantees.roomBytes(this.#plan);
    if (!hasRoom) this.#withoutRoomMs.push(this.#nowMs);
    for (const [call, pending] of this.#pending) {
      const { name, withinMs = Infinity, withRoomMs = Infinity } = pending;
      const mayFail = pending.mayFail === true || (pending.mayFailIfCritical === true && this.#wasCritical);
      const { outcome, receivedBytes, sentBytes, grantedBytes } = call.stream;
      const isSent = sentBytes === call.request.body.length;
      if (isSent) call.sentMs = Math.min(call.sentMs, this.#nowMs);
      if (isSent || grantedBytes > 0) call.admittedMs = Math.min(call.admittedMs, this.#nowMs);
      if (outcome !== undefined) {
        call.endMs = this.#nowMs;
        this.#pending.delete(call);
        if (outcome === "refused" && mayFail)
          this.#pending.set(this.#record(pending.client, call.request, pending), pending);
        if (outcome !== "ok" && !mayFail) this.#violate(`eviction: ${name} ${outcome}`, call);
        if (outcome === "ok" && receivedBytes < call.request.responseBytes)
          this.#violate(`progress: ${name} is truncated`, call);
        continue;
      }
      pending.tookMs += tickMs;
      pending.roomMs = hasRoom && receivedBytes === 0 ? pending.roomMs + tickMs : 0;
      call.withRoomMs = Math.max(call.withRoomMs, pending.roomMs);
      if (pending.tookMs > withinMs) this.#violate(`progress: ${name} took over ${Math.floor(withinMs)} ms`, call);
      if (pending.roomMs > withRoomMs) this.#violate(`progress: ${name} waited while the budget had room`, call);
    }
  }
}
