/**
 * The receiving half of a session: applies each frame (RFC 9113 section 6) to its stream, to flow control and to the
 * session's owner. It validates order, sizes and stream states; the rate limits are in `rate-limits.ts`.
 *
 * A {@link ConnectionError} thrown here closes the connection with GOAWAY. A stream error resets only that stream.
 */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import { Flag, FrameType, frameHeaderSize, maxWindowSize, readUint31, readUint32 } from "./frame.ts";
import type { FrameSink } from "./frame-reader.ts";
import { HeaderBlock } from "./header-block.ts";
import { type HeaderList, HpackDecoder } from "./hpack-decoder.ts";
import type { Http2Limits } from "./limits.ts";
import { FrameRateLimits } from "./rate-limits.ts";
import type { Http2Session } from "./session.ts";
import type { SessionOwner } from "./session-owner.ts";
import type { SessionStreams } from "./session-streams.ts";
import type { Http2Stream } from "./stream.ts";

const prioritySize = 5;
/** GOAWAY debug data is truncated to this size. */
const debugBytesMax = 1024;

export class FrameReceiver implements FrameSink {
  readonly rateLimits: FrameRateLimits;
  /** The peer's first SETTINGS frame has arrived. */
  settingsSeen = false;
  readonly #session: Http2Session;
  readonly #streams: SessionStreams;
  readonly #owner: SessionOwner;
  readonly #limits: Http2Limits;
  readonly #isServer: boolean;
  readonly #decoder: HpackDecoder;
  readonly #block: HeaderBlock;
  /** DATA frames with a payload. */
  #dataFrames = 0;
  #blockSelfDependent = false;
  /** Bytes of the connection window that are used and not yet returned by WINDOW_UPDATE. */
  #receivedBytes = 0;
  #holdsWindow = false;

  constructor(session: Http2Session, owner: SessionOwner, limits: Http2Limits, isServer: boolean) {
    this.#session = session;
    this.#streams = session.streams;
    this.#owner = owner;
    this.#limits = limits;
    this.#isServer = isServer;
    this.rateLimits = new FrameRateLimits(
      limits,
      () => session.framesSent + this.#streams.openedCount + this.#dataFrames,
    );
    this.#decoder = new HpackDecoder({ maxListSize: limits.maxHeaderListSize });
    this.#block = new HeaderBlock(limits);
  }

  get mustWait(): boolean {
    return this.#session.input.mustWait;
  }

  get closing(): boolean {
    return this.#session.closing;
  }

  /** The size of the incomplete header block. */
  get heldBytes(): number {
    return this.#block.stream === 0 ? 0 : this.#block.length;
  }

