/**
 * One call on the server. The HTTP/2 stream, the gRPC state and the handler's API are a single object, so a request
 * costs one allocation. This class has what unary and streaming calls share; subclasses decide how to handle a message.
 */
import { copyBytes, partOf } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import type { Holder } from "../http2/client-budget.ts";
import { ErrorCode } from "../http2/error-code.ts";
import type { HeaderField } from "../http2/header-field.ts";
import { frameHeaderSize } from "../http2/frame.ts";
import { Http2Stream, type StreamEnd } from "../http2/stream.ts";
import type { Address } from "../platform/address.ts";
import { gunzip, gzip } from "../platform/gzip.ts";
import { slicerOf } from "../platform/slicer.ts";
import { Code, EtcdError } from "../wire/errors.ts";
import { normalizeRequest, widthOf } from "../wire/wide-request.ts";
import type { HandledCall, MethodStats } from "./calls.ts";
import type { Deadline } from "./deadline-queue.ts";
import { MessageReader, type MessageSink, prefixSize, writePrefix } from "./message-reader.ts";
import type { ServerConnection } from "./server-connection.ts";
import { encodeMessage, evictedMessage } from "./status.ts";

/** Space for a response's HEADERS frames in addition to its message, so that one reservation covers the whole response. */
const headerReserveBytes = 256;
/** Larger responses are sent uncompressed, because compressing them would block the event loop. */
const compressedBytesMax = 64 * 1024;
/** Work units for decoding and dispatching a message, and for setting up its decompression. */
const messageUnits = 2;
const gunzipUnits = 16;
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

export abstract class ServerCall extends Http2Stream implements Deadline, MessageSink, HandledCall {
  readonly connection: ServerConnection;
  readonly method: MethodStats;
  requestBytes = 0;
  responseBytes = 0;
  receivedMessages = 0;
  totalReceivedBytes = 0;
  totalSentBytes = 0;
  isSending = false;
  profile: unknown = undefined;
  request: unknown = undefined;
  response: unknown = undefined;
  /** When the request headers were read, on the monotonic clock. */
  readonly #startedMs: number;
  readonly #metadata: readonly HeaderField[];
  readonly #subtype: string;
  readonly #isGzip: boolean;
  /** Reassembles messages that do not exactly fill one DATA frame. Created on demand. */
  #reader: MessageReader | undefined = undefined;
  #partialBytes = 0;
  #headersSent = false;
  /** The call has succeeded, failed or been cancelled. */
  protected over = false;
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
    this.#isGzip = start.isGzip;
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

  get connectionNotes(): { client: unknown } {
    return this.connection.notes;
  }

  get deadline(): number | undefined {
    return this.deadlineMs === 0 ? undefined : this.deadlineMs;
  }

  metadata(name: string): string | undefined {
    for (const field of this.#metadata) if (field.name === name) return field.value;
    return undefined;
  }

  metadataBytes(name: string): Uint8Array | undefined {
    const text = this.metadata(name);
    return text === undefined ? undefined : new Uint8Array(Buffer.from(text, "base64"));
  }

  fail(code: number, message: string): void {
    if (this.over) return;
    this.#markSettled(code, message);
    this.#sendStatusWhenDrained(code, message);
  }

  // ---- Receiving -------------------------------------------------------------------------------------------------

  onData(bytes: Uint8Array, start: number, end: number, endStream: boolean): void {
    this.session.consumed(this, end - start);
    if (!this.over) {
      const length = end - start - prefixSize;
      // Fast path: the frame holds exactly one uncompressed message.
      if (this.#reader === undefined && length >= 0 && isWholeMessage(bytes, start, length)) {
        if (length > this.connection.maxReceiveBytes) this.messageTooLarge(length);
        else this.receiveMessage(partOf(bytes, start + prefixSize, length), 0);
      } else if (end > start) {
        this.#collect(bytes, start, end);
      }
    }
    if (endStream && !this.over) this.#halfClosed();
  }

  #collect(bytes: Uint8Array, start: number, end: number): void {
    this.#reader ??= new MessageReader(this.connection.maxReceiveBytes);
    const reader = this.#reader;
    const position = reader.push(bytes, start, end, this);
    // A frame may hold thousands of messages, so the remainder is deferred as a whole.
    if (position < end && !this.over)
      this.session.input.defer(this.#collectLater(reader, copyBytes(bytes.subarray(position, end))));
    this.#afterCollecting(reader);
  }

  *#collectLater(reader: MessageReader, bytes: Uint8Array): Steps<void> {
    let rest: Steps<void> | undefined;
    const oneAtATime: MessageSink = {
      receiveMessage: (message, flag) => {
        rest = this.#receive(message, flag);
        return false;
      },
      messageTooLarge: (length) => this.messageTooLarge(length),
    };
    for (let position = 0; position < bytes.length && !this.over; rest = undefined) {
      position = reader.push(bytes, position, bytes.length, oneAtATime);
      if (rest !== undefined) yield* rest;
      if (this.session.input.endsStep()) yield;
    }
    this.#afterCollecting(reader);
  }

