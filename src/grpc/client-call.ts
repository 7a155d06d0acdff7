/** One call of the gRPC client: decodes the response frames into messages and a final status. */
import { ErrorCode } from "../http2/error-code.ts";
import { FieldKind } from "../http2/header-field.ts";
import type { HeaderList } from "../http2/hpack-decoder.ts";
import type { Http2Session } from "../http2/session.ts";
import { Http2Stream, type StreamEnd } from "../http2/stream.ts";
import { copyBytes } from "../base/bytes.ts";
import { Code } from "../wire/errors.ts";
import { MessageReader, type MessageSink, prefixSize, writePrefix } from "./message-reader.ts";
import { GrpcError, codeOfHttpStatus, decodeMessage } from "./status.ts";

/** The error code names of RFC 9113 section 7, as grpc-go prints them. */
const http2ErrorNames: Readonly<Record<number, string>> = {
  0: "NO_ERROR",
  1: "PROTOCOL_ERROR",
  2: "INTERNAL_ERROR",
  3: "FLOW_CONTROL_ERROR",
  4: "SETTINGS_TIMEOUT",
  5: "STREAM_CLOSED",
  6: "FRAME_SIZE_ERROR",
  7: "REFUSED_STREAM",
  8: "CANCEL",
  9: "COMPRESSION_ERROR",
  10: "CONNECT_ERROR",
  11: "ENHANCE_YOUR_CALM",
  12: "INADEQUATE_SECURITY",
  13: "HTTP_1_1_REQUIRED",
};

export interface ClientCallEvents {
  /** One message, owned. */
  message(message: Uint8Array): void;
  /** Called exactly once, as the last event. `error` is undefined for status OK. */
  ended(error: GrpcError | undefined): void;
  /** The send queue is empty. */
  drained(): void;
}

export class ClientCall extends Http2Stream implements MessageSink {
  /** The peer has reset the stream with REFUSED_STREAM. */
  isRefused = false;
  readonly trustsLength = true;
  readonly #events: ClientCallEvents;
  readonly #reader: MessageReader;
  readonly #maxReceiveBytes: number;
  #headersSeen = false;
  #httpError: GrpcError | undefined = undefined;
  #ended = false;
  #halfClosing = false;
  /** Flow-control credit is returned when the consumer reads a message ({@link release}) instead of on arrival. */
  readonly #holdWindow: boolean;
  /** The consumer is waiting for a message. */
  #isConsumerWaiting = false;
  /**
   * Credit returned before the consumer read the message: for the incomplete message, and for the oldest buffered
   * message.
   */
  #returnedBytes = 0;
  #firstReturnedBytes = 0;

  constructor(
    session: Http2Session,
    options: { maxReceiveBytes: number; holdWindow: boolean; events: ClientCallEvents },
  ) {
    super(session, session.nextStreamId(), false);
    this.#events = options.events;
    this.#maxReceiveBytes = options.maxReceiveBytes;
    this.#holdWindow = options.holdWindow;
    this.#reader = new MessageReader(options.maxReceiveBytes);
  }

  /** A message has arrived in part. */
  get isReceiving(): boolean {
    return this.#reader.partialBytes > 0;
  }

