/**
 * An in-process, promise-based key-value client for the Lock and Election services. Its requests take the same path as
 * an external client's. Errors keep etcd's text and lose their code: those services return `Unknown`, because in etcd
 * the inner client's error is not mapped.
 */
import { wholeRange } from "../../../mvcc/range.ts";
import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/steps.ts";
import type { Clock } from "../../../platform/clock.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import { promised } from "../../../base/promised.ts";
import { copyBytes, emptyBytes } from "../../../base/bytes.ts";
import type { UnaryCall } from "../../../grpc/calls.ts";
import type { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import type { WatchSink } from "../../../mvcc/watch/watch-stream.ts";
import type { WaiterOutcome } from "../../../peer/waiter-handler.ts";
import { EtcdError } from "../../../wire/errors.ts";
import { decodeKeyValue } from "../../../wire/hot/key-value.ts";
import { encodeDeleteRangeRequest } from "../../../wire/hot/kv-requests.ts";
import { encodeTxnRequest } from "../../../wire/hot/txn-request.ts";
import {
  type KeyValue,
  type RangeRequest,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
} from "../../../wire/hot/types.ts";
import type { ApplyResult, DeleteRangeResult, LeaseGrantResult, TxnResult } from "../../contract/apply-result.ts";
import type { Member, ProposalCallback, RequestOwner } from "../../contract/member.ts";
import { deleteIfCreatedAt } from "../../contract/waiter-keys.ts";
import type { ServiceContext } from "../service-context.ts";
import type { Wait } from "./wait.ts";
import type { ClientCall } from "../waiting-requests.ts";

/** The call of a waiting Lock or Election request was cancelled, or is about to reach its deadline. */
export class CallCancelledError extends Error {
  override readonly name = "CallCancelledError";
}

export interface TxnOutcome {
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

/** The audit log reads from `response` how many keys the request deleted. */
type OuterCall = ClientCall & Pick<UnaryCall, "response">;

export class LocalClient {
  readonly #context: ServiceContext;
  readonly #member: Member;
  readonly #hub: WatchHub;
  readonly #call: OuterCall;

  /** @param call - its token is checked with every request. Cancelling it drops queued requests, except clean-ups. */
  constructor(context: ServiceContext, hub: WatchHub, call: OuterCall) {
    this.#context = context;
    this.#member = context.member;
    this.#hub = hub;
    this.#call = call;
  }

  get clock(): Clock {
    return this.#member.platform.clock;
  }

  /** A transaction that deletes a key. */
  async release(request: TxnRequest): Promise<TxnOutcome> {
    const outcome = await this.#txn(request, this.#call);
    const [first] = outcome.responses;
    this.#call.response = first?.kind === "deleteRange" ? first.deleteRange.deleted : 0;
    return outcome;
  }

  /** @param onSubmitted - see {@link RequestOwner}. */
  txn(request: TxnRequest, onSubmitted?: (requestId: bigint) => void): Promise<TxnOutcome> {
    const call = this.#call;
    return this.#txn(request, {
      get cancelled() {
        return call.cancelled;
      },
      deadline: call.deadline,
      onSubmitted,
    });
  }

  /** Outlives the call, until it is obsolete. Its compares must make it harmless, whatever the client does next. */
  cleanUp(request: TxnRequest, isObsolete: () => boolean): Promise<TxnOutcome> {
    assert(request.compare.length > 0, "a request that outlives its call is conditional");
    return this.#txn(request, {
      get cancelled() {
        return isObsolete();
      },
      outlivesCall: true,
    });
  }

  /** @see WaiterKeys.deleteUnlessJoined. @throws {EtcdError} if the caller may not delete the key, which is final only after a ReadIndex. */
  async deleteUnlessJoined(key: Uint8Array, createRevision: number, { isRecent = false } = {}): Promise<WaiterOutcome> {
    const caller = this.#context.proposer.checkDeletion(this.#call, deleteIfCreatedAt(key, createRevision));
    return this.#member.waiterKeys.deleteUnlessJoined({ key, createRevision, caller, isRecent });
  }

  async #txn(request: TxnRequest, owner: RequestOwner): Promise<TxnOutcome> {
    if (request.compare.some(({ key }) => key.length === 0)) throw new EtcdError("recipeEmptyKey");
    const slicer = slicerOf(this.#member.platform.clock);
    const { revision, response, pin } = await resultOf<TxnResult>((callback, reject) => {
      const by = { call: this.#call, callback, owner };
      const steps = this.#context.proposer.writeInSteps(by, request, encodeTxnRequest(request));
      slicer.start("txn", steps, () => undefined, reject);
    });
    if (pin === undefined) return { revision, ...response };
    const reading = slicer.run("txn response", readDeferred(response.responses));
    return { revision, ...response, responses: await reading.finally(() => pin.release()) };
  }

  async delete(key: Uint8Array): Promise<{ revision: number }> {
    const request = encodeDeleteRangeRequest({ key, rangeEnd: emptyBytes, prevKv: false });
    const { revision, response } = await resultOf<DeleteRangeResult>((callback) =>
      this.#context.proposer.propose(this.#call, "deleteRange", request, callback),
    );
    this.#call.response = response.deleted;
    return { revision };
  }

  async grant(ttlSeconds: number): Promise<bigint> {
    this.#context.callers.require(this.#call);
    const { leaseId } = await resultOf<LeaseGrantResult>((callback) =>
      this.#context.proposer.grantLease({ call: this.#call, callback }, { ID: 0n, TTL: BigInt(ttlSeconds) }),
    );
    return leaseId;
  }

  /** A linearizable read. Returns copies of the pairs, and the store's revision. */
  async range(request: RangeRequest): Promise<{ kvs: KeyValue[]; revision: number }> {
    await promised((done) => this.#member.readIndex(done, this.#call));
    this.#member.auth.authorizer.requireRead(this.#context.callers.of(this.#call), request.key, request.rangeEnd);
    const { store, platform } = this.#member;
    const { response, revision } = await slicerOf(platform.clock).run("range", store.rangeInSteps(request, Infinity));
    return { kvs: response.kvs.map((kv) => decodeKeyValue(copyBytes(kv))), revision };
  }

  /**
   * Resolves at the first deletion in the range at `startRevision` or later.
   *
   * @throws {CallCancelledError} if the wait is over first.
   * @throws {EtcdError} if the caller may not read the range, or the member shuts down.
   */
  waitForDelete(range: { key: Uint8Array; rangeEnd: Uint8Array }, startRevision: number, wait: Wait): Promise<void> {
    return new Promise((resolve, reject) => {
      const { recipes } = this.#context;
      if (wait.isOver) return reject(new CallCancelledError());
      if (recipes.isStopping) return reject(new EtcdError("stopped"));
      this.#member.auth.authorizer.requireRead(this.#context.callers.of(this.#call), range.key, range.rangeEnd);
      const sink: WatchSink = {
        hasCapacity: true,
        deliver: () => settle(resolve),
        // The start revision is compacted, so the awaited event may already have happened.
        compacted: () => settle(resolve),
      };
      const stream = this.#hub.openStream(sink);
      const settle = (action: () => void): void => {
        stream.close();
        recipes.waits.delete(stop);
        action();
      };
      const stop = (): void => settle(() => reject(new EtcdError("stopped")));
      recipes.waits.add(stop);
      wait.onOver = () => settle(() => reject(new CallCancelledError()));
      stream.watch(0n, { ...range, startRevision, prevKv: false, noPut: true, noDelete: false });
    });
  }
}

function resultOf<Result extends ApplyResult>(
  propose: (callback: ProposalCallback, reject: (error: unknown) => void) => void,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    propose((error, result) => (error === undefined ? resolve(ownedPairs(result as Result)) : reject(error)), reject);
  });
}