  #afterCollecting(reader: MessageReader): void {
    this.#holdPartial(this.over ? 0 : reader.heldBytes);
  }

  /** Accounts for the memory of an incomplete message. */
  #holdPartial(size: number): void {
    const change = size - this.#partialBytes;
    this.#partialBytes = size;
    if (this.over) this.#reader = undefined;
    this.hold(change);
  }

  onHeaders(): void {
    // gRPC ignores request trailers; they only half-close the stream.
    if (!this.over) this.#halfClosed();
  }

  #halfClosed(): void {
    const { input } = this.session;
    if (input.hasDeferred) input.defer(this.#endLater());
    else this.#endOfRequests();
  }

  *#endLater(): Steps<void> {
    if (slicerOf(this.connection.clock).meter.spend()) yield;
    if (!this.over) this.#endOfRequests();
  }

  #endOfRequests(): void {
    if (this.#reader?.partial === true) this.endedInsideMessage();
    else this.endedByClient();
  }

  receiveMessage(message: Uint8Array, flag: number): boolean {
    if (this.over) return false;
    const { input } = this.session;
    if (input.mustWait) {
      input.defer(this.#receiveLater(copyBytes(message), flag));
    } else {
      const rest = this.#receive(message, flag);
      if (rest !== undefined) input.defer(rest);
    }
    return !this.over && !input.mustWait;
  }

  *#receiveLater(message: Uint8Array, flag: number): Steps<void> {
    const rest = this.over ? undefined : this.#receive(message, flag);
    if (rest !== undefined) yield* rest;
  }

  /** Passes a message to the handler. @returns the remaining work if the message is wide. */
  #receive(message: Uint8Array, flag: number): Steps<void> | undefined {
    const plain = flag === 0 ? message : this.#decompress(message, flag);
    if (plain === undefined) return undefined;
    this.requestBytes = plain.length;
    this.receivedMessages++;
    this.totalReceivedBytes += plain.length;
    this.connection.countReceived(plain.length);
    const { requestType } = this.method;
    const width = requestType === undefined ? 0 : widthOf(requestType, plain);
    if (requestType !== undefined && width === Infinity) {
      return this.#deliverNormalized(
        normalizeRequest(requestType, copyBytes(plain), slicerOf(this.connection.clock).meter),
      );
    }
    this.session.input.spend(messageUnits + (width >>> 3));
    this.takeMessage(plain);
    return undefined;
  }

  *#deliverNormalized(normalizing: Steps<Uint8Array>): Steps<void> {
    try {
      const message = yield* normalizing;
      if (!this.over) this.takeMessage(message);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.fail(error.code, error.message);
    }
  }

  /** Decompresses a message. On an error, fails the call and returns undefined. */
  #decompress(message: Uint8Array, flag: number): Uint8Array | undefined {
    if (flag !== 1) {
      this.fail(Code.Internal, `grpc: received unexpected payload format ${flag}`);
      return undefined;
    }
    if (!this.#isGzip) {
      this.fail(Code.Internal, "grpc: compressed flag set with identity or empty encoding");
      return undefined;
    }
    const limit = this.connection.maxReceiveBytes;
    const plain = gunzip(message, limit);
    this.session.input.spend(gunzipUnits + ((plain instanceof Uint8Array ? plain.length : limit) >>> 10));
    if (plain instanceof Uint8Array) return plain;
    if (plain.fault === "too-large") {
      this.fail(Code.ResourceExhausted, `grpc: received message after decompression larger than max ${limit}`);
    } else {
      const what = plain.fault === "head" ? "decompress the message" : "read decompressed data";
      this.fail(Code.Internal, `grpc: failed to ${what}: ${plain.reason}`);
    }
    return undefined;
  }

  messageTooLarge(length: number): void {
    const limit = this.connection.maxReceiveBytes;
    this.fail(Code.ResourceExhausted, `grpc: received message larger than max (${length} vs. ${limit})`);
  }

  protected abstract takeMessage(message: Uint8Array): void;
  /** The client half-closed the stream at a message boundary. */
  protected abstract endedByClient(): void;
  /** The client half-closed the stream inside a message. */
  protected abstract endedInsideMessage(): void;
  /** The call was cancelled before it settled: `cancelled` is set and nothing can be sent. */
  protected abstract cutOff(): void;
  /** Called last, however the call ended. */
  protected abstract ended(): void;

  // ---- Sending ---------------------------------------------------------------------------------------------------

  /** Sends the response headers unless they have been sent. */
  protected openResponse(): void {
    if (this.#headersSent) return;
    this.#headersSent = true;
    const { blocks } = this.connection;
    const isUsual = this.#subtype === "" && !this.#isGzip;
    const block = isUsual ? blocks.headers() : blocks.otherHeaders(this.#subtype, this.#isGzip);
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
    return this.#isGzip && size > 0 && size <= compressedBytesMax;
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
  protected refuseTooLarge(size: number): boolean {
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
    this.over = true;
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
    const wasInterrupted = !this.over;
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
    const wasInterrupted = !this.over;
    this.cancelled = true;
    if (wasInterrupted) this.#markSettled(Code.Unavailable, evictedMessage);
    this.session.scheduler.drop(this);
    // Not REFUSED_STREAM, after which clients would repeat a write that has been applied.
    this.#sendStatus(Code.Unavailable, evictedMessage, wasInterrupted);
  }

  onAborted(_end: StreamEnd, _code: ErrorCode): void {
    const wasInterrupted = !this.over;
    this.cancelled = true;
    if (wasInterrupted) this.#markSettled(Code.Canceled, "context canceled");
    this.#release(Code.Canceled, wasInterrupted);
  }

  /**
   * Releases the call's resources. Idempotent, because writing the last frame may close the connection and abort the
   * call.
   */
  #release(code: number, wasInterrupted: boolean): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.connection.deadlines.remove(this);
    this.#reader = undefined;
    this.method.handled[code] = (this.method.handled[code] ?? 0) + 1;
    if (this.isSending) this.connection.onSent?.(this, this.connection.clock.monotonic() - this.#startedMs);
    if (wasInterrupted) this.cutOff();
    this.ended();
  }
}

function isWholeMessage(bytes: Uint8Array, start: number, length: number): boolean {
  return (
    bytes[start] === 0 &&
    ((bytes[start + 1] << 24) | (bytes[start + 2] << 16) | (bytes[start + 3] << 8) | bytes[start + 4]) === length
  );
}
