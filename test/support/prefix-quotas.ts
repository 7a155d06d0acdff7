/** The reference for prefix usage: a scan of the database's rows. */
import { PairReader, sizeOfRow } from "../../src/mvcc/stored-pair.ts";
import type { PrefixTotals } from "../../src/mvcc/usage/usage.ts";
import type { BackendReader } from "../../src/storage/backend/bucket.ts";

/** By key, in latin1. `live` is 0 for a deleted key. */
export type ScannedKeys = Map<string, { readonly live: number; readonly all: number }>;

export function scanRows(rows: Pick<BackendReader, "scanRows">): ScannedKeys {
  const pair = new PairReader();
  const keys: ScannedKeys = new Map();
  rows.scanRows({ main: 0, sub: 0 }, undefined, (_main, _sub, isTombstone, row) => {
    const key = Buffer.from(pair.read(row).key).toString("latin1");
    keys.set(key, { live: isTombstone ? 0 : sizeOfRow(row), all: (keys.get(key)?.all ?? 0) + sizeOfRow(row) });
    return true;
  });
  return keys;
}

export function totalsIn(keys: ScannedKeys, prefix: string): PrefixTotals {
  const totals = { keys: 0, liveBytes: 0, historyBytes: 0 };
  for (const [key, { live, all }] of keys) {
    if (!key.startsWith(prefix)) continue;
    totals.keys += live > 0 ? 1 : 0;
    totals.liveBytes += live;
    totals.historyBytes += all - live;
  }
  return totals;
}
