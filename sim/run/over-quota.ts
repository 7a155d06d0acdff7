/**
 * As in etcd, an entry that exceeds the quota when it is applied takes effect although its client gets NOSPACE. Treating every
 * NOSPACE as an unknown outcome would overwhelm the linearizability search, so only requests in flight at such a moment are.
 */
import { Quota } from "../../src/server/apply/quota.ts";
import { reasons } from "../../src/wire/errors.ts";
import type { Operation } from "../history/history.ts";
import { type Undo, wrap } from "../world/wrap.ts";

export class OverQuotaApplies {
  readonly #timesMs: number[] = [];

  observe(now: () => number): Undo {
    const timesMs = this.#timesMs;
    return wrap(Quota.prototype, "isAvailable", function (this: Quota, isAvailable, costBytes) {
      const fits = isAvailable.call(this, costBytes);
      if (!fits) timesMs.push(now());
      return fits;
    });
  }

  /** Replaces the outcome of each rejected operation that may have taken effect. */
  markUnknown(operations: Operation[]): void {
    for (const [position, operation] of operations.entries()) {
      const { outcome, call, return: end } = operation;
      if (outcome.kind !== "failed" || !outcome.message.includes(reasons.noSpace.message)) continue;
      if (!this.#timesMs.some((atMs) => atMs >= call && atMs <= (end ?? Infinity))) continue;
      operations[position] = { ...operation, return: null, outcome: { kind: "unknown", message: outcome.message } };
    }
  }
}
