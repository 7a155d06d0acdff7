/**
 * Splits received bytes into frames. Chunks are borrowed: complete frames are delivered in place, and a partial frame
 * is copied and completed from the next chunk. A server first reads the client's connection preface.
 */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import { defaultMaxFrameSize, frameHeaderSize } from "./frame.ts";
import { PartialFrame } from "./partial-frame.ts";
import { clientPreface } from "./preface.ts";

export interface FrameSink {
  /** Stops the reader permanently. */
  readonly closing: boolean;
  /** Pauses the reader. */
  readonly mustWait?: boolean;
  /** Handles the frame at `bytes[offset, end)`, header included, borrowed until this returns. */
  frame(bytes: Uint8Array, offset: number, end: number): void;
}

export class FrameReader {
  readonly #sink: FrameSink;
  readonly #partial = new PartialFrame();
  #prefaceDone: number;

  constructor(sink: FrameSink, { expectsPreface }: { expectsPreface: boolean }) {
    this.#sink = sink;
    this.#prefaceDone = expectsPreface ? 0 : clientPreface.length;
  }

  /**
   * @returns the number of bytes consumed: all, unless the sink must wait.
   * @throws {ConnectionError} for an invalid preface or an oversized frame. Errors of the sink propagate.
   */
  read(chunk: Uint8Array): number {
    let position = this.#prefaceDone < clientPreface.length ? this.#readPreface(chunk) : 0;
    if (this.#partial.length > 0) position = this.#completeFrame(chunk, position);
    const end = chunk.length;
    const sink = this.#sink;
    while (!sink.closing && end - position >= frameHeaderSize) {
      const next = position + frameHeaderSize + payloadLength(chunk, position);
      if (next > end) break;
      if (sink.mustWait === true) return position;
      sink.frame(chunk, position, next);
      position = next;
    }
    if (position < end && !sink.closing) this.#partial.begin(chunk, position, end);
    return end;
  }

  #readPreface(chunk: Uint8Array): number {
    let position = 0;
    while (position < chunk.length && this.#prefaceDone < clientPreface.length) {
      if (chunk[position++] !== clientPreface[this.#prefaceDone++]) {
        throw new ConnectionError(ErrorCode.protocolError, "bad connection preface");
      }
    }
    return position;
  }

  /** Completes the partial frame from `chunk` and delivers it. Returns the offset of the next frame. */
  #completeFrame(chunk: Uint8Array, start: number): number {
    const partial = this.#partial;
    let position = start;
    if (!partial.hasHeader) {
      position += partial.fill(chunk, position, frameHeaderSize);
      if (!partial.hasHeader) return position;
    }
    const frameSize = frameHeaderSize + payloadLength(partial.bytes, 0);
    position += partial.fill(chunk, position, frameSize);
    if (partial.length === frameSize) {
      const frame = partial.take();
      this.#sink.frame(frame, 0, frameSize);
      partial.recycle(frame);
    }
    return position;
  }
}

/** The frame's payload length. @throws {ConnectionError} if it exceeds SETTINGS_MAX_FRAME_SIZE. */
function payloadLength(bytes: Uint8Array, offset: number): number {
  const length = (bytes[offset] << 16) | (bytes[offset + 1] << 8) | bytes[offset + 2];
  if (length > defaultMaxFrameSize) throw new ConnectionError(ErrorCode.frameSizeError, "frame too large");
  return length;
}
