/** Samples database usage periodically, so that growth rates are available on request. */
import { type UsageSummary, summarizeReport } from "../usage/summary.ts";
import { kubernetesRule } from "../usage/main-prefix.ts";
import { Growth } from "../usage/growth.ts";
import type { UsageReport } from "../../mvcc/usage/usage.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { SpaceUsage } from "../contract/member.ts";

const sampleIntervalMs = 10_000;
/** Minimum interval between samples, so that frequent requests do not evict older samples. */
const sampleIntervalMinMs = sampleIntervalMs / 2;

export interface UsageMonitorParts {
  readonly store: Pick<Store, "largestPrefixes">;
  readonly clock: Clock;
  readonly backend: Pick<Backend, "sizeInUse">;
  readonly limitBytes: number;
}

export class UsageMonitor implements SpaceUsage {
  readonly growth = new Growth();
  latest: UsageReport | undefined = undefined;
  readonly #parts: UsageMonitorParts;
  readonly #ticker: Timer;
  #measuring: Promise<UsageReport> | undefined;
  #sampledMs = -Infinity;

  constructor(parts: UsageMonitorParts) {
    this.#parts = parts;
    this.#ticker = parts.clock.setTicker(() => void this.measure(), sampleIntervalMs);
    parts.clock.nextIteration(() => void this.measure());
  }

  stop(): void {
    this.#ticker.cancel();
  }

  measure(): Promise<UsageReport> {
    this.#measuring ??= this.#measure();
    return this.#measuring;
  }

  summary(): UsageSummary | undefined {
    const { backend, limitBytes } = this.#parts;
    if (this.latest === undefined) return undefined;
    return summarizeReport(this.latest, this.growth, { usedBytes: backend.sizeInUse, limitBytes });
  }

  async #measure(): Promise<UsageReport> {
    const { store, clock } = this.#parts;
    try {
      const report = await slicerOf(clock).run("usage report", store.largestPrefixes(kubernetesRule));
      this.latest = report;
      const nowMs = clock.monotonic();
      if (nowMs - this.#sampledMs >= sampleIntervalMinMs) {
        this.#sampledMs = nowMs;
        this.growth.record(nowMs, report);
      }
      return report;
    } finally {
      this.#measuring = undefined;
    }
  }
}
