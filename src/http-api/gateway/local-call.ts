/**
 * In-process calls of gRPC handlers, for requests that arrived over HTTP. Like a call on a gRPC connection, each
 * settles exactly once and is counted in the same metrics.
 */
import { assert } from "../../base/assert.ts";
import { joinBytes } from "../../base/bytes.ts";
import type {
  CallObserver,
  CallOrigin,
  ChunkReader,
  HandledCall,
  MethodStats,
  SentListener,
  StreamCall,
  UnaryCall,
} from "../../grpc/calls.ts";
import { MemoryWait } from "../../grpc/memory-wait.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { SharedMessage } from "../../grpc/shared-message.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Address } from "../../platform/address.ts";
import { Code } from "../../wire/errors.ts";
import type { ExchangeHolder } from "./exchange-holder.ts";
import type { Metadata } from "./metadata.ts";
import { jsonSliceBytes } from "./response-writer.ts";
import type { Status } from "./status.ts";

const deadlineExceeded: Status = { code: Code.DeadlineExceeded, message: "context deadline exceeded" };
export const cancelled: Status = { code: Code.Canceled, message: "context canceled" };

export interface LocalCallContext {
  readonly server: GrpcServer;
  readonly onSent: SentListener | undefined;
  readonly clock: Clock;
  readonly stats: MethodStats;
  readonly metadata: Metadata;
  readonly remote: Address;
  readonly origin: CallOrigin;
  readonly holder: ExchangeHolder;
  /** 0 = no deadline. */
  readonly timeoutMs: number;
  /** When the request headers arrived, if the body then had to wait for memory. */
  arrivedMs: number | undefined;
}

abstract class LocalCall implements HandledCall {
  readonly path: string;
  readonly remote: Address;
  readonly local = undefined;
  readonly tls = undefined;
  readonly deadline: number | undefined;
  readonly method: MethodStats;
  requestBytes = 0;
  responseBytes = 0;
  receivedMessages = 0;
  totalReceivedBytes = 0;
  totalSentBytes = 0;
  isSending = false;
  memoryWait: MemoryWait | undefined = undefined;
  readonly connection = undefined;
  profile: unknown = undefined;
  request: unknown = undefined;
  response: unknown = undefined;
  revision = 0;
  wasProposed = false;
  identity: unknown = undefined;
  observer: CallObserver | undefined = undefined;
  cancelled = false;
  protected readonly context: LocalCallContext;
  /** The call has completed, failed or been cancelled. */
  protected isSettled = false;
  readonly #startedMs: number;
  #timer: Timer | undefined;

  constructor(context: LocalCallContext) {
    const { clock, timeoutMs, stats } = context;
    this.context = context;
    this.method = stats;
    this.path = stats.path;
    this.remote = context.remote;
    const nowMs = clock.monotonic();
    this.#startedMs = context.arrivedMs ?? nowMs;
    this.deadline = timeoutMs === 0 ? undefined : nowMs + timeoutMs;
    if (timeoutMs > 0) this.#timer = clock.setTimer(() => this.cancel(deadlineExceeded), timeoutMs);
    stats.started++;
  }

  get origin(): CallOrigin {
    return this.context.origin;
  }

  get holder(): ExchangeHolder {
    return this.context.holder;
  }

  hold(change: number): void {
    this.holder.hold(change);
  }

  reserve(bytes: number, onGranted: () => void): boolean {
    return (
      !this.isSettled && MemoryWait.note(this, this.holder.reserve("response", bytes, onGranted), this.context.clock)
    );
  }

  unreserve(): void {
    this.holder.unreserve();
  }

  metadata(name: string): string | undefined {
    return this.context.metadata.get(name);
  }

  fail(code: number, message: string): void {
    this.settle({ code, message });
  }

  /** Ends the call before its handler does. */
  cancel(status: Status): void {
    if (this.isSettled) return;
    this.cancelled = true;
    this.settle(status);
  }

  /** The response has been sent or dropped. @param code - the final status of a call that had succeeded. */
  finishSending(code: number): void {
    if (!this.isSending) return;
    this.isSending = false;
    this.method.handled[code]++;
    this.context.onSent?.(this, code, this.context.clock.monotonic() - this.#startedMs);
  }

  protected settle(status: Status): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.#timer?.cancel();
    if (status.code !== Code.OK) this.unreserve();
    const { handled, handlingSeconds } = this.method;
    this.isSending = status.code === Code.OK && this.totalSentBytes > jsonSliceBytes;
    if (!this.isSending) handled[status.code] = (handled[status.code] ?? 0) + 1;
    const tookMs = this.context.clock.monotonic() - this.#startedMs;
    handlingSeconds?.observe(tookMs / 1000);
    this.context.server.onHandled?.(this, status.code, tookMs, status.message);
    this.settled(status);
  }

  protected countReceived(size: number): void {
    this.method.messagesReceived++;
    this.requestBytes = size;
    this.receivedMessages++;
    this.totalReceivedBytes += size;
    this.context.server.countLocal(size, 0);
  }

  protected countSent(size: number): void {
    this.method.messagesSent++;
    this.responseBytes = size;
    this.totalSentBytes += size;
    this.context.server.countLocal(0, size);
  }

  /** Called once, when the call ends. The response of a successful unary call is delivered separately. */
  protected abstract settled(status: Status): void;
}

/** Receives the result of a unary call. Exactly one callback is called, once. */
export interface UnaryOutcome {
  /** @param message - owned by the receiver. */
  responded(message: Uint8Array): void;
  readonly chunkPasses: number;
  /** A large response: see `UnaryCall.respondChunked`. */
  chunked: UnaryCall["respondChunked"];
  /** Also called on cancellation and at the deadline. */
  failed(status: Status): void;
}

