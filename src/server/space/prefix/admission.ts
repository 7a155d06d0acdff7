/**
 * Decides whether a write fits in its prefix quotas, before it is proposed. An admitted write holds a reservation until its
 * proposal settles, so that concurrent writes on this member cannot each take the same remaining quota.
 */
import { assert, isVerified } from "../../../base/assert.ts";
import { hashKey } from "../../../base/key-hash.ts";
import type { Steps, WorkMeter } from "../../../base/steps.ts";
import type { Store } from "../../../mvcc/store.ts";
import type { PrefixTotals } from "../../../mvcc/usage/usage.ts";
import type { QuotaRule, Release } from "../../contract/prefix-quotas.ts";
import { lowestClassOf } from "../write-class.ts";
import type { Charge } from "./charges.ts";
import type { Counter, PrefixCounters } from "./counters.ts";
import type { HistoryCompactor } from "./history-compactor.ts";
import type { Excess, Overdrafts, Resource } from "./overdrafts.ts";

/** Work units for one prefix, whose counter may have to be read from the index. */
export const PREFIX_UNITS = 16;

const nothing: PrefixTotals = { keys: 0, liveBytes: 0, historyBytes: 0 };

export interface Violation extends Excess {
  readonly resource: Resource;
}

/** Without `release`, the write is rejected by the last violation. The others are of rules that only report. */
export interface Decision {
  readonly release: Release | undefined;
  readonly violations: readonly Violation[];
}

export interface AdmissionParts {
  readonly store: Pick<Store, "valueBytesOf" | "currentRevision" | "compactRevision" | "pendingCompactions">;
  readonly meter: WorkMeter;
  readonly compactor: Pick<HistoryCompactor, "note">;
}

export interface Accounts {
  readonly counters: PrefixCounters;
  readonly overdrafts: Overdrafts;
}

export class PrefixAdmission {
  readonly #parts: AdmissionParts;
  /** The reservations by prefix. They outlast a change of the limits. */
  readonly #pending = new Map<string, Counter & { writes: number }>();

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  pendingOf(prefix: string): PrefixTotals {
    return this.#pending.get(prefix) ?? nothing;
  }

  *decide(charges: Iterable<Charge>, { counters, overdrafts }: Accounts): Steps<Decision> {
    const { meter, compactor } = this.#parts;
    const held: (PrefixTotals & { readonly prefix: string })[] = [];
    const refunds: (() => void)[] = [];
    const release: Release = (mayHaveStored) => {
      for (const each of held) this.#hold(each, -1);
      if (!mayHaveStored) for (const refund of refunds) refund();
    };
    const violations = new Map<QuotaRule, Violation>();
    let isAdmitted = false;
    try {
      for (const charge of charges) {
        const { prefix, rules, keys, liveBytes, historyBytes } = charge;
        const used = counters.of(prefix);
        for (const rule of rules) {
          compactor.note(rule, prefix, used.historyBytes, historyBytes);
          const excess = this.#excessOf(rule, charge, used);
          if (excess === undefined) continue;
          const resource = overdrafts.uncovered(excess);
          if (resource === undefined) {
            refunds.push(overdrafts.spend(excess));
            continue;
          }
          violations.set(rule, { ...excess, resource });
          if (rule.isEnforced) return { release: undefined, violations: [...violations.values()] };
        }
        // Without the puts, which are borrowed.
        held.push({ prefix, keys, liveBytes, historyBytes });
        this.#hold(charge, 1);
        if (meter.spend(PREFIX_UNITS)) yield;
      }
      isAdmitted = true;
      return { release, violations: [...violations.values()] };
    } finally {
      if (!isAdmitted) release(false);
    }
  }

  #excessOf(rule: QuotaRule, charge: Charge, used: PrefixTotals): Excess | undefined {
    const { prefix, puts } = charge;
    const pending = this.pendingOf(prefix);
    const resources: Resource[] = [];
    for (const resource of ["liveBytes", "keys"] as const) {
      const total = used[resource] + pending[resource] + charge[resource];
      if (charge[resource] > 0 && total > rule.limits[resource]) resources.push(resource);
    }
    // A write is never rejected for history that no compaction can remove, or the prefix would stay full.
    const history = (this.#isFullyCompacted ? 0 : used.historyBytes) + pending.historyBytes;
    const historyMax = rule.limits.historyBytes + spareBytes(rule, charge, used.liveBytes + pending.liveBytes);
    if (history > 0 && history + charge.historyBytes > historyMax) resources.push("historyBytes");
    if (resources.length === 0) return undefined;
    const writeClass = lowestClassOf(puts, this.#parts.store);
    return { rule, prefix, writeClass, resources, used, pending, charge, keyHash: hashKey(puts[0].key, 0, 0) };
  }

  /** Only the tombstones of the current revision are left as history. */
  get #isFullyCompacted(): boolean {
    const { store } = this.#parts;
    return store.compactRevision === store.currentRevision && store.pendingCompactions === 0;
  }

  #hold(charge: PrefixTotals & { readonly prefix: string }, sign: 1 | -1): void {
    const pending = this.#pending.get(charge.prefix) ?? { keys: 0, liveBytes: 0, historyBytes: 0, writes: 0 };
    pending.keys += sign * charge.keys;
    pending.liveBytes += sign * charge.liveBytes;
    pending.historyBytes += sign * charge.historyBytes;
    pending.writes += sign;
    if (isVerified("assert") && pending.writes <= 0) {
      assert(
        Object.values(pending).every((count) => count === 0),
        "prefix quota: a reservation without a pending write",
      );
    }
    if (pending.writes === 0) this.#pending.delete(charge.prefix);
    else this.#pending.set(charge.prefix, pending);
  }
}

/** Deletes turn live bytes into history. New keys may still fill the prefix up to the sum of both limits. */
function spareBytes({ limits }: QuotaRule, charge: Charge, liveBytes: number): number {
  if (charge.historyBytes > 0 || limits.liveBytes === Infinity) return 0;
  return Math.max(0, limits.liveBytes - liveBytes - charge.liveBytes);
}
