/**
 * The exact usage of the prefixes that have a quota. A counter is read from the key index when it is first needed, and
 * then follows every change. It can therefore be dropped at any time, and no write waits for a rebuild.
 */
import type { Store } from "../../../mvcc/store.ts";
import type { PrefixTotals, UsageObserver } from "../../../mvcc/usage/usage.ts";
import { prefixBytes, type RuleTable } from "./rule-table.ts";

const COUNTERS_MAX = 10_000;

export type Counter = { -readonly [Field in keyof PrefixTotals]: number };

export class PrefixCounters implements UsageObserver {
  readonly #store: Pick<Store, "totalsOfPrefix">;
  readonly #table: RuleTable;
  readonly #countersMax: number;
  /** Oldest first. */
  readonly #counters = new Map<string, Counter>();

  constructor(store: Pick<Store, "totalsOfPrefix">, table: RuleTable, countersMax: number = COUNTERS_MAX) {
    this.#store = store;
    this.#table = table;
    this.#countersMax = countersMax;
  }

  /** @param prefix - of a scope of the table. @returns totals that are valid until the store changes. */
  of(prefix: string): PrefixTotals {
    let counter = this.#counters.get(prefix);
    if (counter === undefined) {
      counter = { ...this.#store.totalsOfPrefix(prefixBytes(prefix)) };
      setBounded(this.#counters, prefix, counter, this.#countersMax);
    }
    return counter;
  }

  /** As {@link of}, but returns a copy and displaces no counter. */
  peek(prefix: string): PrefixTotals {
    return { ...(this.#counters.get(prefix) ?? this.#store.totalsOfPrefix(prefixBytes(prefix))) };
  }

  changed(key: Uint8Array, keys: number, liveBytes: number, historyBytes: number): void {
    if (this.#counters.size === 0) return;
    for (const { prefix } of this.#table.scopesOf(key)) {
      const counter = this.#counters.get(prefix);
      if (counter === undefined) continue;
      counter.keys += keys;
      counter.liveBytes += liveBytes;
      counter.historyBytes += historyBytes;
    }
  }

  replaced(): void {
    this.#counters.clear();
  }
}

/** Drops the oldest entry if the map would exceed `sizeMax`. */
export function setBounded<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, sizeMax: number): void {
  map.set(key, value);
  if (map.size <= sizeMax) return;
  const [oldest] = map.keys();
  map.delete(oldest);
}