  /** Handles the frame at `bytes[offset, end)`, borrowed until this returns. */
  frame(bytes: Uint8Array, offset: number, end: number): void {
    const type = bytes[offset + 3];
    // The receiver of DATA accounts for its payload.
    this.#session.input.spend(type === FrameType.data ? 1 : 1 + ((end - offset) >>> 8));
    const flags = bytes[offset + 4];
    const id = readUint31(bytes, offset + 5);
    const start = offset + frameHeaderSize;
    const blockStream = this.#block.stream;
    if (blockStream !== 0 && (type !== FrameType.continuation || id !== blockStream)) {
      throw protocolError("header block interrupted");
    }
    if (!this.settingsSeen && (type !== FrameType.settings || (flags & Flag.ack) !== 0)) {
      throw protocolError("first frame is not SETTINGS");
    }
    switch (type) {
      case FrameType.data:
        this.#data(bytes, start, end, flags, id);
        break;
      case FrameType.headers:
        this.#headers(bytes, start, end, flags, id);
        break;
      case FrameType.priority:
        this.#priority(bytes, start, end, id);
        break;
      case FrameType.resetStream:
        this.#resetStream(bytes, start, end, id);
        break;
      case FrameType.settings:
        this.#settings(bytes, start, end, flags, id);
        break;
      case FrameType.pushPromise:
        throw protocolError("PUSH_PROMISE is not allowed");
      case FrameType.ping:
        this.#ping(bytes, start, end, flags, id);
        break;
      case FrameType.goAway:
        this.#goAway(bytes, start, end, id);
        break;
      case FrameType.windowUpdate:
        this.#windowUpdate(bytes, start, end, id);
        break;
      case FrameType.continuation:
        this.#continuation(bytes, start, end, flags, id);
        break;
      default:
        // Unknown frame types are ignored (RFC 9113 section 4.1), but rate-limited.
        this.rateLimits.idleFrame(this.#session.now, "too many unknown frames");
    }
  }

  #data(bytes: Uint8Array, start: number, end: number, flags: number, id: number): void {
    if (id === 0) throw protocolError("DATA on stream 0");
    const session = this.#session;
    const size = end - start;
    this.#receiveOnConnection(size);
    let from = start;
    let to = end;
    if ((flags & Flag.padded) !== 0) {
      const padding = size > 0 ? bytes[start] : 0;
      if (padding >= size) throw protocolError("DATA padding too long");
      from = start + 1;
      to = end - padding;
    }
    const endStream = (flags & Flag.endStream) !== 0;
    if (from < to) this.#dataFrames++;
    else if (!endStream) this.rateLimits.emptyData(session.now);
    const stream = this.#streams.open.get(id);
    if (stream === undefined) {
      this.#dataWithoutStream(id);
      return;
    }
    if (stream.receivedEnd) {
      session.streamError(id, ErrorCode.streamClosed);
      return;
    }
    stream.receivedBytes += size;
    stream.progressBytes += size;
    if (stream.receivedBytes > this.#limits.streamWindow + stream.extraWindow) {
      session.streamError(id, ErrorCode.flowControlError);
      return;
    }
    if (endStream) stream.receivedEnd = true;
    if (size > to - from) session.consumed(stream, size - (to - from));
    stream.onData(bytes, from, to, endStream);
    if (endStream) session.closeWhenDone(stream);
  }

  /** Backpressure: while true, the connection window is not replenished. */
  set holdsWindow(holds: boolean) {
    this.#holdsWindow = holds;
    if (!holds) this.#replenishWindow();
  }

  get holdsWindow(): boolean {
    return this.#holdsWindow;
  }

