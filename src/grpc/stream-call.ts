/** A server-streaming or bidirectional call. */
import { assert } from "../base/assert.ts";
import { copyBytes, emptyBytes, joinBytes } from "../base/bytes.ts";
import { sharedChunkBytesMin } from "../client-budget/client-budget.ts";
import { frameHeaderSize } from "../http2/frame.ts";
import { Code, reasons } from "../wire/errors.ts";
import type { BidiHandler, ServerStreamHandler, StreamCall } from "./calls.ts";
import { type CallStart, ServerCall } from "./server-call.ts";
import { type SharedMessage, sharedMessageMax } from "./shared-message.ts";

/** `send` returns false when more than this is queued in the stream. */
export const sendHighWaterBytes = 64 * 1024;
const streamUnmarshalling = "grpc: failed to unmarshal the received message: ";

abstract class StreamingCall extends ServerCall implements StreamCall {
  #messageCallback: ((message: Uint8Array) => void) | undefined = undefined;
  #halfCloseCallback: (() => void) | undefined = undefined;
  #closeCallback: (() => void) | undefined = undefined;
  #drainCallback: (() => void) | undefined = undefined;
  #needsDrain = false;
  #producer: (() => Uint8Array | undefined) | undefined = undefined;
  #halfClosed = false;
  #ended = false;
  /** The server is producing a response, or waits for its memory. */
  #hasReservation = false;

  constructor(start: CallStart) {
    super(start);
    start.method.started++;
  }

  /** grpc-go has another message for a malformed request on a stream. */
  override fail(code: number, message: string): void {
    super.fail(code, message.replace(reasons.unmarshalling.message, streamUnmarshalling));
  }

  get bufferedBytes(): number {
    return this.queuedBytes;
  }

  get isBacklogged(): boolean {
    return this.session.scheduler.isBacklogged;
  }

  override reserve(bytes: number, onGranted: () => void): boolean {
    this.#hasReservation = true;
    return super.reserve(bytes, onGranted);
  }

  override unreserve(): void {
    this.#hasReservation = false;
    super.unreserve();
  }

