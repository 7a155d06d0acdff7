/**
 * One call on the server. The HTTP/2 stream, the gRPC state and the handler's API are a single object, so a request
 * costs one allocation. This class sends the response and ends the call. `request-messages.ts` decodes the request, and
 * the unary and streaming subclasses decide how to handle each message.
 */
import type { Holder } from "../client-budget/holder.ts";
import { ErrorCode } from "../http2/error-code.ts";
import type { HeaderField } from "../http2/header-field.ts";
import { frameHeaderSize } from "../http2/frame.ts";
import { Http2Stream, type StreamEnd } from "../http2/stream.ts";
import type { Address } from "../platform/address.ts";
import { gzip } from "../platform/gzip.ts";
import { Code } from "../wire/errors.ts";
import type { CallObserver, HandledCall, MethodStats } from "./calls.ts";
import type { Deadline } from "./deadline-queue.ts";
import { MemoryWait } from "./memory-wait.ts";
import { type MessageReader, prefixSize, writePrefix } from "./message-reader.ts";
import { type ReceivingCall, receiveData, receiveHalfClose, receiveMessage } from "./request-messages.ts";
import type { ServerConnection } from "./server-connection.ts";
import { encodeMessage, evictedMessage } from "./status.ts";

/** Space for a response's HEADERS frames in addition to its message, so that one reservation covers the whole response. */
const headerReserveBytes = 256;
/** Larger responses are sent uncompressed, because compressing them would block the event loop. */
const compressedBytesMax = 64 * 1024;
const deadlineMessage = "context deadline exceeded";

/** The call's parameters, from the request headers. */
export interface CallStart {
  readonly connection: ServerConnection;
  readonly id: number;
  readonly receivedEnd: boolean;
  readonly method: MethodStats;
  readonly metadata: readonly HeaderField[];
  readonly subtype: string;
  /** The request uses gzip, so the response does too. */
  readonly isGzip: boolean;
  /** Monotonic milliseconds; 0 = none. */
  readonly deadlineMs: number;
}

export abstract class ServerCall extends Http2Stream implements Deadline, ReceivingCall, HandledCall {
  readonly connection: ServerConnection;
  readonly method: MethodStats;
  requestBytes = 0;
  responseBytes = 0;
  receivedMessages = 0;
  totalReceivedBytes = 0;
  totalSentBytes = 0;
  isSending = false;
  memoryWait: MemoryWait | undefined = undefined;
  profile: unknown = undefined;
  request: unknown = undefined;
  response: unknown = undefined;
  revision = 0;
  wasProposed = false;
  identity: unknown = undefined;
  observer: CallObserver | undefined = undefined;
  /** When the request headers were read, on the monotonic clock. */
  readonly #startedMs: number;
  readonly #metadata: readonly HeaderField[];
  readonly #subtype: string;
  readonly isGzip: boolean;
  reader: MessageReader | undefined = undefined;
  partialBytes = 0;
  #headersSent = false;
  /** The call has succeeded, failed or been cancelled. */
  isSettled = false;
  /** Bytes of an announced message that the handler has not produced yet. */
  protected missingBytes = 0;
  #isReleased = false;
  cancelled = false;
  /** The status to send once the queue is empty; -1 = none. */
  #pendingCode = -1;
  #pendingMessage = "";

  readonly deadlineMs: number;
  deadlineNext: Deadline | undefined = undefined;
  deadlinePrevious: Deadline | undefined = undefined;
  deadlineSlot = -1;

  constructor(start: CallStart) {
    super(start.connection.session, start.id, start.receivedEnd);
    this.connection = start.connection;
    this.method = start.method;
    this.#startedMs = start.connection.session.now;
    this.#metadata = start.metadata;
    this.#subtype = start.subtype;
    this.isGzip = start.isGzip;
    this.deadlineMs = start.deadlineMs;
  }

  // ---- Handler API -----------------------------------------------------------------------------------------------

  override get path(): string {
    return this.method.path;
  }

  get local(): Address {
    return this.session.connection.local;
  }

  get holder(): Holder {
    return this;
  }

  hold(change: number): void {
    this.session.hold(this, change);
  }