  /** The connection window is replenished as data arrives, so a slow handler blocks only its own stream. */
  #receiveOnConnection(size: number): void {
    this.#receivedBytes += size;
    if (this.#receivedBytes > this.#limits.connectionWindow) {
      throw new ConnectionError(ErrorCode.flowControlError, "connection window exceeded");
    }
    this.#replenishWindow();
  }

  #replenishWindow(): void {
    if (this.#receivedBytes < this.#limits.connectionWindow / 4 || this.#holdsWindow || this.closing) return;
    this.#session.control.windowUpdate(0, this.#receivedBytes);
    this.#receivedBytes = 0;
  }

  /** Handles DATA for a stream that is not open. On an idle stream it is a connection error. */
  #dataWithoutStream(id: number): void {
    if (this.#streams.isIdle(id)) throw protocolError("DATA on an idle stream");
    // After a burst of resets, data is also in flight for streams that are no longer tracked.
    if (this.#streams.closed.wasClosed(id)) this.#session.streamError(id, ErrorCode.streamClosed);
  }

  #headers(bytes: Uint8Array, start: number, end: number, flags: number, id: number): void {
    if (id === 0) throw protocolError("HEADERS on stream 0");
    let from = start;
    let to = end;
    if ((flags & (Flag.padded | Flag.priority)) !== 0) {
      let padding = 0;
      if ((flags & Flag.padded) !== 0) {
        if (from >= to) throw sizeError("HEADERS too short");
        padding = bytes[from++]!;
      }
      if ((flags & Flag.priority) !== 0) {
        if (to - from < prioritySize) throw sizeError("HEADERS too short");
        this.#blockSelfDependent = readUint31(bytes, from) === id;
        from += prioritySize;
      }
      if (padding > to - from) throw protocolError("HEADERS padding too long");
      to -= padding;
    }
    const endStream = (flags & Flag.endStream) !== 0;
    if ((flags & Flag.endHeaders) !== 0) {
      this.#headerBlock(bytes, from, to, id, endStream);
      return;
    }
    this.#block.open(id, endStream, bytes, from, to);
  }

  #continuation(bytes: Uint8Array, start: number, end: number, flags: number, id: number): void {
    const block = this.#block;
    block.continueWith(bytes, start, end);
    if ((flags & Flag.endHeaders) !== 0) this.#headerBlock(block.close(), 0, block.length, id, block.endsStream);
  }

  /** A complete header block: a new stream (server), a response, or trailers. */
  #headerBlock(bytes: Uint8Array, start: number, end: number, id: number, endStream: boolean): void {
    // Decode even if the stream will be refused, to keep the HPACK dynamic table synchronized.
    const list = this.#decoder.decode(bytes, start, end);
    if (list.truncated) {
      this.rateLimits.oversizedHeaders(this.#session.now, this.#decoder.listSize / this.#limits.maxHeaderListSize);
    }
    const selfDependent = this.#blockSelfDependent;
    this.#blockSelfDependent = false;
    const stream = this.#streams.open.get(id);
    if (stream !== undefined) this.#headersOnOpenStream(stream, list, endStream);
    else if (this.#isServer) this.#newStream(id, list, endStream, selfDependent);
    else if (this.#streams.isIdle(id)) throw protocolError("HEADERS on an idle stream");
    // Otherwise the response was in flight when this client reset the stream.
  }

  #headersOnOpenStream(stream: Http2Stream, list: HeaderList, endStream: boolean): void {
    const session = this.#session;
    if (stream.receivedEnd) {
      session.streamError(stream.id, ErrorCode.streamClosed);
      return;
    }
    if ((this.#isServer && !endStream) || list.truncated) {
      session.streamError(stream.id, ErrorCode.protocolError);
      return;
    }
    if (endStream) stream.receivedEnd = true;
    stream.onHeaders(list, endStream);
    if (endStream) session.closeWhenDone(stream);
  }

  #newStream(id: number, list: HeaderList, endStream: boolean, selfDependent: boolean): void {
    const streams = this.#streams;
    const session = this.#session;
    if (id % 2 === 0) throw protocolError("even stream identifier");
    if (id <= streams.lastPeerId) {
      if (streams.closed.wasResetLocally(id)) return; // trailers that were in flight when the stream was reset
      const code = streams.closed.wasClosed(id) ? ErrorCode.streamClosed : ErrorCode.protocolError;
      throw new ConnectionError(code, "HEADERS on a closed stream");
    }
    streams.lastPeerId = id;
    streams.openedCount++;
    if (id > streams.acceptUpTo) return;
    if (selfDependent) session.streamError(id, ErrorCode.protocolError);
    else if (list.truncated) session.streamError(id, ErrorCode.frameSizeError);
    else if (streams.open.count >= this.#limits.maxConcurrentStreams) {
      session.streamError(id, ErrorCode.refusedStream);
    } else {
      this.#owner.accept(session, id, list, endStream);
    }
  }

  #priority(bytes: Uint8Array, start: number, end: number, id: number): void {
    if (id === 0) throw protocolError("PRIORITY on stream 0");
    const session = this.#session;
    this.rateLimits.idleFrame(session.now, "too many PRIORITY frames");
    if (end - start !== prioritySize) session.streamError(id, ErrorCode.frameSizeError);
    else if (readUint31(bytes, start) === id) session.streamError(id, ErrorCode.protocolError);
  }

  #resetStream(bytes: Uint8Array, start: number, end: number, id: number): void {
    if (end - start !== 4) throw sizeError("RST_STREAM of a wrong size");
    if (id === 0 || this.#streams.isIdle(id)) throw protocolError("RST_STREAM on an idle stream");
    this.rateLimits.resetReceived(this.#session.now, this.#streams.openedCount);
    const stream = this.#streams.open.get(id);
    if (stream === undefined) return;
    const code = readUint32(bytes, start) as ErrorCode;
    this.#session.remove(stream, false);
    stream.onAborted("reset", code);
  }

  #settings(bytes: Uint8Array, start: number, end: number, flags: number, id: number): void {
    if (id !== 0) throw protocolError("SETTINGS on a stream");
    if ((flags & Flag.ack) !== 0) {
      if (end !== start) throw sizeError("SETTINGS acknowledgement with a payload");
      return;
    }
    const session = this.#session;
    this.rateLimits.settings(session.now);
    const change = session.peer.apply(bytes, start, end);
    if (change !== 0) this.#adjustWindows(change);
    this.settingsSeen = true;
    session.control.settingsAcknowledged();
    this.#owner.settingsReceived(session);
    session.scheduler.run();
  }

  /** Adjusts every stream's send window after SETTINGS_INITIAL_WINDOW_SIZE changed (RFC 9113 section 6.9.2). */
  #adjustWindows(change: number): void {
    this.#session.input.spend(this.#streams.open.count >>> 4);
    for (const stream of this.#streams.open.all()) {
      if (stream.sendWindow + change > maxWindowSize) {
        throw new ConnectionError(ErrorCode.flowControlError, "INITIAL_WINDOW_SIZE overflows a window");
      }
      stream.sendWindow += change;
      this.#session.scheduler.schedule(stream);
    }
  }

  #ping(bytes: Uint8Array, start: number, end: number, flags: number, id: number): void {
    if (id !== 0) throw protocolError("PING on a stream");
    if (end - start !== 8) throw sizeError("PING of a wrong size");
    const session = this.#session;
    if ((flags & Flag.ack) !== 0) {
      this.#owner.pongReceived(session, readUint32(bytes, start));
      return;
    }
    this.rateLimits.ping(session.now);
    session.control.pingAcknowledged(bytes, start);
    this.#owner.pingReceived(session);
  }

  #goAway(bytes: Uint8Array, start: number, end: number, id: number): void {
    if (id !== 0) throw protocolError("GOAWAY on a stream");
    if (end - start < 8) throw sizeError("GOAWAY too short");
    const session = this.#session;
    this.rateLimits.idleFrame(session.now, "too many GOAWAY frames");
    const lastStream = readUint31(bytes, start);
    const debug = Buffer.from(bytes.subarray(start + 8, Math.min(end, start + 8 + debugBytesMax))).toString("latin1");
    // The owner comes first, because it would otherwise open new streams in place of the refused ones.
    this.#owner.goAwayReceived(session, lastStream, readUint32(bytes, start + 4), debug);
    if (this.#isServer) return;
    for (const stream of this.#streams.open.all()) {
      if (stream.id <= lastStream || stream.closed) continue;
      session.remove(stream, false);
      stream.onAborted("refused", ErrorCode.refusedStream);
    }
  }

  #windowUpdate(bytes: Uint8Array, start: number, end: number, id: number): void {
    if (end - start !== 4) throw sizeError("WINDOW_UPDATE of a wrong size");
    const session = this.#session;
    const increment = readUint31(bytes, start);
    this.rateLimits.idleFrame(session.now, "too many WINDOW_UPDATE frames");
    if (id === 0) {
      if (increment === 0) throw protocolError("WINDOW_UPDATE of 0");
      session.sendWindow += increment;
      if (session.sendWindow > maxWindowSize) throw new ConnectionError(ErrorCode.flowControlError, "window overflow");
    } else {
      const stream = this.#streams.open.get(id);
      if (stream === undefined) {
        if (this.#streams.isIdle(id)) throw protocolError("WINDOW_UPDATE on an idle stream");
        return;
      }
      if (increment === 0 || stream.sendWindow + increment > maxWindowSize) {
        session.streamError(id, increment === 0 ? ErrorCode.protocolError : ErrorCode.flowControlError);
        return;
      }
      stream.sendWindow += increment;
      session.scheduler.schedule(stream);
    }
    session.scheduler.run();
  }
}

function protocolError(message: string): ConnectionError {
  return new ConnectionError(ErrorCode.protocolError, message);
}

function sizeError(message: string): ConnectionError {
  return new ConnectionError(ErrorCode.frameSizeError, message);
}
