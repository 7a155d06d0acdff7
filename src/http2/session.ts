/**
 * One HTTP/2 connection, server or client side (RFC 9113): its streams, send-side flow control and shutdown. It is
 * independent of gRPC.
 *
 * Receiving: `frame-reader.ts` splits chunks into frames and `frame-receiver.ts` applies them. Sending: the base class
 * {@link FrameWriter} encodes frames. A stream that cannot send immediately queues its data, and the
 * {@link SendScheduler} serves those streams round-robin. `session-streams.ts` tracks stream states.
 *
 * Errors: a {@link ConnectionError} thrown while a frame is handled closes the connection with GOAWAY, and a stream
 * error resets its stream. Limits are in `limits.ts`.
 */
import type { Steps } from "../base/steps.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Connection, NetworkError } from "../platform/network.ts";
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { slicerOf } from "../platform/slicer.ts";
import type { ClientBudget } from "../client-budget/client-budget.ts";
import { ConnectionHolder } from "./connection-holder.ts";
import { ConnectionError, ErrorCode } from "./error-code.ts";
import { FrameReader } from "./frame-reader.ts";
import { FrameReceiver } from "./frame-receiver.ts";
import { FrameWriter } from "./frame-writer.ts";
import { stallMs } from "../client-budget/holder.ts";
import { Input } from "./input.ts";
import type { Http2Limits } from "./limits.ts";
import type { Direction } from "../client-budget/memory-queue.ts";
import { RequestWindows } from "./request-windows.ts";
import { SendScheduler } from "./send-scheduler.ts";
import type { SessionOptions, SessionOwner } from "./session-owner.ts";
import { SessionStreams } from "./session-streams.ts";
import type { Http2Stream } from "./stream.ts";

/** After GOAWAY and FIN, the socket is destroyed if the peer does not close it within this time. */
const lingerMs = 1000;
/** A lost connection with more streams aborts them in slices. */
const abortedImmediatelyMax = 16;

export class Http2Session extends FrameWriter {
  readonly connection: Connection;
  readonly input: Input;
  /** Monotonic time of the chunk being handled: one clock call per chunk, not per request. */
  now: number;
  /** When bytes last arrived, on the monotonic clock. */
  lastReceivedMs: number;
  /** The connection is closing or closed, and input is ignored. */
  closing = false;

  // Shared with the receiving half and the scheduler.
  readonly streams: SessionStreams;
  readonly scheduler: SendScheduler;
  readonly windows: RequestWindows;

  readonly #owner: SessionOwner;
  readonly #clock: Clock;
  readonly #limits: Http2Limits;
  readonly #isServer: boolean;
  readonly #receiver: FrameReceiver;
  readonly #reader: FrameReader;
  readonly #budget: ClientBudget | undefined;
  readonly #holder: ConnectionHolder;
  readonly #openedMs: number;
  #probedMs = -Infinity;
  #closed = false;
  #lingerTimer: Timer | undefined;

  constructor(connection: Connection, options: SessionOptions) {
    super(connection, options);
    const { limits, clock, owner } = options;
    const isServer = options.role === "server";
    this.connection = connection;
    this.input = new Input(connection, clock, options.inputBudget, (chunk) => this.#read(chunk));
    this.#owner = owner;
    this.#clock = clock;
    this.#limits = limits;
    this.#budget = options.sharedSending?.budget;
    this.#holder = new ConnectionHolder(
      connection,
      this.output,
      () => this.#receiver.heldBytes,
      () => this.destroy(),
    );
    this.#isServer = isServer;
    this.now = clock.monotonic();
    this.lastReceivedMs = this.now;
    this.#openedMs = this.now;
    this.streams = new SessionStreams({ isServer });
    this.windows = new RequestWindows(this.control, this.streams.open, limits.streamWindow);
    this.scheduler = new SendScheduler(this, clock, options.sharedSending);
    this.#receiver = new FrameReceiver(this, owner, limits, isServer);
    this.#reader = new FrameReader(this.#receiver, { expectsPreface: isServer });
    this.control.start({ isServer });
  }

  /** Sets the connection's handlers. `firstBytes` were already read from it. */
  start(firstBytes: Uint8Array = emptyBytes): void {
    this.connection.setHandlers({
      data: (chunk) => this.receive(chunk),
      end: () => this.destroy(),
      drained: () => this.#drained(),
      emptied: () => this.output.emptied(),
      closed: (error) => this.#connectionClosed(error),
    });
    if (firstBytes.length > 0) this.receive(firstBytes);
  }

  /** Backpressure: while true, the connection window is not replenished. */
  holdWindow(holds: boolean): void {
    this.#receiver.holdsWindow = holds;
  }

  get holdsWindow(): boolean {
    return this.#receiver.holdsWindow;
  }

