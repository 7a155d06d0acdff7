/**
 * In HAProxy and Caddy, the streams of a client share one buffer. Once waiting requests have filled it, nothing else of that
 * client arrives, so its granted requests never release their memory. The waiting ones must then be admitted or refused.
 */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { checkPeriodMs, guaranteedBytesOf, type Holder, holderUnits, levels, stallMs } from "./holder.ts";
import type { Flow, Memory, MemoryQueue, Reservation } from "./memory-queue.ts";

/**
 * Forced grants stop at these shares of the slack between the limit and the ceiling. A client that has stopped sending looks like a
 * deadlock, so some room remains for connections without a grant.
 */
const slackLevels = { furtherGrant: 1 / 2, firstGrant: 5 / 8 } as const;
/** The share of all granted request bytes from which the recovering flows count as one proxy's. */
const proxyShareMin = 1 / 2;

export interface RequestMemory extends Memory {
  readonly ceilingBytes: number;
  refuse(holder: Holder): void;
}

interface Sample {
  readonly holder: Holder;
  /** For how long the connection has responded to probes, but sent nothing of the flow's requests. */
  blockedMs: number;
}

export class ProxyDeadlocks {
  readonly #queues: readonly MemoryQueue[];
  readonly #memory: RequestMemory;
  /** The flows that were blocked, each with one of its streams. A proxy reveals further requests only as it is unblocked. */
  readonly #recovering = new Map<Flow, Holder>();
  /** Those of them whose requests do not fit. A retry would block the proxy again. */
  readonly #refusing = new Set<Flow>();
  /** The hosts of the recovering flows, if these hold most requests. A proxy may spread the streams of one client over several connections. */
  #hosts = new Set<string>();
  /** The granted requests of other hosts. Beyond the guaranteed share they wait for room, so that the ceiling does not evict them. */
  #othersBytes = 0;
  #samples = new Map<Flow, Sample>();
  #previous = new Map<Flow, Sample>();
  #withoutAdmissionMs = 0;

  constructor(requestQueues: readonly MemoryQueue[], memory: RequestMemory) {
    this.#queues = requestQueues;
    this.#memory = memory;
  }

  /** A waiter to grant although its queue has no room. Takes whole connections, because a part of each would unblock none. */
  next(queue: MemoryQueue): Reservation | undefined {
    const { limitBytes, ceilingBytes } = this.#memory;
    if (queue.direction === "response") return undefined;
    const slackUsed = (this.#memory.usedBytes() - limitBytes) / (ceilingBytes - limitBytes);
    const flows =
      this.#hosts.size > 0 ? queue.waiting : Array.from(this.#recovering.values(), (holder) => queue.flowOf(holder));
    for (const { waiters, grantedBytes } of flows) {
      const [first] = waiters;
      if (first === undefined) continue;
      if (slackUsed >= (grantedBytes === 0 ? slackLevels.firstGrant : slackLevels.furtherGrant)) continue;
      if (!this.isOfProxy(first.holder)) {
        if (this.#othersBytes >= guaranteedBytesOf(limitBytes)) continue;
        this.#othersBytes += first.bytes;
      }
      if (grantedBytes > 0) this.#withoutAdmissionMs = 0;
      return first;
    }
    return undefined;
  }

  /** For a waiter from {@link next}: whether its grant serves to resolve a deadlock. */
  isOfProxy(holder: Holder): boolean {
    return this.#hosts.size === 0 || this.#hosts.has(hostOf(holder));
  }

  onWaiting({ flow, holder }: Reservation): void {
    // With room, it waits only for its turn.
    const hasRoom = this.#memory.usedBytes() < this.#memory.limitBytes * levels.shared;
    if (!hasRoom && this.#refusing.has(flow)) this.#memory.refuse(holder);
  }

  onReleased({ flow }: Reservation): void {
    // A request that arrives and completes between two checks is in no sample.
    this.#previous.delete(flow);
    this.#recovering.delete(flow);
    this.#refusing.delete(flow);
  }

  /** Call for each request that is granted or has advanced, at each check, before {@link endCheck}. */
  sample({ flow, holder }: Reservation, progressBytes: number): void {
    if (progressBytes > 0) return void this.#samples.set(flow, { holder, blockedMs: 0 });
    if (this.#samples.has(flow)) return;
    const blockedMs = (this.#previous.get(flow)?.blockedMs ?? 0) + (holder.isSilent !== true ? checkPeriodMs : 0);
    this.#samples.set(flow, { holder, blockedMs });
    holder.probe?.();
  }

  *endCheck(meter: WorkMeter): Steps<void> {
    // Without waiters of its own, it may just be slow: one frame can take almost as long as a stall.
    const blocked = [...this.#samples].filter(
      ([flow, { blockedMs }]) => blockedMs >= (flow.waiters.size > 0 ? stallMs / 2 : stallMs) && flow.grantedBytes > 0,
    );
    [this.#previous, this.#samples] = [this.#samples, new Map()];
    for (const [flow, { holder }] of blocked) this.#recovering.set(flow, holder);
    const mostBytes = Math.max(sumOf(this.#queues) * proxyShareMin, guaranteedBytesOf(this.#memory.limitBytes));
    const holders = sumOf([...this.#recovering.keys()]) >= mostBytes ? [...this.#recovering.values()] : [];
    this.#hosts = new Set(holders.map(hostOf));
    const others = [...this.#previous].filter(([, { holder }]) => !this.isOfProxy(holder));
    this.#othersBytes = sumOf(others.map(([flow]) => flow));
    const flows = blocked.flatMap(([, { holder }]) => this.#queues.map((queue) => queue.flowOf(holder)));
    this.#withoutAdmissionMs = flows.some(({ waiters }) => waiters.size > 0)
      ? this.#withoutAdmissionMs + checkPeriodMs
      : 0;
    if (this.#withoutAdmissionMs < 2 * stallMs) return;
    for (const [flow] of blocked) this.#refusing.add(flow);
    for (const { waiters } of flows) {
      for (const { holder } of waiters) {
        this.#memory.refuse(holder);
        if (meter.spend(holderUnits)) yield;
      }
    }
  }
}

/** All clients of Unix sockets share one. */
function hostOf({ remote }: Holder): string {
  return "host" in remote ? remote.host : "";
}

function sumOf(parts: readonly { readonly grantedBytes: number }[]): number {
  return parts.reduce((sum, { grantedBytes }) => sum + grantedBytes, 0);
}