  reserve(bytes: number, onGranted: () => void): boolean {
    return MemoryWait.note(this, this.session.reserve(this, "response", bytes, onGranted), this.connection.clock);
  }

  unreserve(): void {
    this.session.unreserve(this);
  }

  get deadline(): number | undefined {
    return this.deadlineMs === 0 ? undefined : this.deadlineMs;
  }

  metadata(name: string): string | undefined {
    for (const field of this.#metadata) if (field.name === name) return field.value;
    return undefined;
  }

  fail(code: number, message: string): void {
    if (this.isSettled) return;
    this.#markSettled(code, message);
    this.#sendStatusWhenDrained(code, message);
  }

  // ---- Receiving -------------------------------------------------------------------------------------------------

  onData(bytes: Uint8Array, start: number, end: number, endStream: boolean): void {
    receiveData(this, bytes, start, end, endStream);
  }

  onHeaders(): void {
    // gRPC ignores request trailers; they only half-close the stream.
    if (!this.isSettled) receiveHalfClose(this);
  }

  receiveMessage(message: Uint8Array, flag: number): boolean {
    return receiveMessage(this, message, flag);
  }

  messageTooLarge(length: number): void {
    const limit = this.connection.maxReceiveBytes;
    this.fail(Code.ResourceExhausted, `grpc: received message larger than max (${length} vs. ${limit})`);
  }

  abstract handleMessage(message: Uint8Array): void;
  abstract handleHalfClose(): void;
  abstract handleTruncatedMessage(): void;

  /** The call was cancelled before it settled: `cancelled` is set and nothing can be sent. */
  protected abstract onInterrupted(): void;
  /** Called last, however the call ended. */
  protected abstract onEnded(): void;

  // ---- Sending ---------------------------------------------------------------------------------------------------

  /** Sends the response headers unless they have been sent. */
  protected openResponse(): void {
    if (this.#headersSent) return;
    this.#headersSent = true;
    const { blocks } = this.connection;
    const isUsual = this.#subtype === "" && !this.isGzip;
    const block = isUsual ? blocks.headers() : blocks.otherHeaders(this.#subtype, this.isGzip);
    this.session.sendHeaders(this.id, block, 0, block.length, false);
  }

  /**
   * Starts a message that can be sent immediately; the caller writes its `size` bytes to the output. Returns false if
   * the message must be queued.
   */
  protected beginMessage(size: number): boolean {
    const { session } = this;
    const whole = prefixSize + size;
    if (!session.canSendNow(this, whole)) return false;
    const { output } = session;
    output.reserve(frameHeaderSize + whole + headerReserveBytes);
    this.openResponse();
    session.beginData(this, whole, false);
    output.position = writePrefix(output.bytes, output.position, size);
    return true;
  }

  /** Queues the prefix of a message of `size` bytes. The caller then queues the message with `session.enqueue`. */
  protected queuePrefix(size: number): void {
    this.openResponse();
    const prefix = new Uint8Array(prefixSize);
    writePrefix(prefix, 0, size);
    this.session.enqueue(this, prefix);
  }

  /** Whether a message of this size should be sent with {@link queueCompressed}. */
  protected compresses(size: number): boolean {
    return this.isGzip && size > 0 && size <= compressedBytesMax;
  }

  /** Compresses and queues a message, which is borrowed. */
  protected queueCompressed(message: Uint8Array): void {
    const compressed = gzip(message);
    const whole = new Uint8Array(prefixSize + compressed.length);
    whole.set(compressed, writePrefix(whole, 0, compressed.length, 1));
    this.openResponse();
    this.session.enqueue(this, whole);
  }

  protected countSent(size: number): void {
    this.responseBytes = size;
    this.totalSentBytes += size;
    this.method.messagesSent++;
    this.connection.countSent(size);
  }

  /** Fails the call and returns true if the message exceeds the send limit. */
  protected rejectTooLarge(size: number): boolean {
    const limit = this.connection.maxSendBytes;
    if (size <= limit) return false;
    this.fail(Code.ResourceExhausted, `grpc: trying to send message larger than max (${size} vs. ${limit})`);
    return true;
  }

  /** Ends with status OK as soon as the send queue is empty. */
  protected settleOk(): void {
    this.#markSettled(Code.OK, "");
    this.#sendStatusWhenDrained(Code.OK, "");
  }

  #markSettled(code: number, message: string): void {
    this.isSettled = true;
    const { onHandled, clock } = this.connection;
    const { handlingSeconds } = this.method;
    if (onHandled === undefined && handlingSeconds === undefined) return;
    const tookMs = clock.monotonic() - this.#startedMs;
    handlingSeconds?.observe(tookMs / 1000);
    this.isSending = this.queuedBytes > 0;
    onHandled?.(this, code, tookMs, message);
  }

  #sendStatusWhenDrained(code: number, message: string): void {
    if (this.missingBytes > 0) {
      // No status can follow an incomplete message. Clients retry after this error code.
      this.session.resetStream(this, ErrorCode.internalError);
      this.#release(code, false);
    } else if (this.queuedBytes > 0) {
      this.#pendingCode = code;
      this.#pendingMessage = message;
    } else {
      this.#sendStatus(code, message);
    }
  }

  /** Sends the status that was waiting for the send queue to empty. Returns false if there is none. */
  protected finishPending(): boolean {
    if (this.#pendingCode < 0) return false;
    const code = this.#pendingCode;
    this.#pendingCode = -1;
    this.#sendStatus(code, this.#pendingMessage);
    return true;
  }

  #sendStatus(code: number, message: string, wasInterrupted = false): void {
    const { blocks } = this.connection;
    let block: Uint8Array;
    if (code === Code.OK && this.#headersSent) {
      block = blocks.okTrailers();
    } else if (this.#headersSent) {
      block = blocks.errorTrailers(code, encodeMessage(message));
    } else {
      block = blocks.trailersOnly(200, this.#subtype, code, encodeMessage(message));
    }
    this.session.sendHeaders(this.id, block, 0, block.length, true);
    this.#release(code, wasInterrupted);
    this.session.finished(this);
  }

  // ---- Termination -----------------------------------------------------------------------------------------------

  /** The deadline passed. */
  expire(): void {
    const wasInterrupted = !this.isSettled;
    this.cancelled = true;
    if (wasInterrupted) this.#markSettled(Code.DeadlineExceeded, deadlineMessage);
    if (this.queuedBytes > 0 || this.missingBytes > 0) {
      // No status can follow a partially sent message.
      this.session.resetStream(this, ErrorCode.cancel);
      this.#release(Code.DeadlineExceeded, wasInterrupted);
    } else {
      this.#sendStatus(Code.DeadlineExceeded, deadlineMessage, wasInterrupted);
    }
  }

  /** Trailers need no window, so they can follow an incomplete message. grpc-go then reports `Internal`. */
  override terminate(): void {
    if (this.#isReleased) return;
    const wasInterrupted = !this.isSettled;
    this.cancelled = true;
    if (wasInterrupted) this.#markSettled(Code.Unavailable, evictedMessage);
    this.session.scheduler.drop(this);
    // Not REFUSED_STREAM, after which clients would repeat a write that has been applied.
    this.#sendStatus(Code.Unavailable, evictedMessage, wasInterrupted);
  }

  onAborted(end: StreamEnd, errorCode: ErrorCode): void {
    const wasInterrupted = !this.isSettled;
    const isRefused = end === "aborted" && errorCode === ErrorCode.refusedStream;
    const code = isRefused ? Code.Unavailable : Code.Canceled;
    this.cancelled = true;
    if (wasInterrupted) this.#markSettled(code, isRefused ? evictedMessage : "context canceled");
    this.#release(code, wasInterrupted);
  }

  /**
   * Releases the call's resources. Idempotent, because writing the last frame may close the connection and abort the
   * call.
   */
  #release(code: number, wasInterrupted: boolean): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.connection.deadlines.remove(this);
    this.reader = undefined;
    this.method.handled[code] = (this.method.handled[code] ?? 0) + 1;
    if (this.isSending) this.connection.onSent?.(this, code, this.connection.clock.monotonic() - this.#startedMs);
    if (wasInterrupted) this.onInterrupted();
    this.onEnded();
  }
}