  protected override get waitsForServer(): boolean {
    return (this.#hasReservation && this.partialBytes === 0) || super.waitsForServer;
  }

  onMessage(callback: (message: Uint8Array) => void): void {
    this.#messageCallback = callback;
  }

  onHalfClose(callback: () => void): void {
    this.#halfCloseCallback = callback;
    if (this.#halfClosed) callback();
  }

  onClose(callback: () => void): void {
    const previous = this.#closeCallback;
    this.#closeCallback =
      previous === undefined
        ? callback
        : () => {
            previous();
            callback();
          };
    if (this.#ended) this.#callClose();
  }

  onDrain(callback: () => void): void {
    this.#drainCallback = callback;
  }

  send(message: Uint8Array): boolean {
    if (this.isSettled || this.rejectTooLarge(message.length)) return true;
    this.countSent(message.length);
    if (this.compresses(message.length)) {
      this.queueCompressed(message);
      return this.#afterEnqueue();
    }
    if (this.beginMessage(message.length)) {
      const { output } = this.session;
      output.bytes.set(message, output.position);
      output.position += message.length;
      return true;
    }
    this.queuePrefix(message.length);
    this.session.enqueue(this, message);
    return this.#afterEnqueue();
  }

  sendParts(parts: readonly Uint8Array[], size: number): boolean {
    if (this.isSettled || this.rejectTooLarge(size)) return true;
    if (this.compresses(size)) return this.send(Buffer.concat(parts, size));
    this.countSent(size);
    if (this.beginMessage(size)) {
      const { output } = this.session;
      for (const part of parts) {
        output.bytes.set(part, output.position);
        output.position += part.length;
      }
      return true;
    }
    this.queuePrefix(size);
    // Small parts may be views of much larger buffers. Larger ones are shared between queues.
    const isJoined = size <= sharedMessageMax && parts.every(({ length }) => length < sharedChunkBytesMin);
    for (const part of isJoined ? [joinBytes(parts, size)] : parts) this.session.enqueue(this, part);
    return this.#afterEnqueue();
  }

  beginChunks(size: number): void {
    if (this.isSettled || this.rejectTooLarge(size)) return;
    this.countSent(size);
    this.queuePrefix(size);
    this.missingBytes = size;
  }

  sendChunk(chunk: Uint8Array): boolean {
    if (this.isSettled) return true;
    assert(chunk.length <= this.missingBytes, "chunks do not exceed the announced size");
    this.missingBytes -= chunk.length;
    this.session.enqueue(this, chunk);
    return this.#afterEnqueue();
  }

  sendShared(message: SharedMessage): boolean {
    const { frame, size } = message;
    if (this.isSettled || this.rejectTooLarge(size)) return true;
    if (this.compresses(size)) return this.send(message.message);
    this.countSent(size);
    const { session } = this;
    this.openResponse();
    if (session.canSendNow(this, frame.length - frameHeaderSize)) {
      session.sendFrame(this, frame);
      return true;
    }
    session.enqueue(this, message.payload);
    return this.#afterEnqueue();
  }

  sendEach(next: () => Uint8Array | undefined): void {
    this.#producer = next;
    if (this.queuedBytes > 0) return;
    this.#produce();
    this.session.pumpStream(this);
  }

  /** Queues the next message of the producer. */
  #produce(): void {
    const message = this.isSettled ? undefined : this.#producer?.();
    if (message === undefined) this.#producer = undefined;
    if (message === undefined || this.isSettled || this.rejectTooLarge(message.length)) return;
    this.countSent(message.length);
    if (this.compresses(message.length)) {
      this.queueCompressed(message);
      return;
    }
    this.queuePrefix(message.length);
    this.session.enqueue(this, message);
  }

  #afterEnqueue(): boolean {
    this.session.pumpStream(this);
    this.#needsDrain = this.queuedBytes > sendHighWaterBytes || (this.#needsDrain && this.queuedBytes > 0);
    return !this.#needsDrain;
  }

  end(): void {
    if (!this.isSettled) this.settleOk();
  }

  onQueueEmpty(): void {
    if (this.finishPending()) return;
    if (this.#producer !== undefined) return this.#produce();
    if (!this.#needsDrain) return;
    this.#needsDrain = false;
    this.#drainCallback?.();
  }

  protected deliver(message: Uint8Array): void {
    this.#messageCallback?.(message);
  }

  handleHalfClose(): void {
    this.#halfClosed = true;
    this.#halfCloseCallback?.();
  }

  handleTruncatedMessage(): void {
    this.fail(Code.Internal, "unexpected EOF");
  }

  protected onInterrupted(): void {
    // Streaming calls report cancellation through `onClose`.
  }

  protected onEnded(): void {
    this.#ended = true;
    this.#callClose();
  }

  #callClose(): void {
    const callback = this.#closeCallback;
    this.#closeCallback = undefined;
    callback?.();
  }
}

export class BidiServerCall extends StreamingCall {
  readonly #handler: BidiHandler;

  constructor(start: CallStart, handler: BidiHandler) {
    super(start);
    this.#handler = handler;
  }

  /** Runs the handler. The call must already be registered with the session. */
  open(): void {
    this.#handler(this);
  }

  handleMessage(message: Uint8Array): void {
    this.method.messagesReceived++;
    this.deliver(message);
  }
}

export class ServerStreamServerCall extends StreamingCall {
  readonly #handler: ServerStreamHandler;
  /** The single request, held until the client half-closes, which proves that no second request follows. */
  #request: Uint8Array | undefined = undefined;

  constructor(start: CallStart, handler: ServerStreamHandler) {
    super(start);
    this.#handler = handler;
  }

  handleMessage(message: Uint8Array): void {
    if (this.#request !== undefined) {
      this.fail(
        Code.Internal,
        "cardinality violation: received multiple request messages for non-client-streaming RPC",
      );
      return;
    }
    this.method.messagesReceived++;
    this.#request = copyBytes(message);
    this.hold(message.length);
  }

  override handleHalfClose(): void {
    if (this.#request === undefined) {
      this.fail(Code.Internal, "cardinality violation: received no request message from non-client-streaming RPC");
      return;
    }
    super.handleHalfClose();
    const request = this.#request;
    this.#request = emptyBytes;
    this.hold(-request.length);
    if (!this.isSettled) this.#handler(this, request);
  }
}
