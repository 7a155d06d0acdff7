/** Estimates what a write reads while it is applied. Every later write and linearizable read waits for that. */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { KeyRange } from "../../mvcc/index/key-ranges.ts";
import type { Store } from "../../mvcc/store.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import { windowUnits } from "./tenant.ts";

/** @returns work units, for both branches. Counting stops when they fill a tenant's window. */
export function* applyWorkOf(txn: TxnRequest, store: Pick<Store, "rangeWork">, meter: WorkMeter): Steps<number> {
  let units = 0;
  for (const range of rangesOf(txn)) {
    units += store.rangeWork(range, windowUnits - units);
    if (units >= windowUnits) break;
    if (meter.spend()) yield;
  }
  return units;
}

function* rangesOf(txn: TxnRequest): Generator<KeyRange> {
  const pending = [txn];
  for (const { compare, success, failure } of pending) {
    yield* compare;
    for (const op of [...success, ...failure]) {
      if (op.kind === "range") yield op.range;
      else if (op.kind === "deleteRange") yield op.deleteRange;
      else if (op.kind === "txn") pending.push(op.txn);
    }
  }
}
