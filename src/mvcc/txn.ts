/**
 * Executes puts, deletes and transactions. A member on which no client waits reads nothing for the response, so neither a
 * follower nor WAL replay spends memory on it. Source: etcd server/etcdserver/txn/txn.go, release 3.6.
 */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { withItem } from "../base/short-list.ts";
import type { Steps } from "../base/steps.ts";
import { attempt, reading, Wait } from "../base/waits.ts";
import type { RowUse } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../wire/hot/types.ts";
import type { Core } from "./core.ts";
import { executeRange, wholeRange } from "./range.ts";
import { type StoreResult, ReadView } from "./read-view.ts";
import { allRangesChecked, errorOfRange, planTxn, type TxnRules } from "./txn-plan.ts";
import type { WriteTxn } from "./write-txn.ts";

const noPrevious: PutResponse = { prevKv: undefined };
const notRead: RangeResponse = { kvs: [], more: false, count: 0 };

/** The row of the key at revision `main`, or undefined. */
export function currentRow(core: Core, key: Uint8Array, main: number, use?: RowUse): Uint8Array | undefined {
  const { index, rows } = core;
  const slot = index.find(key);
  return slot >= 0 && index.findAt(slot, main) ? core.row(rows, slot, index.foundMain, index.foundSub, use) : undefined;
}

/**
 * The fast path.
 *
 * @returns undefined, having written nothing, if the request needs {@link applyPutInSteps}.
 * @throws {EtcdError} `leaseNotFound`, `keyNotFound`; nothing is written.
 */
export function applyPut(
  core: Core,
  write: WriteTxn,
  request: PutRequest,
  isProposer: boolean,
): StoreResult<PutResponse> | undefined {
  const { key, lease, ignoreValue, ignoreLease } = request;
  if (lease !== 0n && !core.leases.has(lease)) throw new EtcdError("leaseNotFound");
  const needsPrevious = request.prevKv && isProposer;
  const previous =
    needsPrevious || keepsValueOrLease(request)
      ? attempt(() => currentRow(core, key, core.currentRevision))
      : undefined;
  if (previous instanceof Wait) return undefined;
  if ((ignoreValue || ignoreLease) && previous === undefined) throw new EtcdError("keyNotFound");
  if (needsPrevious && (previous?.length ?? 0) > core.writeResponseBytesMax()) return undefined;
  executePut(core, write.begin(), request, previous);
  return { revision: write.end(), response: needsPrevious ? { prevKv: previous } : noPrevious };
}

/** Applies a put that must first read the key's previous row from disk, or defer it. */
export function* applyPutInSteps(
  core: Core,
  write: WriteTxn,
  request: PutRequest,
  isProposer: boolean,
): Steps<StoreResult<PutResponse>> {
  const view = viewOfEntry(core);
  const { put } = yield* putInSteps({ view, write: write.begin(), error: undefined }, request, isProposer);
  return view.result(write.end(), put);
}

function viewOfEntry(core: Core): ReadView {
  const view = new ReadView(core, Math.min(core.meter.bytesPerStep, core.writeResponseBytesMax()));
  view.isInApply = true;
  return view;
}

function keepsValueOrLease({ ignoreValue, ignoreLease }: PutRequest): boolean {
  return ignoreValue || ignoreLease;
}

export function* applyDeleteRange(
  core: Core,
  write: WriteTxn,
  request: DeleteRangeRequest,
  isProposer: boolean,
): Steps<StoreResult<DeleteRangeResponse>> {
  const view = viewOfEntry(core);
  const response = yield* executeDeleteRange(view, write.begin(), request, isProposer);
  return view.result(write.end(), response);
}

/** See `Store.applyTxn`. */
export function* applyTxn(
  core: Core,
  write: WriteTxn,
  request: TxnRequest,
  isProposer: boolean,
  rules: TxnRules,
): Steps<StoreResult<TxnResponse>> {
  const view = viewOfEntry(core);
  const path = yield* planTxn(view, request, rules);
  const run: TxnExecution = { view, write: write.begin(), path, isProposer, entered: 0, error: undefined };
  const response = yield* execute(run, request);
  const revision = write.end();
  if (run.error !== undefined) throw run.error;
  return view.result(revision, response);
}

/** A transaction of top-level ranges only. */
export function* readTxn(view: ReadView, request: TxnRequest): Steps<StoreResult<TxnResponse>> {
  const { revision, core } = view;
  const [succeeded] = yield* planTxn(view, request, allRangesChecked);
  const responses: ResponseOp[] = [];
  for (const op of succeeded ? request.success : request.failure) {
    assert(op.kind === "range", "a read-only transaction has only ranges");
    if (view.isOverLimit) break;
    view.countRange();
    const range = yield* executeRange(view, op.range, op.range.revision > 0 ? op.range.revision : revision);
    responses.push({ kind: "range", revision, range });
    if (core.meter.spend()) yield;
  }
  if (responses.length > 1) core.counters.txns++;
  return view.result(revision, { succeeded, responses });
}

