/**
 * `KV.RangeStream`: the response of `Range` in messages that are produced as the client reads them.
 *
 *     pairs | pairs | ... | pairs, header, more, count
 *
 * The first messages are small, so that the client can start early. Later messages are limited by size.
 * Source: etcd server/etcdserver/v3_server.go, release 3.7. There each chunk is a separate range, and a compaction
 * between two chunks fails the stream. Here the whole stream reads one state of the store.
 */
import { hasFilter } from "../../mvcc/range.ts";
import type { Steps } from "../../base/steps.ts";
import type { Waits } from "../../base/waits.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { Caller } from "../../auth/caller.ts";
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { StreamedRange } from "../../mvcc/streamed-range.ts";
import { EtcdError } from "../../wire/errors.ts";
import { decodeRangeRequest } from "../../wire/hot/kv-requests.ts";
import { SortOrder, SortTarget, type RangeRequest } from "../../wire/hot/types.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import { RangeMessage } from "./range-message.ts";
import type { ServiceContext } from "./service-context.ts";
import { checkRange } from "./txn-check.ts";

/** The pair limit of the first message. It doubles with each message. */
const firstPairs = 10;
/** A message is complete once it reaches this size. */
const messageBytes = 64 * 1024;
/** Reserved for the first message, because the sizes of the pairs are not known. */
const assumedBytes = 512 * 1024;

/** @throws {EtcdError} */
export function streamRange(context: ServiceContext, call: StreamCall, bytes: Uint8Array): void {
  const request = decodeRequest(decodeRangeRequest, copyBytes(bytes));
  checkRangeStream(request);
  call.request = request;
  context.statistics.requests.noteRange(call, request);
  const serve = (): void => {
    if (call.cancelled || !(request.countOnly || call.reserve(assumedBytes, serve))) return;
    context.attemptInSlices(call, "range", begin(context, call, request), call.holder.share);
  };
  if (request.serializable) return serve();
  context.member.readIndex((error) => {
    if (error !== undefined) return context.fail(call, error);
    context.statistics.requests.noteReadIndex(call);
    serve();
  }, call);
}

/** @throws {EtcdError} */
export function checkRangeStream(request: RangeRequest): void {
  checkRange(request);
  const { sortOrder, sortTarget } = request;
  const isInOrder = sortOrder === SortOrder.None || (sortOrder === SortOrder.Ascend && sortTarget === SortTarget.Key);
  if (!isInOrder) throw new EtcdError("rangeStreamSortOrder");
  if (hasFilter(request)) throw new EtcdError("rangeStreamRevisionFilter");
}

function* begin(context: ServiceContext, call: StreamCall, request: RangeRequest): Steps<void> {
  const { store } = context.member;
  const caller = context.callers.of(call);
  yield* context.requireRange(caller, request);
  if (!request.countOnly) return new Sender(context, call, caller, yield* store.streamRange(request)).send();
  const { response, revision } = yield* store.rangeInSteps(request);
  call.revision = revision;
  call.send(new RangeMessage().finish(context.header(revision), false, response.count));
  call.end();
}

class Sender {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  readonly #caller: Caller;
  readonly #range: StreamedRange;
  #message = new RangeMessage();
  readonly #add = (pair: Uint8Array): void => this.#message.add(pair);
  #pairsMax = firstPairs;
  /** Shrinks to the size of the last message. A larger pair waits for a new reservation. */
  #reservedBytes = assumedBytes;
  #isComplete = false;
  /** The message that is waiting for rows. */
  #reading: Waits<Uint8Array | undefined> | undefined;

  constructor(context: ServiceContext, call: StreamCall, caller: Caller, range: StreamedRange) {
    this.#context = context;
    this.#call = call;
    this.#caller = caller;
    this.#range = range;
    call.revision = range.revision;
    call.onClose(context.pinnedViews.add(call, range));
    call.onClose(() => {
      this.#reading?.return(undefined);
      this.#range.close();
    });
  }

  send(): void {
    this.#call.sendEach(() => this.#next());
  }

  #next(): Uint8Array | undefined {
    let message: Uint8Array | undefined;
    this.#context.attempt(this.#call, () => {
      if (this.#isComplete) this.#end();
      else message = this.#continueReading();
    });
    if (message !== undefined) this.#reserve(Math.min(Math.max(message.length, messageBytes), this.#reservedBytes));
    return message;
  }

  #reserve(bytes: number): boolean {
    if (bytes > this.#reservedBytes) this.#call.unreserve();
    this.#reservedBytes = bytes;
    return this.#call.reserve(bytes, () => this.send());
  }

  #continueReading(): Uint8Array | undefined {
    const reading = this.#reading ?? this.#read();
    this.#reading = undefined;
    const step = reading.next();
    if (step.done === true) return step.value;
    this.#reading = reading;
    slicerOf(this.#context.member.platform.clock).after(
      "response sending",
      step.value,
      () => this.send(),
      this.#call.holder.share,
    );
    return undefined;
  }

  *#read(): Waits<Uint8Array | undefined> {
    const range = this.#range;
    const { remaining } = range;
    const { hasDeferred } = this.#message;
    if (!hasDeferred && range.oversizedBytes > this.#reservedBytes) {
      // The buffer is not charged during the wait.
      this.#message = new RangeMessage();
      if (!this.#reserve(Math.max(range.oversizedBytes, assumedBytes))) return undefined;
    }
    this.#message.begin();
    if (!hasDeferred) yield* range.next(this.#pairsMax, messageBytes, this.#add, this.#reservedBytes);
    if (!hasDeferred && range.remaining === remaining && remaining > 0) {
      this.#context.member.platform.clock.nextIteration(() => this.send());
      return undefined;
    }
    this.#pairsMax *= 2;
    if (range.remaining > 0 || this.#message.hasDeferred) return this.#message.finish(emptyBytes, false, 0);
    this.#isComplete = true;
    return this.#message.finish(this.#context.header(range.revision), range.isTruncated, range.count);
  }

  /** Fails the stream if the auth revision has changed since the permission check. */
  #end(): void {
    this.#context.requireCurrent(this.#caller);
    this.#call.end();
  }
}
