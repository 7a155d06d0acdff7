/** A call with one request and one response. */
import { assert } from "../base/assert.ts";
import { copyBytes } from "../base/bytes.ts";
import { Code } from "../wire/errors.ts";
import { ErrorCode } from "../http2/error-code.ts";
import { isSmall } from "../client-budget/holder.ts";
import { type ChunkReader, keepsReservation, type UnaryCall, type UnaryHandler } from "./calls.ts";
import { prefixSize, writePrefix } from "./message-reader.ts";
import { type CallStart, ServerCall } from "./server-call.ts";

/** Chunk size of a chunked response: what a stream may send before the next stream is served. */
const chunkBytes = 64 * 1024;

/** A response that is produced in chunks. */
interface ChunkSource {
  readonly next: ChunkReader;
  readonly done: () => void;
  remainingBytes: number;
  isWaiting: boolean;
}

export class UnaryServerCall extends ServerCall implements UnaryCall {
  readonly #handler: UnaryHandler;
  #requested = false;
  /** A complete request that waits for its reservation. */
  #waitingRequest: Uint8Array | undefined = undefined;
  #cancelCallback: (() => void) | undefined = undefined;
  #source: ChunkSource | undefined = undefined;

  constructor(start: CallStart, handler: UnaryHandler) {
    super(start);
    this.#handler = handler;
  }

  get isUnary(): boolean {
    return true;
  }

  onCancel(callback: () => void): void {
    if (this.cancelled) {
      callback();
      return;
    }
    const previous = this.#cancelCallback;
    if (previous === undefined) {
      this.#cancelCallback = callback;
    } else {
      this.#cancelCallback = () => {
        previous();
        callback();
      };
    }
  }

  respond(message: Uint8Array): void {
    if (this.isSettled || this.rejectTooLarge(message.length)) return;
    if (this.compresses(message.length)) {
      this.queueCompressed(message);
    } else if (this.beginMessage(message.length)) {
      const { output } = this.session;
      output.bytes.set(message, output.position);
      output.position += message.length;
    } else {
      this.queuePrefix(message.length);
      this.session.enqueueWhole(this, message);
    }
    this.observer?.onResponse(message);
    this.#completeResponse(message.length);
  }

  respondWith(size: number, write: (target: Uint8Array, offset: number) => number): void {
    if (this.isSettled || this.rejectTooLarge(size)) return;
    if (this.compresses(size)) {
      const message = new Uint8Array(size);
      assert(write(message, 0) === size, "the encoded response has the declared size");
      this.queueCompressed(message);
    } else if (this.beginMessage(size)) {
      const { output } = this.session;
      output.position = write(output.bytes, output.position);
    } else {
      // Not zeroed, because every byte is written. The assertion prevents uninitialized memory from leaking.
      const message = Buffer.allocUnsafeSlow(prefixSize + size);
      writePrefix(message, 0, size);
      const end = write(message, prefixSize);
      assert(end === message.length, "the encoded response has the declared size");
      this.openResponse();
      this.session.enqueue(this, message);
    }
    this.#completeResponse(size);
  }

  respondChunked(size: number, next: ChunkReader, done: () => void): void {
    if (this.isSettled || this.rejectTooLarge(size)) {
      done();
      return;
    }
    this.queuePrefix(size);
    this.#source = { next, done, remainingBytes: size, isWaiting: false };
    if (this.#pull()) this.#completeResponse(size);
  }

  #completeResponse(size: number): void {
    this.countSent(size);
    this.settleOk();
    if (this.queuedBytes > 0) this.session.pumpStream(this);
  }

  /**
   * Queues the next chunk of a chunked response. Returns false, after resetting the stream, if the producer violates
   * the declared size.
   */
  #pull(): boolean {
    const source = this.#source;
    if (source === undefined || source.remainingBytes === 0 || source.isWaiting) return true;
    const resume = (): void => this.#resume(source);
    const chunk = source.next(Math.min(chunkBytes, source.remainingBytes), resume);
    if (chunk === "later") return (source.isWaiting = true);
    if (chunk === undefined || chunk.length === 0 || chunk.length > source.remainingBytes) {
      // The length prefix is already sent, so reset the stream to make the client discard the partial message.
      this.session.resetStream(this, ErrorCode.internalError);
      this.onAborted("aborted", ErrorCode.internalError);
      return false;
    }
    source.remainingBytes -= chunk.length;
    this.session.enqueue(this, chunk);
    return true;
  }

  #resume(source: ChunkSource): void {
    source.isWaiting = false;
    if (this.#source === source && this.#pull()) this.session.pumpStream(this);
  }

  onQueueEmpty(): void {
    if (this.#source !== undefined && this.#source.remainingBytes > 0) this.#pull();
    else this.finishPending();
  }

  protected override get waitsForServer(): boolean {
    return this.#requested || super.waitsForServer;
  }

  mayAllocate(length: number): boolean {
    // Under a reduced window, thousands of small requests may be incomplete at once, and have no reservation.
    return !this.#requested && !isSmall(length) && this.#reserveRequest(length);
  }

  #reserveRequest(length: number): boolean {
    if (this.isWithheld) return false;
    if (isSmall(length) || this.session.reserve(this, "request", length, () => this.#resumeRequest())) return true;
    this.session.windows.withhold(this);
    return false;
  }

  #resumeRequest(): void {
    const request = this.#waitingRequest;
    this.#waitingRequest = undefined;
    this.session.windows.resume(this);
    if (request === undefined) return this.session.consumed(this, 0);
    this.hold(-request.length);
    this.#handle(request);
  }

  #handle(request: Uint8Array): void {
    if (!isSmall(request.length) && !keepsReservation(this.method)) this.unreserve();
    if (!this.isSettled) this.#handler(this, request);
  }

  handleMessage(message: Uint8Array): void {
    if (this.#requested) return; // like grpc-go, ignore a second request
    this.#requested = true;
    this.method.started++;
    this.method.messagesReceived++;
    if (this.#reserveRequest(message.length)) return this.#handle(message);
    this.#waitingRequest = copyBytes(message);
    this.hold(message.length);
  }

  handleHalfClose(): void {
    if (!this.#requested) this.fail(Code.Unknown, "EOF");
  }

  handleTruncatedMessage(): void {
    if (!this.#requested) this.fail(Code.Unknown, "unexpected EOF");
  }

  protected onInterrupted(): void {
    const callback = this.#cancelCallback;
    this.#cancelCallback = undefined;
    callback?.();
  }

  protected onEnded(): void {
    const source = this.#source;
    this.#source = undefined;
    source?.done();
  }
}
