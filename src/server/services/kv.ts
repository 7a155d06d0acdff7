/** `etcdserverpb.KV`: the hot path. Requests are views of the socket's bytes; what goes on later is copied first. */
import { AlarmType } from "../../alarm/alarm-store.ts";
import type { Caller } from "../../auth/caller.ts";
import { copyBriefly, copyBytes } from "../../base/bytes.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import type { Answer } from "../../mvcc/txn.ts";
import { EtcdError } from "../../wire/errors.ts";
import { CompactionRequest, CompactionResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import {
  canonicalDeleteRangeRequest,
  canonicalPutRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
} from "../../wire/hot/kv-requests.ts";
import {
  sizeOfDeleteRangeResponse,
  sizeOfPutResponse,
  sizeOfRangeResponse,
  writeDeleteRangeResponse,
  writePutResponse,
  writeRangeResponse,
} from "../../wire/hot/kv-responses.ts";
import { canonicalTxnRequest, decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import { sizeOfTxnResponse, writeTxnResponse } from "../../wire/hot/txn-response.ts";
import type { PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse } from "../../wire/hot/types.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import type { DeleteRangeResult, PutResult, TxnResult } from "../contract/apply-result.ts";
import type { ProposalCallback } from "../contract/member.ts";
import { txnCost } from "../apply/quota.ts";
import { respondBigRange } from "./big-range.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { streamRange } from "./range-stream.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";
import type { PutSummary } from "../../wire/hot/request-text.ts";
import {
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  hasRange,
  hasRevisionRange,
  isReadOnly,
  isSerializable,
} from "./txn-check.ts";

/**
 * Answers up to this size are made in one piece, in less than a millisecond; larger ones under flow control
 * (big-range.ts), which looks at every pair twice.
 */
const onePieceBytesMax = 512 * 1024;
/**
 * Transactions up to this size are copied and kept until they are answered: they are decoded once, and shown should they turn out slow.
 * To decode a larger one twice costs less than to copy it once more.
 */
const ownBytesMax = 4096;

export class KvService {
  readonly #context: ServiceContext;
  readonly #guard: LeaderGuard;

  constructor(context: ServiceContext, guard: LeaderGuard) {
    this.#context = context;
    this.#guard = guard;
  }

  register(server: MethodRegistry): void {
    const hot = (handle: (call: UnaryCall, bytes: Uint8Array) => void) => (call: UnaryCall, bytes: Uint8Array) => {
      if (this.#context.admit(call, "unary")) this.#context.attempt(call, () => handle(call, bytes));
    };
    server.unary(
      "/etcdserverpb.KV/Range",
      hot((call, bytes) => this.#range(call, bytes)),
    );
    server.serverStream("/etcdserverpb.KV/RangeStream", (call, bytes) => {
      if (!this.#context.admit(call, "stream")) return;
      this.#guard.watch(call);
      this.#context.attempt(call, () => streamRange(this.#context, call, bytes));
    });
    server.unary(
      "/etcdserverpb.KV/Put",
      hot((call, bytes) => this.#put(call, bytes)),
    );
    server.unary(
      "/etcdserverpb.KV/DeleteRange",
      hot((call, bytes) => this.#deleteRange(call, bytes)),
    );
    server.unary(
      "/etcdserverpb.KV/Txn",
      hot((call, bytes) => this.#txn(call, bytes)),
    );
    server.unary(
      "/etcdserverpb.KV/Compact",
      this.#context.unary(CompactionRequest, CompactionResponse, (request, reply, call) =>
        this.#compact(request, reply, call),
      ),
    );
  }

  #range(call: UnaryCall, bytes: Uint8Array): void {
    const request = decodeRequest(decodeRangeRequest, bytes);
    if (!request.serializable && this.#context.member.raft.isLearner) throw new EtcdError("notSupportedForLearner");
    checkRange(request);
    call.request = request;
    const { member, metrics } = this.#context;
    const startedMs = metrics.ranges.begin(member.platform.clock);
    if (request.serializable) return this.#answerRange(call, request, startedMs);
    let isConfirmed = false;
    member.readIndex((error) => {
      isConfirmed = true;
      if (error === undefined) return this.#context.attempt(call, () => this.#answerRange(call, request, startedMs));
      this.#rangeEnded(startedMs, false);
      this.#context.fail(call, error);
    });
    if (isConfirmed) return;
    // The socket's bytes are gone when this returns.
    request.key = copyBytes(request.key);
    request.rangeEnd = copyBytes(request.rangeEnd);
  }

  /** @param startedMs - -1: this one is not timed. */
  #answerRange(call: UnaryCall, request: RangeRequest, startedMs: number): void {
    if (call.cancelled) return;
    try {
      const caller = this.#context.callers.of(call);
      this.#context.requireRead(caller, request.key, request.rangeEnd);
      const answer = this.#rangeWithin(request, startedMs >= 0);
      if (answer !== undefined) this.#respondRange(call, answer);
      else respondBigRange(this.#context, call, request, caller);
    } catch (error) {
      this.#rangeEnded(startedMs, false);
      throw error;
    }
    this.#rangeEnded(startedMs, true);
  }

  #rangeEnded(startedMs: number, isOk: boolean): void {
    if (startedMs < 0) return;
    const { member, metrics } = this.#context;
    const tookMs = member.platform.clock.monotonic() - startedMs;
    member.requestDurations.observe("range", tookMs, isOk, metrics.ranges.weight);
  }

  #respondRange(call: UnaryCall, { response, revision }: Answer<RangeResponse>): void {
    const header = this.#context.header(revision);
    call.response = response.count;
    call.respondWith(sizeOfRangeResponse(response, header), (target, offset) =>
      writeRangeResponse(response, header, target, offset),
    );
  }

  #rangeWithin(request: RangeRequest, isTimed: boolean): Answer<RangeResponse> | undefined {
    const { metrics, member } = this.#context;
    const { clock } = member.platform;
    if (!isTimed) return member.store.rangeWithin(request, onePieceBytesMax);
    const startedMs = clock.monotonic();
    try {
      const answer = member.store.rangeWithin(request, onePieceBytesMax);
      metrics.rangeEvaluated(clock, startedMs, true);
      return answer;
    } catch (error) {
      metrics.rangeEvaluated(clock, startedMs, false);
      throw error;
    }
  }

  #put(call: UnaryCall, bytes: Uint8Array): void {
    const { member } = this.#context;
    const request = decodeRequest(decodePutRequest, bytes);
    const refusal = member.spaceGate.refusalOfPut(request);
    if (refusal !== undefined) {
      return this.#context.refuseForSpace(call, refusal, bytes, (copy) => this.#put(call, copy));
    }
    checkPut(request);
    call.request = summaryOf(request);
    const answer: ProposalCallback = (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      const { revision, response } = result as PutResult;
      const header = this.#context.header(revision);
      call.respondWith(sizeOfPutResponse(response, header), (target, offset) =>
        writePutResponse(response, header, target, offset),
      );
    };
    member.propose("put", canonicalPutRequest(bytes, request), answer, this.#context.callers.of(call));
  }

  #deleteRange(call: UnaryCall, bytes: Uint8Array): void {
    const request = decodeRequest(decodeDeleteRangeRequest, bytes);
    checkDeleteRange(request);
    call.request = { ...request, key: copyBytes(request.key), rangeEnd: copyBytes(request.rangeEnd) };
    const answer: ProposalCallback = (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      const { revision, response } = result as DeleteRangeResult;
      call.response = response.deleted;
      const header = this.#context.header(revision);
      call.respondWith(sizeOfDeleteRangeResponse(response, header), (target, offset) =>
        writeDeleteRangeResponse(response, header, target, offset),
      );
    };
    const canonical = canonicalDeleteRangeRequest(bytes, request);
    this.#context.member.propose("deleteRange", canonical, answer, this.#context.callers.of(call));
  }

  #txn(call: UnaryCall, bytes: Uint8Array): void {
    const { member } = this.#context;
    const own = bytes.length <= ownBytesMax ? copyBriefly(bytes) : undefined;
    const request = decodeRequest(decodeTxnRequest, own ?? bytes);
    const refusal = member.spaceGate.refusalOfTxn(request);
    if (refusal !== undefined) {
      return this.#context.refuseForSpace(call, refusal, bytes, (copy) => this.#txn(call, copy));
    }
    checkTxn(request, member.config.maxTxnOps);
    call.request = own;
    if (isReadOnly(request)) return this.#readTxn(call, request, own === undefined ? bytes : undefined);
    const caller = this.#context.callers.of(call);
    if (hasRange(request) && !this.#isRefusedAnyway(request, bytes)) this.#checkRanges(caller, request);
    const answer: ProposalCallback = (error, result) => {
      if (error !== undefined) return this.#context.fail(call, error);
      const { revision, response } = result as TxnResult;
      this.#respondTxn(call, revision, response);
    };
    const canonical = canonicalTxnRequest(bytes, request);
    const decoded = own !== undefined && canonical === bytes ? { kind: "txn" as const, txn: request } : undefined;
    member.propose("txn", canonical, answer, caller, decoded);
  }

  /** Members that do not answer the client skip ranges at the top, so whether they fail is decided before the log. */
  #checkRanges(caller: Caller, request: TxnRequest): void {
    this.#context.requireTxn(caller, request);
    if (hasRevisionRange(request)) this.#context.member.store.checkTxn(request);
  }

  /** For its size, or on every member for an alarm: those reasons come first. */
  #isRefusedAnyway(request: TxnRequest, bytes: Uint8Array): boolean {
    const { alarms, config } = this.#context.member;
    if (bytes.length > config.maxRequestBytes || alarms.isRaised(AlarmType.Corrupt)) return true;
    return alarms.isRaised(AlarmType.NoSpace) && txnCost(request) > 0;
  }

  /** @param borrowed - the bytes of which the request is a view, when they are gone after this. */
  #readTxn(call: UnaryCall, request: TxnRequest, borrowed: Uint8Array | undefined): void {
    const { member } = this.#context;
    const { clock } = member.platform;
    const startedMs = clock.monotonic();
    const ended = (isOk: boolean): void =>
      member.requestDurations.observe("readonlyTxn", clock.monotonic() - startedMs, isOk);
    const answer = (readable: TxnRequest): void => {
      if (call.cancelled) return;
      try {
        this.#answerReadTxn(call, readable);
      } catch (error) {
        ended(false);
        throw error;
      }
      ended(true);
    };
    if (isSerializable(request)) return answer(request);
    let hasReturned = false;
    let owned: Uint8Array | undefined;
    member.readIndex((error) => {
      if (error !== undefined) {
        ended(false);
        return this.#context.fail(call, error);
      }
      this.#context.attempt(call, () => answer(owned === undefined ? request : decodeTxnRequest(owned)));
      hasReturned = true;
    });
    if (!hasReturned && borrowed !== undefined) owned = copyBytes(borrowed);
  }

  #answerReadTxn(call: UnaryCall, request: TxnRequest): void {
    const caller = this.#context.callers.of(call);
    this.#context.requireTxn(caller, request);
    this.#context.requireCurrent(caller);
    const { revision, response } = this.#context.member.store.readTxn(request);
    this.#respondTxn(call, revision, response);
  }

  #respondTxn(call: UnaryCall, revision: number, response: TxnResponse): void {
    const header = this.#context.header(revision);
    call.response = response.succeeded;
    call.respondWith(sizeOfTxnResponse(response, header), (target, offset) =>
      writeTxnResponse(response, header, target, offset),
    );
  }

  #compact(request: CompactionRequest, reply: (answer: CompactionResponse) => void, call: UnaryCall): void {
    const { member } = this.#context;
    call.request = request;
    const answer = this.#context.settle(call, "compaction", (result) => {
      const done = (): void => reply({ header: this.#context.coldHeader(result.revision) });
      if (request.physical) result.whenPhysicallyDone(done);
      else done();
    });
    member.propose(
      "compaction",
      CompactionRequest.encode(request).finish(),
      (error, result) => {
        // Who asks for a clean disk is told that the revision is compacted when it is clean, and not while that goes on.
        const isUnderWay = request.physical && error?.reason === "compacted";
        if (isUnderWay) member.store.whenCompacted(() => answer(error, result));
        else answer(error, result);
      },
      this.#context.callers.of(call),
    );
  }
}

/** What is kept of a put until it is answered: all but the value. */
function summaryOf({ key, value, lease, prevKv, ignoreValue, ignoreLease }: PutRequest): PutSummary {
  return { key: copyBytes(key), valueBytes: value.length, lease, prevKv, ignoreValue, ignoreLease };
}
