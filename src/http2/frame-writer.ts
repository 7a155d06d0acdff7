/**
 * Encodes the DATA and HEADERS frames of a connection into its {@link Output}, and debits the send windows (RFC 9113
 * section 6.9). It is the session's base class rather than a member, so that sending needs no further lookup.
 */
import type { Connection } from "../platform/network.ts";
import { ControlFrames } from "./control-frames.ts";
import {
  Flag,
  FrameType,
  defaultWindowSize,
  frameHeaderSize,
  streamIdOffset,
  writeFrameHeader,
  writeUint32,
} from "./frame.ts";
import type { Http2Limits } from "./limits.ts";
import { type BufferPool, type FlushQueue, Output } from "./output.ts";
import { PeerSettings } from "./peer-settings.ts";

/** The sending state of a stream; see `Http2Stream`. */
interface SendingStream {
  readonly id: number;
  readonly queuedBytes: number;
  sendWindow: number;
  sentEnd: boolean;
}

export abstract class FrameWriter {
  readonly output: Output;
  readonly control: ControlFrames;
  /** SETTINGS of the peer. */
  readonly peer = new PeerSettings();
  /** Number of HEADERS and DATA frames sent, for the keepalive policy and the WINDOW_UPDATE allowance. */
  framesSent = 0;
  /** The connection's send window. */
  sendWindow = defaultWindowSize;

  constructor(connection: Connection, options: { limits: Http2Limits; pool: BufferPool; flushQueue: FlushQueue }) {
    this.output = new Output(connection, options.pool, options.flushQueue, () => this.chargeOutput());
    this.control = new ControlFrames(this.output, options.limits, () => this.destroy());
  }

  /** Closes the connection immediately. */
  abstract destroy(): void;

  /** Charges the client for the bytes that the socket has not accepted. */
  protected abstract chargeOutput(): void;

  /**
   * Whether `size` bytes can be sent immediately in one DATA frame, with {@link beginData}. Otherwise the caller must
   * queue them.
   */
  canSendNow(stream: SendingStream, size: number): boolean {
    return (
      stream.queuedBytes === 0 &&
      size <= stream.sendWindow &&
      size <= this.sendWindow &&
      size <= this.peer.maxFrameSize &&
      !this.output.blocked
    );
  }

  /**
   * Writes the header of a DATA frame and reserves its `size` bytes. The caller writes them at
   * `output.bytes[output.position]` and advances the position by exactly `size`.
   */
  beginData(stream: SendingStream, size: number, endStream: boolean): void {
    const { output } = this;
    output.reserve(frameHeaderSize + size);
    stream.sendWindow -= size;
    this.sendWindow -= size;
    this.framesSent++;
    const flags = endStream ? Flag.endStream : Flag.none;
    output.position = writeFrameHeader(output.bytes, output.position, size, FrameType.data, flags, stream.id);
    if (endStream) stream.sentEnd = true;
  }

  /**
   * Sends a copy of a complete DATA frame that is shared between streams, with this stream's identifier.
   * {@link canSendNow} must allow it.
   */
  sendFrame(stream: SendingStream, frame: Uint8Array): void {
    const { output } = this;
    const size = frame.length - frameHeaderSize;
    output.reserve(frame.length);
    stream.sendWindow -= size;
    this.sendWindow -= size;
    this.framesSent++;
    const { bytes, position } = output;
    bytes.set(frame, position);
    writeUint32(bytes, position + streamIdOffset, stream.id);
    output.position = position + frame.length;
  }

  /** Sends an encoded header block, `block[start, end)`, in one HEADERS frame and CONTINUATION frames as needed. */
  sendHeaders(id: number, block: Uint8Array, start: number, end: number, endStream: boolean): void {
    const { output } = this;
    const first = Math.min(end - start, this.peer.maxFrameSize);
    this.control.reserve(frameHeaderSize + first);
    this.framesSent++;
    const last = first === end - start;
    const flags = (endStream ? Flag.endStream : 0) | (last ? Flag.endHeaders : 0);
    let position = writeFrameHeader(output.bytes, output.position, first, FrameType.headers, flags, id);
    const { bytes } = output;
    for (let index = start; index < start + first; index++) bytes[position++] = block[index]!;
    output.position = position;
    for (let offset = start + first; offset < end; offset += this.peer.maxFrameSize) {
      const part = block.subarray(offset, Math.min(end, offset + this.peer.maxFrameSize));
      this.control.reserve(frameHeaderSize + part.length);
      const partFlags = offset + part.length === end ? Flag.endHeaders : Flag.none;
      output.position = writeFrameHeader(
        output.bytes,
        output.position,
        part.length,
        FrameType.continuation,
        partFlags,
        id,
      );
      output.bytes.set(part, output.position);
      output.position += part.length;
    }
  }
}
