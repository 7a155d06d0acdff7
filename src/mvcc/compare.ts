/** The compares of a transaction. Source: etcd server/etcdserver/txn/txn.go (applyCompare), release 3.6. */
import { compareBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import { attempt, Wait } from "../base/waits.ts";
import { type Compare, CompareResult, CompareTarget } from "../wire/hot/types.ts";
import { leaseAt } from "./key-pairs.ts";
import type { ReadView } from "./read-view.ts";

const noSlot = -1;

/** The fast path. @returns undefined if the compare needs {@link holdsForRange}. */
export function holdsForKey(view: ReadView, compare: Compare): boolean | undefined {
  if (compare.rangeEnd.length > 0) return undefined;
  const { index } = view.core;
  const slot = index.find(compare.key);
  if (slot < 0 || !index.findAt(slot, view.revision)) return holdsWithoutKey(view, compare);
  const sign = attempt(() => compareField(view, compare, slot, index.foundMain, index.foundSub));
  return sign instanceof Wait ? undefined : matchesResult(compare, sign);
}

/** A compare over a range holds if it holds for every key. */
export function* holdsForRange(view: ReadView, compare: Compare): Steps<boolean> {
  let holds = true;
  const reads = compare.target === CompareTarget.Value ? "values" : "old rows";
  const count = yield* view.scan(compare, view.revision, reads, (slot, main, sub) => {
    holds = matchesResult(compare, compareField(view, compare, slot, main, sub));
    return holds;
  });
  return count === 0 ? holdsWithoutKey(view, compare) : holds;
}

/** For a missing key, the numeric fields are zero and every value comparison fails. */
function holdsWithoutKey(view: ReadView, compare: Compare): boolean {
  return compare.target !== CompareTarget.Value && matchesResult(compare, compareField(view, compare, noSlot, 0, 0));
}

/** The sign of the key's field minus the compare's operand. */
function compareField(view: ReadView, compare: Compare, slot: number, main: number, sub: number): number {
  switch (compare.target) {
    case CompareTarget.Version:
      return (slot === noSlot ? 0 : view.version(slot, main, sub)) - compare.version;
    case CompareTarget.Create:
      return (slot === noSlot ? 0 : view.createRevision(slot, main, sub)) - compare.createRevision;
    case CompareTarget.Mod:
      return main - compare.modRevision;
    case CompareTarget.Value:
      return compareBytes(view.pair(slot, main, sub).value, compare.value);
    case CompareTarget.Lease:
      return Number((slot === noSlot ? 0n : leaseAt(view, slot, main, sub)) - compare.lease);
    default:
      return 0;
  }
}

function matchesResult(compare: Compare, sign: number): boolean {
  switch (compare.result) {
    case CompareResult.Equal:
      return sign === 0;
    case CompareResult.NotEqual:
      return sign !== 0;
    case CompareResult.Greater:
      return sign > 0;
    case CompareResult.Less:
      return sign < 0;
    default:
      return true;
  }
}