  /** Sends a PING to a peer that has been quiet, unless one is outstanding. */
  probe(intervalMs = 0): void {
    const nowMs = this.#clock.monotonic();
    if (this.closing || this.isSilent || nowMs - this.lastReceivedMs < stallMs / 5) return;
    if (nowMs - this.#probedMs < intervalMs) return;
    this.#probedMs = nowMs;
    this.ping(0);
  }

  get isSilent(): boolean {
    return this.#probedMs > this.lastReceivedMs;
  }

  get streamCount(): number {
    return this.streams.open.count;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Bytes queued in streams, waiting for windows or the socket. */
  get queuedBytes(): number {
    return this.scheduler.queuedBytes;
  }

  /** The highest stream identifier that the peer has opened. */
  get lastPeerStream(): number {
    return this.streams.lastPeerId;
  }

  // ---- Receiving -------------------------------------------------------------------------------------------------

  /** Handles received bytes, borrowed until this returns. */
  receive(chunk: Uint8Array): void {
    if (!this.closing) this.input.receive(chunk);
  }

  #read(chunk: Uint8Array): number {
    this.now = this.#clock.monotonic();
    this.lastReceivedMs = this.now;
    try {
      return this.#reader.read(chunk);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.fail(error.code, error.message);
      return chunk.length;
    }
  }

  // ---- Streams ---------------------------------------------------------------------------------------------------

  /** Adds a new stream to the open streams. */
  register(stream: Http2Stream): void {
    this.streams.open.add(stream);
  }

  /** The identifier for the next stream of a client. */
  nextStreamId(): number {
    assert(!this.#isServer, "only a client opens streams");
    return this.streams.takeId();
  }

  /** False when a client has used up its stream identifiers. */
  get canOpen(): boolean {
    return !this.closing && this.streams.hasIds;
  }

  /** Queues a chunk of a stream's data and takes ownership of it. Call {@link pumpStream} after the last chunk. */
  enqueue(stream: Http2Stream, chunk: Uint8Array): void {
    if (chunk.length > 0 && !stream.closed) this.scheduler.enqueue(stream, chunk);
  }

  /** Like {@link enqueue}, for the only message of a stream. @see ClientBudget.exempt */
  enqueueWhole(stream: Http2Stream, message: Uint8Array): void {
    this.enqueue(stream, message);
    if (!stream.closed) this.#budget?.exempt(stream, message.length);
  }

  /** Sends as much of a stream's queue as possible now. The rest follows as the windows and the socket allow. */
  pumpStream(stream: Http2Stream): void {
    if (this.#budget === undefined && this.scheduler.queuedBytes > this.#limits.maxQueuedBytes) {
      this.fail(ErrorCode.enhanceYourCalm, "too much data waits for a slow reader");
      return;
    }
    this.scheduler.schedule(stream);
    this.scheduler.run();
    if (stream.queuedBytes > 0) this.#budget?.update(stream);
  }

  /** Charges a change of the memory held for a stream outside its queue. The stream may be evicted before this returns. */
  hold(stream: Http2Stream, change: number): void {
    if (stream.closed || change === 0) return;
    stream.heldBytes += change;
    this.#budget?.update(stream);
  }

  /** @see ClientBudget.reserve */
  reserve(stream: Http2Stream, direction: Direction, bytes: number, onGranted: () => void): boolean {
    return !stream.closed && (this.#budget?.reserve(stream, direction, bytes, onGranted) ?? true);
  }

  unreserve(stream: Http2Stream): void {
    this.#budget?.unreserve(stream);
  }

  protected chargeOutput(): void {
    if (!this.closing) this.#budget?.update(this.#holder);
  }

  /** Half-closes the stream with an empty DATA frame. */
  endStream(stream: Http2Stream): void {
    if (stream.closed || stream.sentEnd) return;
    this.beginData(stream, 0, true);
    this.closeWhenDone(stream);
  }

  /**
   * Call after END_STREAM is written. If the request is incomplete, a server resets the stream with NO_ERROR to stop
   * the client from sending the rest (RFC 9113 section 8.1), as grpc-go does.
   */
  finished(stream: Http2Stream): void {
    stream.sentEnd = true;
    if (stream.closed) return;
    if (this.#isServer && !stream.receivedEnd) {
      this.control.resetStream(stream.id, ErrorCode.noError);
      this.remove(stream, true);
    } else {
      this.closeWhenDone(stream);
    }
  }

  /** Resets a stream on local initiative. `onAborted` is not called. */
  resetStream(stream: Http2Stream, code: ErrorCode): void {
    if (stream.closed) return;
    this.control.resetStream(stream.id, code);
    this.remove(stream, true);
  }

  /** Rejects a stream that was passed to {@link SessionOwner.accept}. */
  rejectStream(id: number, code: ErrorCode): void {
    this.streamError(id, code);
  }

  /** Closes a stream that got its response without being registered. Frames still in flight for it are ignored. */
  closeUnregistered(id: number, receivedEnd: boolean): void {
    if (!receivedEnd) this.control.resetStream(id, ErrorCode.noError);
    this.streams.closed.add(id, true);
  }

  /** Marks `size` bytes of a stream's data as consumed, and sends WINDOW_UPDATE when they add up to half the window. */
  consumed(stream: Http2Stream, size: number): void {
    stream.consumedBytes += size;
    if (stream.receivedEnd || stream.closed || stream.isWithheld) return;
    this.windows.extend(stream);
    if (stream.consumedBytes < this.#limits.streamWindow / 2) return;
    this.control.windowUpdate(stream.id, stream.consumedBytes);
    stream.receivedBytes -= stream.consumedBytes;
    stream.consumedBytes = 0;
  }

  // ---- The connection --------------------------------------------------------------------------------------------

  /** Sends a PING whose payload starts with `word`. */
  ping(word: number): void {
    this.control.ping(word);
  }

  /** Sends GOAWAY: the peer's streams above `lastStreamId` will not be served. The connection stays open. */
  goAway(lastStreamId: number, code: ErrorCode, debug: string): void {
    if (this.closing) return;
    this.streams.acceptUpTo = lastStreamId;
    this.control.goAway(lastStreamId, code, debug);
  }

  /** Closes the connection with a GOAWAY that carries `code`. Open streams are aborted. */
  fail(code: ErrorCode, debug: string): void {
    if (this.closing) return;
    this.goAway(this.#isServer ? this.streams.lastPeerId : 0, code, debug);
    this.finishConnection();
  }

  /** Flushes the output, then closes the connection. Open streams are aborted. */
  finishConnection(): void {
    if (this.closing) return;
    this.closing = true;
    this.#abortStreams();
    this.output.flush();
    this.connection.end();
    this.#lingerTimer = this.#clock.setTimer(() => this.connection.destroy(), lingerMs);
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.closing = true;
    this.#abortStreams();
    this.output.close();
    this.connection.destroy();
  }

  /** Enforces the preface timeout and charges the connection. Called about once a second. */
  checkTimeouts(nowMs: number): void {
    if (this.closing) return;
    if (!this.#receiver.settingsSeen && nowMs - this.#openedMs > this.#limits.prefaceTimeoutMs) {
      return this.fail(ErrorCode.settingsTimeout, "no connection preface");
    }
    this.chargeOutput();
  }

  // ---- Used by the receiving half --------------------------------------------------------------------------------

  /** Handles a stream error (RFC 9113 section 5.4.2): resets the stream, whether it is open or not. */
  streamError(id: number, code: ErrorCode): void {
    // REFUSED_STREAM is a local decision, so it does not count against the peer.
    if (code !== ErrorCode.refusedStream) this.#receiver.rateLimits.reset(this.now, "too many stream errors");
    this.control.resetStream(id, code);
    const stream = this.streams.open.get(id);
    if (stream === undefined) {
      this.streams.closed.add(id, true);
      return;
    }
    this.remove(stream, true);
    stream.onAborted("aborted", code);
  }

  closeWhenDone(stream: Http2Stream): void {
    if (stream.receivedEnd && stream.sentEnd && !stream.closed) this.remove(stream, false);
  }

  /** Closes a stream and drops its send queue. @param reset - this endpoint reset it. */
  remove(stream: Http2Stream, reset: boolean): void {
    this.#budget?.remove(stream);
    this.windows.resume(stream);
    this.scheduler.drop(stream);
    this.streams.close(stream, reset);
    if (this.streams.open.count === 0) this.#owner.lastStreamClosed(this);
  }

  #abortStreams(): void {
    this.input.close();
    this.#budget?.remove(this.#holder);
    const streams = this.streams.open.all();
    // Streams that are aborted in a later slice must not send meanwhile.
    this.sendWindow = 0;
    if (this.#isServer && streams.length > abortedImmediatelyMax) {
      slicerOf(this.#clock).start("stream teardown", this.#abortInSteps(streams), () => undefined);
    } else {
      for (const stream of streams) this.#abort(stream);
    }
    this.scheduler.clear();
  }

  *#abortInSteps(streams: readonly Http2Stream[]): Steps<void> {
    const { meter } = slicerOf(this.#clock);
    for (const stream of streams) {
      this.#abort(stream);
      if (meter.spend(2)) yield;
    }
  }

  #abort(stream: Http2Stream): void {
    if (stream.closed) return;
    this.remove(stream, false);
    stream.onAborted("lost", ErrorCode.cancel);
  }

  #drained(): void {
    this.output.drained();
    this.chargeOutput();
    this.scheduler.run();
  }

  #connectionClosed(error: NetworkError | undefined): void {
    if (this.#closed) return;
    this.closing = true;
    this.#closed = true;
    this.#lingerTimer?.cancel();
    this.#abortStreams();
    this.output.close();
    this.#owner.sessionClosed(this, error);
  }
}