  /** Sends one message; the call owns the bytes until they are sent. `last` also half-closes the stream. */
  send(message: Uint8Array, last: boolean): void {
    if (this.#ended || this.closed) return;
    const { session } = this;
    const whole = prefixSize + message.length;
    if (session.canSendNow(this, whole)) {
      session.beginData(this, whole, last);
      const { output } = session;
      const offset = writePrefix(output.bytes, output.position, message.length);
      output.bytes.set(message, offset);
      output.position = offset + message.length;
      return;
    }
    const prefix = new Uint8Array(prefixSize);
    writePrefix(prefix, 0, message.length);
    session.enqueue(this, prefix);
    session.enqueue(this, message);
    this.#halfClosing = this.#halfClosing || last;
    session.pumpStream(this);
  }

  /** Half-closes the stream after all queued messages. */
  halfClose(): void {
    if (this.queuedBytes > 0) this.#halfClosing = true;
    else this.session.endStream(this);
  }

  /** Cancels the call: sends RST_STREAM to the server and reports `error` to the caller. */
  abort(error: GrpcError): void {
    if (this.#ended) return;
    this.session.resetStream(this, ErrorCode.cancel);
    this.#end(error);
  }

  /** Returns the flow-control credit for a message that the consumer has read. */
  release(size: number): void {
    this.session.consumed(this, prefixSize + size - this.#firstReturnedBytes);
    this.#firstReturnedBytes = 0;
  }

  /** Signals that the consumer has read all buffered messages and is waiting for the next. */
  awaitMessage(): void {
    this.#isConsumerWaiting = true;
    this.#returnPartial();
  }

  /** Returns credit for an incomplete message that the consumer is waiting for, because it may be larger than the window. */
  #returnPartial(): void {
    if (!this.#isConsumerWaiting) return;
    const { partialBytes } = this.#reader;
    this.session.consumed(this, partialBytes - this.#returnedBytes);
    this.#returnedBytes = partialBytes;
  }

  onQueueEmpty(): void {
    if (this.#halfClosing) {
      this.#halfClosing = false;
      this.session.endStream(this);
    }
    this.#events.drained();
  }

  onHeaders(list: HeaderList, end: boolean): void {
    if (!this.#headersSeen) {
      this.#headersSeen = true;
      if (informational(list) && !end) {
        this.#headersSeen = false;
        return;
      }
      this.#httpError = httpError(list);
      if (this.#httpError !== undefined && !end && grpcStatus(list) === undefined) {
        this.abort(this.#httpError);
        return;
      }
    }
    if (!end) return;
    const status = grpcStatus(list);
    if (status === undefined) {
      this.#finish(
        this.#httpError ?? new GrpcError(Code.Internal, "server closed the stream without sending trailers"),
      );
    } else {
      this.#finish(status.code === Code.OK ? undefined : new GrpcError(status.code, status.message));
    }
  }

  onData(bytes: Uint8Array, start: number, end: number, endStream: boolean): void {
    if (!this.#holdWindow) this.session.consumed(this, end - start);
    this.#reader.push(bytes, start, end, this);
    this.#returnPartial();
    if (endStream) {
      this.#finish(new GrpcError(Code.Internal, "server closed the stream without sending trailers"));
    }
  }

  receiveMessage(message: Uint8Array, flag: number, isOwned = false): boolean {
    if (flag !== 0) {
      this.abort(new GrpcError(Code.Internal, "grpc: compressed flag set with identity or empty encoding"));
      return false;
    }
    this.#isConsumerWaiting = false;
    // Credit was returned early only if the consumer was waiting, so this message is the next to be read.
    this.#firstReturnedBytes = Math.max(this.#firstReturnedBytes, this.#returnedBytes);
    this.#returnedBytes = 0;
    this.#events.message(isOwned ? message : copyBytes(message));
    return !this.#ended;
  }

  messageTooLarge(length: number): void {
    this.abort(
      new GrpcError(
        Code.ResourceExhausted,
        `grpc: received message larger than max (${length} vs. ${this.#maxReceiveBytes})`,
      ),
    );
  }

  onAborted(end: StreamEnd, code: ErrorCode): void {
    this.isRefused = end !== "refused" && code === ErrorCode.refusedStream;
    this.#end(abortError(end, code));
  }

  /** The server has ended the call. Resets the stream if the client is still sending. */
  #finish(error: GrpcError | undefined): void {
    if (!this.sentEnd) this.session.resetStream(this, ErrorCode.noError);
    this.#end(error);
  }

  #end(error: GrpcError | undefined): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#events.ended(error);
  }
}

function informational(list: HeaderList): boolean {
  for (let index = 0; index < list.count; index++) {
    const field = list.fields[index];
    if (field.kind === FieldKind.status) return field.value.startsWith("1");
  }
  return false;
}

/** The error for a non-200 HTTP status or a non-gRPC content type, if any. */
function httpError(list: HeaderList): GrpcError | undefined {
  let status = "";
  let contentType = "";
  for (let index = 0; index < list.count; index++) {
    const field = list.fields[index];
    if (field.kind === FieldKind.status) status = field.value;
    else if (field.kind === FieldKind.contentType) contentType = field.value;
  }
  if (status !== "200") {
    const text = `unexpected HTTP status code received from server: ${status}`;
    return new GrpcError(codeOfHttpStatus(Number(status)), text);
  }
  if (!contentType.startsWith("application/grpc")) {
    const text = `transport: received unexpected content-type ${JSON.stringify(contentType)}`;
    return new GrpcError(Code.Unknown, text);
  }
  return undefined;
}

/** Returns a plain object, because most statuses are OK and capturing an Error's stack trace is slow. */
function grpcStatus(list: HeaderList): { readonly code: number; readonly message: string } | undefined {
  let code = -1;
  let message = "";
  for (let index = 0; index < list.count; index++) {
    const field = list.fields[index];
    if (field.kind === FieldKind.grpcStatus) code = /^\d{1,9}$/.test(field.value) ? Number(field.value) : Code.Unknown;
    else if (field.kind === FieldKind.grpcMessage) message = decodeMessage(field.value);
  }
  return code < 0 ? undefined : { code, message };
}

function abortError(end: StreamEnd, code: ErrorCode): GrpcError {
  if (end === "lost") return new GrpcError(Code.Unavailable, "error reading from server: EOF");
  if (end === "refused") {
    return new GrpcError(Code.Unavailable, "the connection is draining", { isUnsent: true });
  }
  const text = `stream terminated by RST_STREAM with error code: ${http2ErrorNames[code] ?? code}`;
  switch (code) {
    case ErrorCode.refusedStream:
      return new GrpcError(Code.Unavailable, text, { isUnsent: true });
    case ErrorCode.cancel:
      return new GrpcError(Code.Canceled, text);
    case ErrorCode.enhanceYourCalm:
    case ErrorCode.flowControlError:
      return new GrpcError(Code.ResourceExhausted, text);
    case ErrorCode.inadequateSecurity:
      return new GrpcError(Code.PermissionDenied, text);
    default:
      return new GrpcError(Code.Internal, text);
  }
}
