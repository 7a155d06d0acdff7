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

  /** @param weight - how many requests this one stands for. */
  observe(type: RequestType, tookMs: number, isOk: boolean, weight = 1): void {
    let outcomes = this.#byType.get(type);
    if (outcomes === undefined) {
      outcomes = { succeeded: new Histogram(bounds), failed: new Histogram(bounds) };
      this.#byType.set(type, outcomes);
    }
    (isOk ? outcomes.succeeded : outcomes.failed).observe(tookMs / 1000, weight);
  }

  /** What was seen so far, as metrics show it. */
  distributions(): { readonly labels: Record<string, string>; readonly histogram: Histogram }[] {
    const shown = [...this.#byType].flatMap(([type, { succeeded, failed }]) => {
      const name = type[0].toUpperCase() + type.slice(1);
      return [
        { labels: { success: "false", type: name }, histogram: failed },
        { labels: { success: "true", type: name }, histogram: succeeded },
      ];
    });
    const seen = shown.filter(({ histogram }) => histogram.count > 0);
    return seen.sort((one, other) =>
      `${one.labels.type} ${one.labels.success}` < `${other.labels.type} ${other.labels.success}` ? -1 : 1,
    );
  }
}
