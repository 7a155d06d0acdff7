/** Sorts the pairs of a range in steps. Pairs that compare equal end up in the same order as upstream: see go-sort.ts. */
import { asBuffer, compareBytes, copyBytes } from "../base/bytes.ts";
import { goSortInSteps } from "../base/go-sort.ts";
import type { Steps } from "../base/steps.ts";
import { SortOrder, SortTarget, type RangeRequest } from "../wire/hot/types.ts";
import type { ReadView } from "./read-view.ts";
import type { Selection } from "./selection.ts";

/** Compares the pairs at two positions of a selection. */
type Less = (a: number, b: number) => boolean;

/** A sort by value keeps this much in memory, as equal shares of the values' first bytes. Ties read the rows again. */
const prefixesBytesMax = 32 << 20;
const prefixBytesMin = 16;
const comparedInLoopMax = 32;

/** Whether the result is not in ascending key order. A target without an order sorts ascending, as upstream. */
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
  const less = yield* sortTarget === SortTarget.Value ? byValue(view, pairs) : byNumber(view, pairs, sortTarget);
  yield* goSortInSteps<number>(positions, sortOrder === SortOrder.Descend ? (a, b) => less(b, a) : less, meter);
  return positions;
}

function* byNumber(view: ReadView, { slot, main, sub, length }: Selection, target: number): Steps<Less> {
  if (target === SortTarget.Mod) return (a, b) => main[a] < main[b];
  const numbers = new Float64Array(length);
  for (let at = 0; at < length; at++) {
    if (target === SortTarget.Version) numbers[at] = view.version(slot[at], main[at], sub[at]);
    else if (target === SortTarget.Create) numbers[at] = view.createRevision(slot[at], main[at], sub[at]);
    if (view.core.meter.spend(1 / 8)) yield;
  }
  return (a, b) => numbers[a] < numbers[b];
}

function* byValue(view: ReadView, { main, sub, length, bytes }: Selection): Steps<Less> {
  const { meter } = view.core;
  const share = Math.max(prefixBytesMin, Math.floor(prefixesBytesMax / Math.max(length, 1)));
  const prefixes = asBuffer(new Uint8Array(Math.min(bytes, share * length)));
  const starts = new Uint32Array(length + 1);
  const valueAt = (at: number): Uint8Array => view.pair(main[at], sub[at]).value;
  for (let at = 0; at < length; at++) {
    const prefix = valueAt(at).subarray(0, share);
    prefixes.set(prefix, starts[at]);
    starts[at + 1] = starts[at] + prefix.length;
    if (meter.spend()) yield;
  }
  return (a, b) => {
    const prefixLength = starts[a + 1] - starts[a];
    meter.charge(prefixLength / 1024);
    const order = compareParts(prefixes, starts[a], starts[a + 1], starts[b], starts[b + 1]);
    if (order !== 0 || prefixLength < share) return order < 0;
    return compareBytes(copyBytes(valueAt(a)), valueAt(b)) < 0;
  };
}

/** Most values differ early, where a loop is faster than a native call. */
function compareParts(bytes: Buffer, a: number, aEnd: number, b: number, bEnd: number): number {
  const length = Math.min(aEnd - a, bEnd - b, comparedInLoopMax);
  for (let at = 0; at < length; at++) if (bytes[a + at] !== bytes[b + at]) return bytes[a + at] - bytes[b + at];
  return bytes.compare(bytes, b, bEnd, a, aEnd);
}
