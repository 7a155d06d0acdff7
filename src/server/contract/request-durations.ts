/** Request latency by type: `etcd_server_request_duration_seconds`. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";

/** Proposed requests other than ConfChanges, and read-only transactions. */
export type RequestType = RequestKind | "readonlyTxn";

const bounds = exponentialBounds(0.001, 2, 14);

interface Outcomes {
  readonly succeeded: Histogram;
  readonly failed: Histogram;
}

export class RequestDurations {
  readonly #byType = new Map<RequestType, Outcomes>();

  /** @param weight - the number of requests that this sample represents. */
  observe(type: RequestType, tookMs: number, isOk: boolean, weight = 1): void {
    let outcomes = this.#byType.get(type);
    if (outcomes === undefined) {
      outcomes = { succeeded: new Histogram(bounds), failed: new Histogram(bounds) };
      this.#byType.set(type, outcomes);
    }
    (isOk ? outcomes.succeeded : outcomes.failed).observe(tookMs / 1000, weight);
  }

  /** The non-empty histograms with their labels, in exposition order. */
  distributions(): { readonly labels: Record<string, string>; readonly histogram: Histogram }[] {
    const all = [...this.#byType].flatMap(([type, { succeeded, failed }]) => {
      const name = type[0].toUpperCase() + type.slice(1);
      return [
        { labels: { success: "false", type: name }, histogram: failed },
        { labels: { success: "true", type: name }, histogram: succeeded },
      ];
    });
    const nonEmpty = all.filter(({ histogram }) => histogram.count > 0);
    return nonEmpty.sort((a, b) =>
      `${a.labels.type} ${a.labels.success}` < `${b.labels.type} ${b.labels.success}` ? -1 : 1,
    );
  }
}