interface TxnExecution {
  readonly view: ReadView;
  readonly write: WriteTxn;
  readonly path: readonly boolean[];
  /** Decides only what is read for the response. */
  readonly isProposer: boolean;
  /** Transactions entered so far: the position in `path`. */
  entered: number;
  /** Replaces the response, but does not prevent the writes. quorate proposes no transaction that can set it. */
  error: EtcdError | undefined;
}

function* execute(run: TxnExecution, txn: TxnRequest): Steps<TxnResponse> {
  const { view, path } = run;
  const succeeded = path[run.entered++];
  let responses: ResponseOp[] = [];
  for (const op of succeeded ? txn.success : txn.failure) {
    const isPlainPut = op.kind === "put" && !op.put.prevKv && !keepsValueOrLease(op.put);
    const response = isPlainPut ? putOp(run, op.put, noPrevious, undefined) : yield* executeOp(run, op);
    if (response !== undefined) responses = withItem(responses, response);
    if (run.isProposer) view.admit(0, 0);
    if (view.core.meter.spend()) yield;
  }
  return { succeeded, responses };
}

function* executeOp(run: TxnExecution, op: RequestOp): Steps<ResponseOp | undefined> {
  const { view, write } = run;
  const revision = write.readRevision;
  const needsResponse = run.isProposer && run.error === undefined && !view.isOverLimit;
  switch (op.kind) {
    case "range": {
      if (!needsResponse) return undefined;
      run.error = errorOfRange(view, op.range);
      if (run.error !== undefined) return undefined;
      write.countRange();
      const range = yield* executeRange(view, op.range, op.range.revision > 0 ? op.range.revision : revision);
      return { kind: "range", revision, range };
    }
    case "put":
      return yield* putInSteps(run, op.put, needsResponse);
    case "deleteRange": {
      const deleteRange = yield* executeDeleteRange(view, write, op.deleteRange, needsResponse);
      return { kind: "deleteRange", revision: write.readRevision, deleteRange };
    }
    case "txn":
      return { kind: "txn", txn: yield* execute(run, op.txn) };
    default:
      // The API rejects an empty operation; an older member's entry may contain one, and upstream ignores it.
      return undefined;
  }
}

type PutExecution = Pick<TxnExecution, "view" | "write" | "error">;
type PutOp = Extract<ResponseOp, { kind: "put" }>;

function* putInSteps(run: PutExecution, request: PutRequest, needsResponse: boolean): Steps<PutOp> {
  const { view, write } = run;
  const { key, prevKv } = request;
  const revision = write.readRevision;
  const keyRange = wholeRange({ key, rangeEnd: emptyBytes });
  const { kvs, deferred } = prevKv && needsResponse ? yield* executeRange(view, keyRange, revision) : notRead;
  const previous = keepsValueOrLease(request) ? yield* reading(() => currentRow(view.core, key, revision)) : undefined;
  return putOp(run, request, { prevKv: kvs.at(0), deferred }, previous);
}

function putOp(run: PutExecution, request: PutRequest, put: PutResponse, previous: Uint8Array | undefined): PutOp {
  const { view, write } = run;
  // Upstream accepts a delete to the end of the key space followed by a put with ignore_value of one of those keys, and
  // crashes on that entry at every start. Here the put does nothing.
  if (!executePut(view.core, write, request, previous)) run.error ??= new EtcdError("keyNotFound");
  return { kind: "put", revision: write.readRevision, put };
}

/**
 * Returns false, and does nothing, if ignore_value or ignore_lease is set and the key does not exist.
 *
 * @param previous - the key's row, if either option is set.
 */
function executePut(core: Core, write: WriteTxn, request: PutRequest, previous: Uint8Array | undefined): boolean {
  const { key, ignoreValue, ignoreLease } = request;
  let { value, lease } = request;
  if (ignoreValue || ignoreLease || request.prevKv) write.countRange();
  if (ignoreValue || ignoreLease) {
    if (previous === undefined) return false;
    core.meter.chargeBytes(previous.length);
    core.pair.read(previous);
    if (ignoreValue) ({ value } = core.pair);
    if (ignoreLease) ({ lease } = core.pair);
  }
  write.put(key, value, lease);
  return true;
}

function* executeDeleteRange(
  view: ReadView,
  write: WriteTxn,
  request: DeleteRangeRequest,
  needsResponse: boolean,
): Steps<DeleteRangeResponse> {
  if (request.prevKv) write.countRange();
  const { kvs, deferred } =
    request.prevKv && needsResponse ? yield* executeRange(view, wholeRange(request), write.readRevision) : notRead;
  return { deleted: yield* write.deleteRange(request), prevKvs: kvs, deferred };
}
