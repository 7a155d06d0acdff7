/**
 * Range requests, in upstream's order: select keys, filter by revision, sort, apply the limit. All of that works on the
 * index where it can, so only the rows that are returned are read.
 *
 * Upstream's quirks are kept: with a limit, no order and no filter only limit + 1 keys are selected, so a sort target other
 * than KEY sorts among those; `count` ignores the limit and the filters.
 * Source: etcd server/etcdserver/txn/txn.go (executeRange), release 3.6.
 */
import { assert, isVerified } from "../base/assert.ts";
import { compareBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import { SortOrder, type RangeRequest, type RangeResponse } from "../wire/hot/types.ts";
import type { Core } from "./core.ts";
import type { KeyRange, KeyVisitor } from "./index/key-ranges.ts";
import { pairWithoutValue } from "./key-pairs.ts";
import { needsSort, sortPairs } from "./range-sort.ts";
import type { StoreResult, ReadView } from "./read-view.ts";
import { readPostponed, type ReserveMemory } from "./response-memory.ts";
import { Selection } from "./selection.ts";
import type { PairReader } from "./stored-pair.ts";

const noPairs: readonly Uint8Array[] = [];

/** The fast path for one key. @returns undefined if the request needs {@link executeRange}. */
export function readKey(
  core: Core,
  request: RangeRequest,
  revision: number,
  reserve?: ReserveMemory,
): RangeResponse | undefined {
  if (request.rangeEnd.length > 0 || request.countOnly || hasFilter(request)) return undefined;
  const { index, rows, meter } = core;
  const slot = index.find(request.key);
  if (slot < 0 || !index.findAt(slot, revision)) return { kvs: noPairs, more: false, count: 0 };
  const { foundMain: main, foundSub: sub } = index;
  const bytes = index.rowBytesAt(slot, main);
  if (bytes > meter.bytesPerStep) return undefined;
  if (!request.keysOnly && reserve?.(bytes) === false) throw readPostponed;
  const pair = request.keysOnly ? pairWithoutValue(core, rows, slot, main, sub) : core.row(rows, slot, main, sub);
  if (isVerified("assert")) checkRead(core.pair.read(pair), request, revision);
  return { kvs: [pair], more: false, count: 1 };
}

/** @throws {EtcdError} `compacted`, `futureRevision`. */
export function* serveRange(view: ReadView, request: RangeRequest): Steps<StoreResult<RangeResponse>> {
  view.countRange();
  const revision = view.core.readableRevision(request.revision, view.revision);
  return view.result(view.revision, yield* executeRange(view, request, revision));
}

/** @param revision - the revision to read at; the caller has checked that it is readable. */
export function* executeRange(view: ReadView, request: RangeRequest, revision: number): Steps<RangeResponse> {
  const count = yield* view.core.ranges.scan(request, revision);
  if (request.countOnly || count === 0) return { kvs: noPairs, more: false, count };
  const limit = request.limit > 0 ? Math.min(request.limit, count) : count;
  view.beforeSelecting(needsSort(request) ? count : limit, limit);
  const { pairs, more } = needsSort(request)
    ? yield* selectSorted(view, request, revision, limit, count)
    : yield* select(view, request, revision, limit);
  if (!view.admit(pairs.length, pairs.bytes, pairs.bufferBytes)) return { kvs: noPairs, deferred: pairs, more, count };
  const kvs = yield* view.isInApply ? withoutWaiting(pairs.read()) : pairs.read();
  if (kvs === undefined) {
    view.defer(pairs.length);
    return { kvs: noPairs, deferred: pairs, more, count };
  }
  if (isVerified("assert")) for (const pair of kvs) checkRead(view.core.pair.read(pair), request, revision);
  return { kvs, more, count };
}

/** Abandons the steps, with no result, if they need the disk. */
function* withoutWaiting<T>(steps: Steps<T | undefined>): Steps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (step.value !== undefined) return void steps.return(undefined);
    yield;
  }
}

/** The request for all pairs of a range. */
export function wholeRange({ key, rangeEnd }: KeyRange): RangeRequest {
  return {
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

interface Selected {
  readonly pairs: Selection;
  readonly more: boolean;
}

/** The first `limit` pairs that pass the filters, in key order. */
function* select(view: ReadView, request: RangeRequest, revision: number, limit: number): Steps<Selected> {
  const pairs = new Selection(view, limit, request.keysOnly);
  let more = false;
  const visit: KeyVisitor = (slot, main, sub) => {
    if (!passesFilters(view, request, slot, main, sub)) return true;
    more = pairs.length === limit;
    if (!more) pairs.push(slot, main, sub);
    return !more;
  };
  const mayRead = request.keysOnly || request.minCreateRevision !== 0 || request.maxCreateRevision !== 0;
  yield* mayRead ? view.scan(request, revision, "old rows", visit) : view.core.ranges.scan(request, revision, visit);
  return { pairs, more };
}

function* selectSorted(
  view: ReadView,
  request: RangeRequest,
  revision: number,
  limit: number,
  count: number,
): Steps<Selected> {
  const candidates = request.sortOrder === SortOrder.None && !hasFilter(request) ? limit + 1 : count;
  const { pairs: all } = yield* select(view, { ...request, keysOnly: false }, revision, candidates);
  const positions = (yield* sortPairs(view, all, request)).subarray(0, limit);
  const pairs = new Selection(view, positions.length, request.keysOnly);
  const { slot, main, sub } = all;
  yield* view.readInSteps(
    positions.length,
    (at) => pairs.push(slot[positions[at]], main[positions[at]], sub[positions[at]]),
    (wait, at) => view.readOldAhead(wait, slot[positions[at]], main[positions[at]], sub[positions[at]]),
  );
  return { pairs, more: all.length > limit };
}

export function hasFilter(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

function passesFilters(view: ReadView, request: RangeRequest, slot: number, main: number, sub: number): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if (!isWithin(main, minModRevision, maxModRevision)) return false;
  if (minCreateRevision === 0 && maxCreateRevision === 0) return true;
  return isWithin(view.createRevision(slot, main, sub), minCreateRevision, maxCreateRevision);
}

function isWithin(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max);
}

/** Asserts that a returned pair lies in the requested range and is not newer than the requested revision. */
function checkRead({ key, modRevision, createRevision }: PairReader, request: RangeRequest, revision: number): void {
  const { rangeEnd } = request;
  assert(modRevision <= revision, "a returned pair must not be newer than the read revision");
  assert(createRevision <= modRevision, "create revision must not exceed mod revision");
  const order = compareBytes(key, request.key);
  assert(rangeEnd.length === 0 ? order === 0 : order >= 0, "a returned key must not precede the range");
  const isOpenEnded = rangeEnd.length === 1 && rangeEnd[0] === 0;
  assert(
    rangeEnd.length === 0 || isOpenEnded || compareBytes(key, rangeEnd) < 0,
    "a returned key must precede the range end",
  );
}
