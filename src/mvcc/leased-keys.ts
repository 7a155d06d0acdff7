/** The store's side of leases: listing and deleting the keys of one lease, in steps. */
import type { Steps } from "../base/steps.ts";
import type { Core } from "./core.ts";
import { leaseAt } from "./key-pairs.ts";
import type { LeasedKeys } from "./lease-book.ts";
import { ReadView } from "./read-view.ts";
import type { WriteTxn } from "./write-txn.ts";

export function leasedKeys(core: Core, write: WriteTxn): LeasedKeys {
  return {
    keyOf: (item) => core.index.key(item),

    *listKeys(leaseId, items) {
      const view = new ReadView(core);
      // An open write transaction has already attached and detached keys, which readers must not see yet.
      const candidates = new Uint32Array(items.length + write.detached.length);
      candidates.set(items);
      candidates.set(write.detached.view, items.length);
      return yield* view.isolate(keysOfLease(view, leaseId, candidates, write.detached.length > 0));
    },

    *deleteKeys(items) {
      const slots = new Uint32Array(items.length);
      for (let at = 0; at < items.length; at++) {
        slots[at] = items[at];
        if (core.meter.spend(1 / 64)) yield;
      }
      yield* core.index.sortByKey(slots);
      yield* write.begin().deleteSlots(slots);
      write.end();
    },
  };
}

function* keysOfLease(view: ReadView, leaseId: bigint, slots: Uint32Array, mayRepeat: boolean): Steps<Uint8Array[]> {
  const { index, meter } = view.core;
  const seen = mayRepeat ? new Uint8Array(index.slotCount) : undefined;
  let count = 0;
  for (const slot of slots) {
    const isCandidate = seen?.[slot] !== 1 && index.findAt(slot, view.revision);
    if (isCandidate && leaseAt(view, slot, index.foundMain, index.foundSub) === leaseId) slots[count++] = slot;
    if (seen !== undefined) seen[slot] = 1;
    if (meter.spend(1 / 4)) yield;
  }
  yield* index.sortByKey(slots.subarray(0, count));
  const keys: Uint8Array[] = [];
  for (let at = 0; at < count; at++) {
    keys.push(index.key(slots[at]));
    if (meter.spend(1 / 4)) yield;
  }
  return keys;
}
