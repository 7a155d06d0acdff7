/** What a write adds to each prefix that has a quota. Every put counts, whichever branch will run; deletes earn no credit. */
import type { Steps, WorkMeter } from "../../../base/steps.ts";
import type { Store } from "../../../mvcc/store.ts";
import { sizeOfPutRow } from "../../../mvcc/stored-pair.ts";
import type { PutRequest, TxnRequest } from "../../../wire/hot/types.ts";
import { putsOf } from "../write-class.ts";
import type { Counter } from "./counters.ts";
import type { RuleTable, Scope } from "./rule-table.ts";

export interface Charge extends Scope, Counter {
  readonly puts: PutRequest[];
}

export interface ChargeParts {
  readonly table: RuleTable;
  readonly store: Pick<Store, "valueBytesOf" | "currentRevision">;
  readonly meter: WorkMeter;
  /** By how much the writes in flight may enlarge one value below the prefix. */
  readonly pendingGrowth: (prefix: string) => number;
}

/** @returns undefined if `mayWrite` denies a key that has a quota. */
export function* chargesOf(
  { table, store, meter, pendingGrowth }: ChargeParts,
  write: PutRequest | TxnRequest,
  mayWrite: (key: Uint8Array) => boolean,
): Steps<Iterable<Charge> | undefined> {
  const charges = new Map<string, Charge>();
  for (const put of "key" in write ? [write] : putsOf(write)) {
    if (meter.spend()) yield;
    const { key, value, lease, ignoreValue } = put;
    const scopes = table.scopesOf(key);
    if (scopes.length === 0) continue;
    if (!mayWrite(key)) return undefined;
    const presentBytes = store.valueBytesOf(key);
    const rowBytes = sizeOfPutRow(key.length, presentBytes ?? value.length, store.currentRevision + 1, lease);
    for (const { prefix, rules } of scopes) {
      const charge = charges.get(prefix) ?? { prefix, rules, keys: 0, liveBytes: 0, historyBytes: 0, puts: [] };
      charges.set(prefix, charge);
      charge.puts.push(put);
      if (presentBytes === undefined) {
        charge.keys++;
        charge.liveBytes += rowBytes;
      } else {
        charge.liveBytes += Math.max(0, value.length - presentBytes);
        charge.historyBytes += rowBytes;
      }
      // The value that it copies may still be in flight.
      if (ignoreValue) charge.historyBytes += pendingGrowth(prefix);
    }
  }
  return charges.values();
}