/** The store's bytes are valid only in the current event loop iteration. The consumer of a transaction must release its pin. */
function ownedPairs<Result extends ApplyResult>(result: Result): Result {
  if (result.kind !== "txn") return result;
  result.pin?.retain();
  const responses = result.response.responses.map((op) =>
    op.kind === "range" ? { ...op, range: { ...op.range, kvs: op.range.kvs.map(copyBytes) } } : op,
  );
  return { ...result, response: { ...result.response, responses } };
}

/** The transactions of locks and elections read one pair per range. */
function* readDeferred(responses: readonly ResponseOp[]): Steps<ResponseOp[]> {
  const read: ResponseOp[] = [];
  for (const op of responses) {
    if (op.kind !== "range" || op.range.deferred === undefined) read.push(op);
    else read.push({ ...op, range: { ...op.range, kvs: yield* op.range.deferred.read(), deferred: undefined } });
  }
  return read;
}

export function rangeOf(key: Uint8Array, changes: Partial<RangeRequest> = {}): RangeRequest {
  return { ...wholeRange({ key, rangeEnd: emptyBytes }), ...changes };
}

export function get(range: RangeRequest): RequestOp {
  return { kind: "range", range };
}

export function put(key: Uint8Array, value: Uint8Array, lease: bigint): RequestOp {
  return { kind: "put", put: { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false } };
}

/** Pairs of a range response inside a transaction. */
export function pairsOf(op: ResponseOp | undefined): KeyValue[] {
  return op?.kind === "range" ? op.range.kvs.map(decodeKeyValue) : [];
}
