/**
 * As in etcd, an entry that exceeds the quota when it is applied takes effect although its client gets NOSPACE. Treating every
 * NOSPACE as an unknown outcome would overwhelm the linearizability search, so only requests in flight at such a moment are.
 */
import { assert } from "../../src/base/assert.ts";
import { Quota } from "../../src/server/apply/quota.ts";
import { reasons } from "../../src/wire/errors.ts";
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
 * Fails one quota check after the member has admitted its next put, which is usually the entry that it applies next.
 *
 * @param onExceeded - called once, before the member proposes the alarm.
 * @returns a function that ends the fault.
 */
export function exceedQuota({ member }: Machine, onExceeded: () => void): Undo {
  if (member === undefined) return () => undefined;
  const { quota } = member;
  assert(quota instanceof Quota, "a member exposes the quota that its applier checks");
  let state: "waiting" | "admitted" | "exceeded" = "waiting";
  const undos = [
    wrap(member, "propose", (propose, kind, ...rest) => {
      if (kind === "put" && state === "waiting") state = "admitted";
      propose.call(member, kind, ...rest);
    }),
    wrap(quota, "isAvailable", (isAvailable, costBytes) => {
      if (state !== "admitted" || costBytes === 0) return isAvailable.call(quota, costBytes);
      state = "exceeded";
      onExceeded();
      return isAvailable.call(quota, Infinity);
    }),
  ];
  return () => undos.forEach((undo) => undo());
}
