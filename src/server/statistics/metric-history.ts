/** The last hour of a member's main metrics, one point every ten seconds. */
import {
  countAbove,
  type Distribution,
  meanOf,
  observedSince,
  quantileOf,
  snapshotOf,
} from "../../base/distribution.ts";
import type { HistoryPoint } from "../../wire/gen/quoratepb/statistics.ts";
import type { Member } from "../contract/member.ts";
import { Recent } from "./recent.ts";
import type { RequestStatistics } from "./request-statistics.ts";

export const historyIntervalMs = 10_000;
export const pointsMax = 360;
/** A bucket bound of the fsync histogram, close to the 0.5 s of upstream's alert. */
export const slowFsyncSeconds = 0.512;

/** Totals since the process started. */
export interface ProcessUsage {
  readonly cpuMs: number;
  /** Undefined where the system does not report it. */
  readonly cpuWaitMs: number | undefined;
  readonly residentBytes: number;
}

/** The counters of the client budget. */
export interface BudgetCounts {
  readonly waitingCount: number;
  readonly evictions: Readonly<Record<string, number>>;
}

export interface HistorySources {
  readonly budget: BudgetCounts;
  readonly member: Member;
  readonly requests: RequestStatistics;
  readonly watcherCount: () => number;
  readonly processUsage: (() => ProcessUsage) | undefined;
}

interface Counters {
  readonly monotonicMs: number;
  readonly reads: number;
  readonly writes: number;
  readonly errors: number;
  readonly evictions: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  readonly latencyMs: Distribution;
  readonly fsyncSeconds: Distribution;
  readonly process: ProcessUsage | undefined;
}

export class MetricHistory {
  readonly #sources: HistorySources;
  readonly #points = new Recent<HistoryPoint>(pointsMax);
  #last: Counters;

  constructor(sources: HistorySources) {
    this.#sources = sources;
    this.#last = this.#read();
  }

  sample(): void {
    const counters = this.#read();
    this.#points.add(this.#pointUntil(counters));
    this.#last = counters;
  }

  /** How many points were ever sampled. */
  get count(): number {
    return this.#points.count;
  }

  /** Oldest first. The last point ends now. @param after - omits this many of the points that were ever sampled. */
  points(after = 0): HistoryPoint[] {
    return [...this.#points.after(after), this.#pointUntil(this.#read())];
  }

  #read(): Counters {
    const { budget, member, requests, processUsage } = this.#sources;
    const { errors, receivedBytes, sentBytes } = requests.total;
    return {
      monotonicMs: member.platform.clock.monotonic(),
      reads: requests.reads,
      writes: requests.writes,
      errors,
      evictions: Object.values(budget.evictions).reduce((sum, count) => sum + count, 0),
      receivedBytes,
      sentBytes,
      latencyMs: snapshotOf(requests.latencyMs),
      fsyncSeconds: snapshotOf(member.walMetrics.fsyncSeconds),
      process: processUsage?.(),
    };
  }

  #pointUntil(now: Counters): HistoryPoint {
    const { budget, member, watcherCount } = this.#sources;
    const last = this.#last;
    const latency = observedSince(now.latencyMs, last.latencyMs);
    const fsyncs = observedSince(now.fsyncSeconds, last.fsyncSeconds);
    return {
      at: member.platform.clock.now(),
      seconds: (now.monotonicMs - last.monotonicMs) / 1000,
      reads: now.reads - last.reads,
      writes: now.writes - last.writes,
      errors: now.errors - last.errors,
      receivedBytes: now.receivedBytes - last.receivedBytes,
      sentBytes: now.sentBytes - last.sentBytes,
      latencyMeanMs: meanOf(latency),
      latencyP99Ms: quantileOf(latency, 0.99),
      fsyncs: fsyncs.count,
      slowFsyncs: countAbove(fsyncs, slowFsyncSeconds),
      fsyncMeanMs: meanOf(fsyncs, 1000),
      fsyncP99Ms: quantileOf(fsyncs, 0.99, 1000),
      cpuMs: increase(now.process?.cpuMs, last.process?.cpuMs),
      cpuWaitMs: increase(now.process?.cpuWaitMs, last.process?.cpuWaitMs),
      residentBytes: now.process?.residentBytes,
      dbBytes: member.backend.size,
      dbBytesInUse: member.backend.sizeInUse,
      keys: member.store.keyCount,
      watchers: watcherCount(),
      memoryWaiters: budget.waitingCount,
      evictions: now.evictions - last.evictions,
    };
  }
}

/** The newest points, as many as it takes to cover `seconds`. */
export function pointsCovering<Point extends { readonly seconds: number }>(
  points: readonly Point[],
  seconds: number,
): Point[] {
  let first = points.length;
  for (let covered = 0; first > 0 && covered < seconds; covered += points[first].seconds) first--;
  return points.slice(first);
}

function increase(now: number | undefined, before: number | undefined): number | undefined {
  return now === undefined || before === undefined ? undefined : now - before;
}
