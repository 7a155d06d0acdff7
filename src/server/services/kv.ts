/**
 * `etcdserverpb.KV`: the hot path. Requests are views of the socket's buffer, so anything used after the handler
 * returns is copied.
 */
import type { RowPin } from "../../mvcc/read-view.ts";
import { readPostponed, type ReserveMemory } from "../../mvcc/response-memory.ts";
import { copyShortLived, copyBytes } from "../../base/bytes.ts";
import type { StreamCall, UnaryCall, UnaryHandler } from "../../grpc/calls.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { Wait } from "../../base/waits.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import { CompactionRequest, CompactionResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import {
  canonicalDeleteRangeRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
} from "../../wire/hot/kv-requests.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import type { PutRequest, RangeRequest, TxnRequest } from "../../wire/hot/types.ts";
import { isWideTxn } from "../../wire/wide-request.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import type { DeleteRangeResult, PutResult, TxnResult } from "../contract/apply-result.ts";
import type { ProposalCallback, RequestOwner } from "../contract/member.ts";
import type { RequestStatistics } from "../statistics/request-statistics.ts";
import { applyWorkOf } from "./apply-work.ts";
import { type Delay, respondDeleteRange, respondPut, respondRange, respondTxn } from "./kv-respond.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { streamRange } from "./range-stream.ts";
import { type Classifier, classifyPut, classifyRange, classifyTxn } from "./request-class.ts";
import type { ServiceContext } from "./service-context.ts";
import { type QueuedMethod, windowUnits } from "./tenant.ts";
import type { MethodRegistry } from "./token-gate.ts";
import type { PutSummary } from "../../wire/hot/request-text.ts";
import { checkDeleteRange, checkRange, checkTxn, isReadOnly, isSerializable } from "./txn-check.ts";

/**
 * Transactions up to this size are copied and kept until the response, so that they can be logged if they are slow.
 */
const retainedTxnBytesMax = 4096;

/** A postponed read starts again when its response has memory. */
type ReadOutcome = "served" | "postponed" | "failed";

export class KvService {
  readonly #context: ServiceContext;
  readonly #guard: LeaderGuard;
  readonly #statistics: RequestStatistics;

  constructor(context: ServiceContext, guard: LeaderGuard) {
    this.#context = context;
    this.#guard = guard;
    this.#statistics = context.statistics.requests;
  }

  register(server: MethodRegistry): void {
    const hot = (classify: Classifier, handle: UnaryHandler): UnaryHandler => this.#inTurn("unary", classify, handle);
    const stream = this.#inTurn<StreamCall>("stream", classifyRange, (call, bytes) => {
      this.#guard.track(call);
      streamRange(this.#context, call, bytes);
    });
    server.unary(
      "/etcdserverpb.KV/Range",
      hot(classifyRange, (call, bytes) => this.#range(call, bytes)),
    );
    server.serverStream("/etcdserverpb.KV/RangeStream", stream);
    server.unary(
      "/etcdserverpb.KV/Put",
      hot(classifyPut, (call, bytes) => this.#put(call, bytes)),
    );
    server.unary(
      "/etcdserverpb.KV/DeleteRange",
      hot(
        () => "write",
        (call, bytes) => this.#deleteRange(call, bytes),
      ),
    );
    server.unary(
      "/etcdserverpb.KV/Txn",
      hot(classifyTxn, (call, bytes) => this.#txn(call, bytes)),
    );
    server.unary(
      "/etcdserverpb.KV/Compact",
      this.#context.unary(CompactionRequest, CompactionResponse, (request, reply, call) =>
        this.#compact(request, reply, call),
      ),
    );
  }

  /** Creates a handler that admits a call, and passes it to `handle` in the turn of its tenant. */
  #inTurn<Call extends UnaryCall | StreamCall>(
    kind: "unary" | "stream",
    classify: Classifier,
    handle: (call: Call, bytes: Uint8Array) => void,
  ): (call: Call, bytes: Uint8Array) => void {
    const context = this.#context;
    const method: QueuedMethod<Call> = { classify, handle, attempt: (call, step) => context.attempt(call, step) };
    return (call, bytes) => {
      if (context.admit(call, kind)) context.attempt(call, () => context.tenants.submit(call, bytes, method));
    };
  }

  #range(call: UnaryCall, bytes: Uint8Array): void {
    const request = decodeRequest(decodeRangeRequest, bytes);
    if (!request.serializable && this.#context.member.raft.isLearner) throw new EtcdError("notSupportedForLearner");
    checkRange(request);
    call.request = request;
    this.#statistics.noteRange(call, request);
    const { member, metrics } = this.#context;
    const startedMs = metrics.ranges.begin(member.platform.clock);
    if (request.serializable) return this.#serveRange(call, request, startedMs);
    let isConfirmed = false;
    member.readIndex((error) => {
      isConfirmed = true;
      if (error === undefined) this.#statistics.noteReadIndex(call);
      if (error === undefined) return this.#context.attempt(call, () => this.#serveRange(call, request, startedMs));
      this.#rangeEnded(startedMs, false);
      this.#context.fail(call, error);
    }, call);
    if (!isConfirmed) retain(request);
  }

  /** @param startedMs - -1 if this request is not sampled. */
  #serveRange(call: UnaryCall, request: RangeRequest, startedMs: number, hasWaited = false): void {
    if (call.cancelled) return;
    const context = this.#context;
    const reserve: ReserveMemory = (bytes) =>
      call.reserve(bytes, () => context.attempt(call, () => this.#serveRange(call, request, startedMs)));
    const outcome =
      request.rangeEnd.length === 0 ? this.#serveSingleKey(call, request, startedMs, reserve) : "needs steps";
    if (outcome === "served") return;
    retain(request);
    if (outcome === "postponed") return;
    const { share } = call.holder;
    if (outcome === "needs steps" || hasWaited)
      return context.attemptInSlices(call, "range", this.#serveInSteps(call, request, startedMs, reserve), share);
    // One disk read is nearly always enough, and retrying costs less than running in steps.
    call.onCancel(() => outcome.release());
    const retry = (): void => {
      context.attempt(call, () => this.#serveRange(call, request, startedMs, true));
      outcome.release();
    };
    slicerOf(context.member.platform.clock).after("range", outcome, retry, share);
  }

  /** The fast path. @returns the outcome, or a wait for the row. */
  #serveSingleKey(
    call: UnaryCall,
    request: RangeRequest,
    startedMs: number,
    reserve: ReserveMemory,
  ): "served" | "postponed" | "needs steps" | Wait {
    const context = this.#context;
    let readMs = -1;
    try {
      context.requireRead(context.callers.of(call), request.key, request.rangeEnd);
      if (startedMs >= 0) readMs = context.member.platform.clock.monotonic();
      const result = context.member.store.readKey(request, reserve);
      if (result === undefined || result instanceof Wait) return result ?? "needs steps";
      respondRange(context, call, result);
    } catch (error) {
      if (error === readPostponed) return "postponed";
      this.#rangeEnded(startedMs, false, readMs);
      throw error;
    }
    this.#rangeEnded(startedMs, true, readMs);
    return "served";
  }

  *#serveInSteps(call: UnaryCall, request: RangeRequest, startedMs: number, reserve: ReserveMemory): Steps<void> {
    const context = this.#context;
    let readMs = -1;
    let outcome: ReadOutcome = "failed";
    let pin: RowPin | undefined;
    try {
      const caller = context.callers.of(call);
      yield* context.requireRange(caller, request);
      if (startedMs >= 0) readMs = context.member.platform.clock.monotonic();
      const result = yield* context.member.store.rangeInSteps(request, undefined, reserve);
      ({ pin } = result);
      context.requireCurrent(caller);
      respondRange(context, call, result);
      outcome = "served";
    } catch (error) {
      if (error !== readPostponed) throw error;
      outcome = "postponed";
    } finally {
      pin?.release();
      if (outcome !== "postponed") this.#rangeEnded(startedMs, outcome === "served", readMs);
    }
  }

  /** @param readMs - when reading the store began; -1 if it did not. */
  #rangeEnded(startedMs: number, isOk: boolean, readMs = -1): void {
    if (startedMs < 0) return;
    const { member, metrics } = this.#context;
    if (readMs >= 0) metrics.rangeEvaluated(member.platform.clock, readMs, isOk);
    const tookMs = member.platform.clock.monotonic() - startedMs;
    member.requestDurations.observe("range", tookMs, isOk, metrics.ranges.weight);
  }

  #put(call: UnaryCall, bytes: Uint8Array): void {
    const { proposer, tenants } = this.#context;
    const request = decodeRequest(decodePutRequest, bytes);
    this.#statistics.noteKey(call, request.key);
    const { length } = bytes;
    const callback: ProposalCallback = (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      if ((result as PutResult).pin !== undefined) this.#statistics.noteApplied(call);
      respondPut(this.#context, call, result as PutResult, this.#responseDelay(length));
    };
    const by = { call, callback, owner: tenants.ownerOf(call), retained: summaryOf(request) };
    proposer.write(by, { kind: "put", request, bytes });
  }

  #deleteRange(call: UnaryCall, bytes: Uint8Array): void {
    const request = decodeRequest(decodeDeleteRangeRequest, bytes);
    this.#statistics.noteKey(call, request.key);
    checkDeleteRange(request);
    call.request = { ...request, key: copyBytes(request.key), rangeEnd: copyBytes(request.rangeEnd) };
    const { length } = bytes;
    const respond: ProposalCallback = (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      if ((result as DeleteRangeResult).pin !== undefined) this.#statistics.noteApplied(call);
      respondDeleteRange(this.#context, call, result as DeleteRangeResult, this.#responseDelay(length));
    };
    const canonical = canonicalDeleteRangeRequest(bytes, request);
    const { member, proposer, tenants } = this.#context;
    const units = tenants.isContended(call) ? member.store.rangeWork(request, windowUnits) : 0;
    proposer.propose(call, "deleteRange", canonical, respond, tenants.ownerOf(call, units));
  }

  #txn(call: UnaryCall, borrowed: Uint8Array): void {
    if (isWideTxn(borrowed)) return this.#queueWideTxn(call, borrowed);
    const { member, proposer, tenants } = this.#context;
    const isOwned = borrowed.length <= retainedTxnBytesMax;
    const bytes = isOwned ? copyShortLived(borrowed) : borrowed;
    const request = decodeRequest(decodeTxnRequest, bytes);
    this.#statistics.noteTxn(call, request);
    const retained = isOwned ? bytes : undefined;
    if (isReadOnly(request)) {
      checkTxn(request, member.config.maxTxnOps);
      call.request = retained;
      return this.#readTxn(call, isOwned ? request : decodeTxnRequest(copyBytes(bytes)));
    }
    const owner = tenants.isContended(call) ? runToCompletion(this.#ownerOfTxn(call, request)) : call;
    const by = { call, callback: this.#txnResponder(call, bytes.length), owner, retained };
    proposer.write(by, { kind: "txn", request, bytes, isOwned });
  }

  #queueWideTxn(call: UnaryCall, borrowed: Uint8Array): void {
    const { tenants, waiting, wideTxns } = this.#context;
    wideTxns.add({
      parked: waiting.park(call, borrowed),
      share: call.holder.share,
      // Its work is unknown until it is decoded, so it fills the window of a contended tenant.
      window: tenants.ownerOf(call, windowUnits).window,
      handle: (request, bytes) => this.#wideTxn(call, request, bytes),
      fail: (error) => this.#context.fail(call, error),
    });
  }

  *#wideTxn(call: UnaryCall, request: TxnRequest, canonical: Uint8Array): Steps<void> {
    this.#statistics.noteTxn(call, request);
    if (isReadOnly(request)) return this.#readTxn(call, request);
    const owner = yield* this.#ownerOfTxn(call, request);
    const callback = this.#txnResponder(call, canonical.length);
    yield* this.#context.proposer.writeInSteps({ call, callback, owner }, request, canonical);
  }

  *#ownerOfTxn(call: UnaryCall, request: TxnRequest): Steps<RequestOwner> {
    const { member, meter, tenants } = this.#context;
    return tenants.isContended(call) ? tenants.ownerOf(call, yield* applyWorkOf(request, member.store, meter)) : call;
  }

  #txnResponder(call: UnaryCall, requestBytes: number): ProposalCallback {
    return (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      if ((result as TxnResult).pin !== undefined) this.#statistics.noteApplied(call);
      respondTxn(this.#context, call, result as TxnResult, this.#responseDelay(requestBytes));
    };
  }

  #responseDelay(requestBytes: number): Delay {
    return this.#context.member.applyAhead.responseDelay(requestBytes);
  }

  /** @param request - owned. */
  #readTxn(call: UnaryCall, request: TxnRequest): void {
    const { member } = this.#context;
    const { clock } = member.platform;
    const startedMs = clock.monotonic();
    const ended = (isOk: boolean): void =>
      member.requestDurations.observe("readonlyTxn", clock.monotonic() - startedMs, isOk);
    const serve = (): void => {
      if (!call.cancelled)
        this.#context.attemptInSlices(call, "txn", this.#serveReadTxn(call, request, ended, serve), call.holder.share);
    };
    const isLinearizable = !isSerializable(request);
    this.#statistics.noteReadOnlyTxn(call, isLinearizable, startedMs);
    if (!isLinearizable) return serve();
    member.readIndex((error) => {
      if (error === undefined) this.#statistics.noteReadIndex(call);
      if (error === undefined) return serve();
      ended(false);
      this.#context.fail(call, error);
    }, call);
  }

  *#serveReadTxn(call: UnaryCall, request: TxnRequest, ended: (isOk: boolean) => void, retry: () => void): Steps<void> {
    const context = this.#context;
    let outcome: ReadOutcome = "failed";
    let pin: RowPin | undefined;
    try {
      const caller = context.callers.of(call);
      yield* context.requireTxn(caller, request);
      context.requireCurrent(caller);
      const result = yield* context.member.store.readTxn(request, (bytes) => call.reserve(bytes, retry));
      ({ pin } = result);
      context.requireCurrent(caller);
      respondTxn(context, call, result);
      outcome = "served";
    } catch (error) {
      if (error !== readPostponed) throw error;
      outcome = "postponed";
    } finally {
      pin?.release();
      if (outcome !== "postponed") ended(outcome === "served");
    }
  }

  async #compact(
    request: CompactionRequest,
    reply: (response: CompactionResponse) => void,
    call: UnaryCall,
  ): Promise<void> {
    const { member } = this.#context;
    call.request = request;
    await this.#context.proposer.confirmAdmin(call);
    const respond = this.#context.settle(call, "compaction", (result) => {
      const done = (): void => reply({ header: this.#context.coldHeader(result.revision) });
      if (request.physical) result.whenPhysicallyDone(done);
      else done();
    });
    this.#context.proposer.propose(call, "compaction", CompactionRequest.encode(request).finish(), (error, result) => {
      // A physical compaction reports `compacted` only after a compaction in progress has finished.
      const mayBeInProgress = request.physical && error?.reason === "compacted";
      if (mayBeInProgress) member.store.whenCompacted(() => respond(error, result));
      else respond(error, result);
    });
  }
}

/** Copies the keys of a request that outlives the socket's buffer. */
function retain(request: RangeRequest): void {
  request.key = copyBytes(request.key);
  request.rangeEnd = copyBytes(request.rangeEnd);
}

/** The fields of a put that are retained until the response: all but the value. */
function summaryOf({ key, value, lease, prevKv, ignoreValue, ignoreLease }: PutRequest): PutSummary {
  return { key: copyBytes(key), valueBytes: value.length, lease, prevKv, ignoreValue, ignoreLease };
}