export class LocalUnaryCall extends LocalCall implements UnaryCall {
  readonly #outcome: UnaryOutcome | undefined;
  readonly #onCancel: (() => void)[] = [];

  /** @param outcome - absent for a call that is cancelled without being started. */
  constructor(context: LocalCallContext, outcome?: UnaryOutcome) {
    super(context);
    this.#outcome = outcome;
  }

  /** @param request - borrowed by the handler until it returns. */
  start(handler: (call: UnaryCall, request: Uint8Array) => void, request: Uint8Array): void {
    this.countReceived(request.length);
    handler(this, request);
  }

  onCancel(callback: () => void): void {
    if (this.cancelled) callback();
    else this.#onCancel.push(callback);
  }

  respond(message: Uint8Array): void {
    if (this.isSettled) return;
    this.countSent(message.length);
    this.observer?.onResponse(message);
    this.settle({ code: Code.OK, message: "" });
    this.#outcome?.responded(message);
  }

  respondWith(size: number, write: (target: Uint8Array, offset: number) => number): void {
    if (this.isSettled) return;
    const message = new Uint8Array(size);
    assert(write(message, 0) === size, "a response has the declared size");
    this.respond(message);
  }

  get chunkPasses(): number {
    return this.#outcome?.chunkPasses ?? 1;
  }

  respondChunked(size: number, next: ChunkReader, done: () => void): void {
    if (this.isSettled) return done();
    this.countSent(size);
    this.settle({ code: Code.OK, message: "" });
    this.#outcome?.chunked(size, next, done);
  }

  protected settled(status: Status): void {
    if (this.cancelled) for (const callback of this.#onCancel.splice(0)) callback();
    if (status.code !== Code.OK) this.#outcome?.failed(status);
  }
}

/** Receives the messages of a streaming call. */
export interface StreamOutput {
  /** A message that takes several writes must be measured first. */
  readonly needsLength: boolean;
  /** Starts a message of `size` bytes. @param isMeasuring - the same message follows again. */
  begin(size: number, isMeasuring: boolean): void;
  /** @param chunk - owned by the output until written. @returns false if the producer must wait for `drained`. */
  writeChunk(chunk: Uint8Array): boolean;
  /** Called after the last message, on cancellation, or at the deadline. */
  ended(status: Status): void;
  /** Bytes buffered for the client. */
  readonly bufferedBytes: number;
}

export class LocalStreamCall extends LocalCall implements StreamCall {
  readonly #output: StreamOutput;
  #onMessage: ((message: Uint8Array) => void) | undefined;
  #onHalfClose: (() => void) | undefined;
  readonly #onClose: (() => void)[] = [];
  #onDrain: (() => void) | undefined;
  #isHalfClosed = false;
  #isMeasuring = false;

  constructor(context: LocalCallContext, output: StreamOutput) {
    super(context);
    this.#output = output;
  }

  // ---- From the client -------------------------------------------------------------------------------------------

  /** Delivers a request message to the handler. */
  receive(message: Uint8Array): void {
    if (this.isSettled) return;
    this.countReceived(message.length);
    this.#onMessage?.(message);
  }

  /** The client has finished sending. */
  halfClose(): void {
    if (this.isSettled || this.#isHalfClosed) return;
    this.#isHalfClosed = true;
    this.#onHalfClose?.();
  }

  /** The output has drained, after `writeChunk` returned false. */
  drained(): void {
    if (!this.isSettled) this.#onDrain?.();
  }

  // ---- Called by the handler -------------------------------------------------------------------------------------

  /** A gateway stream does not share its connection with other streams. */
  readonly isBacklogged = false;

  get bufferedBytes(): number {
    return this.#output.bufferedBytes;
  }

  onMessage(callback: (message: Uint8Array) => void): void {
    this.#onMessage = callback;
  }

  onHalfClose(callback: () => void): void {
    this.#onHalfClose = callback;
    if (this.#isHalfClosed) callback();
  }

  onClose(callback: () => void): void {
    if (this.isSettled) callback();
    else this.#onClose.push(callback);
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback;
  }

  send(message: Uint8Array): boolean {
    if (this.#output.needsLength && message.length > jsonSliceBytes) {
      this.#begin(message.length, true);
      this.sendChunk(message);
    }
    this.#begin(message.length, false);
    return this.sendChunk(message);
  }

  get chunkPasses(): number {
    return this.#output.needsLength ? 2 : 1;
  }

  beginChunks(size: number): void {
    this.#begin(size, this.#output.needsLength && !this.#isMeasuring);
  }

  #begin(size: number, isMeasuring: boolean): void {
    if (this.isSettled) return;
    this.#isMeasuring = isMeasuring;
    if (!isMeasuring) this.countSent(size);
    this.#output.begin(size, isMeasuring);
  }

  sendChunk(chunk: Uint8Array): boolean {
    return this.isSettled || this.#output.writeChunk(chunk);
  }

  sendParts(parts: readonly Uint8Array[], size: number): boolean {
    return this.send(joinBytes(parts, size));
  }

  sendShared(message: SharedMessage): boolean {
    return this.send(message.message);
  }

  sendEach(next: () => Uint8Array | undefined): void {
    this.#onDrain = () => this.sendEach(next);
    while (!this.isSettled) {
      const message = next();
      if (message === undefined) break;
      if (!this.send(message)) return;
    }
    this.#onDrain = undefined;
  }

  end(): void {
    this.settle({ code: Code.OK, message: "" });
  }

  protected settled(status: Status): void {
    this.#output.ended(status);
    for (const callback of this.#onClose.splice(0)) callback();
  }
}
