/**
 * As in etcd, an entry that exceeds the quota when it is applied takes effect although its client gets NOSPACE. Treating every
 * NOSPACE as an unknown outcome would overwhelm the linearizability search, so only requests in flight at such a moment are.
 */
import { assert } from "../../src/base/assert.ts";
import { putCost, Quota } from "../../src/server/apply/quota.ts";
import { reasons } from "../../src/wire/errors.ts";
import { decodePutRequest } from "../../src/wire/hot/kv-requests.ts";
import type { Operation } from "../history/history.ts";
import type { Machine } from "../world/machine.ts";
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

/**
 * Makes a member exceed its quota when it applies an entry that it has proposed, as if its database had grown since the admission.
 *
 * @param onExceeded - called once, before the member proposes the alarm.
 * @returns a function that ends the fault.
 */
export function exceedQuota(machines: readonly Machine[], onExceeded: (machine: Machine) => void): Undo {
  let hasExceeded = false;
  const undos = machines.flatMap((machine) => {
    const { member } = machine;
    if (member === undefined) return [];
    const { quota } = member;
    assert(quota instanceof Quota, "a member exposes the quota that its applier checks");
    // The check receives only the cost, which almost identifies a put.
    const ownCosts = new Set<number>();
    return [
      wrap(member, "propose", (propose, kind, request, ...rest) => {
        if (kind === "put") ownCosts.add(putCost(decodePutRequest(request)));
        propose.call(member, kind, request, ...rest);
      }),
      wrap(quota, "isAvailable", (isAvailable, costBytes) => {
        if (hasExceeded || !ownCosts.has(costBytes)) return isAvailable.call(quota, costBytes);
        hasExceeded = true;
        onExceeded(machine);
        return isAvailable.call(quota, Infinity);
      }),
    ];
  });
  return () => undos.forEach((undo) => undo());
}
