/** Sorts the pairs of a range in steps. Pairs that compare equal end up in the same order as upstream: see go-sort.ts. */
import { goSortInSteps } from "../base/go-sort.ts";
import type { Steps } from "../base/steps.ts";
import { SortOrder, SortTarget, type RangeRequest } from "../wire/hot/types.ts";
import type { ReadView } from "./read-view.ts";
import type { Selection } from "./selection.ts";
import { compareByValue } from "./value-ranks.ts";

/** Compares the pairs at two positions of a selection. */
type Less = (a: number, b: number) => boolean;

/** Whether the requested order differs from ascending key order. A target without an order sorts ascending, as in etcd. */
export function needsSort({ sortOrder, sortTarget }: RangeRequest): boolean {
  if (sortOrder === SortOrder.Descend) return true;
  return sortTarget !== SortTarget.Key && (sortOrder === SortOrder.None || sortOrder === SortOrder.Ascend);
}

/** @param pairs - in key order, with values. @returns their positions in the requested order. */
export function* sortPairs(view: ReadView, pairs: Selection, request: RangeRequest): Steps<Uint32Array> {
  const { meter } = view.core;
  const { sortOrder, sortTarget } = request;
  const positions = new Uint32Array(pairs.length);
  for (let at = 0; at < pairs.length; at++) {
    positions[at] = sortTarget === SortTarget.Key ? pairs.length - 1 - at : at;
    if (meter.spend(1 / 64)) yield;
  }
  if (sortTarget === SortTarget.Key) return positions;
  const less = yield* sortTarget === SortTarget.Value ? compareByValue(view, pairs) : byNumber(view, pairs, sortTarget);
  yield* goSortInSteps<number>(positions, sortOrder === SortOrder.Descend ? (a, b) => less(b, a) : less, meter);
  return positions;
}

function* byNumber(view: ReadView, { slot, main, sub, length }: Selection, target: number): Steps<Less> {
  if (target === SortTarget.Mod) return (a, b) => main[a] < main[b];
  const numbers = new Float64Array(length);
  yield* view.readInSteps(
    length,
    (at) => {
      if (target === SortTarget.Version) numbers[at] = view.version(slot[at], main[at], sub[at]);
      else if (target === SortTarget.Create) numbers[at] = view.createRevision(slot[at], main[at], sub[at]);
    },
    (wait, at) => view.readOldAhead(wait, slot[at], main[at], sub[at]),
  );
  return (a, b) => numbers[a] < numbers[b];
}
