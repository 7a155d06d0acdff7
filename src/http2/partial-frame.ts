/** Buffers an incomplete frame. Received chunks are borrowed, so a frame that is split across chunks is copied here. */
import { emptyBytes } from "../base/bytes.ts";
import { defaultMaxFrameSize, frameHeaderSize } from "./frame.ts";

/** A connection does not keep a larger buffer between frames: ten thousand idle connections would use too much memory. */
const retainedBytesMax = 1024;
const frameBytesMax = frameHeaderSize + defaultMaxFrameSize;
/** Up to this size, a loop is faster than creating a view for a native copy. */
const loopBytesMax = 64;
/** A pool of larger buffers. Every chunk of a long message completes one partial frame and starts another. */
const spares: Uint8Array[] = [];
const sparesMax = 64;

export class PartialFrame {
  /** The frame so far: `bytes[0, length)`. */
  bytes: Uint8Array = emptyBytes;
  length = 0;

  /** Copies `chunk[start, end)`, the beginning of a frame. */
  begin(chunk: Uint8Array, start: number, end: number): void {
    const size = end - start;
    this.#grow(size);
    const { bytes } = this;
    if (size > loopBytesMax) bytes.set(chunk.subarray(start, end));
    else for (let index = 0; index < size; index++) bytes[index] = chunk[start + index];
    this.length = size;
  }

  /** Copies from `chunk[start, …)` until `targetLength` bytes are buffered. Returns the number of bytes copied. */
  fill(chunk: Uint8Array, start: number, targetLength: number): number {
    const take = Math.min(targetLength - this.length, chunk.length - start);
    if (take <= 0) return 0;
    this.#grow(targetLength);
    this.bytes.set(chunk.subarray(start, start + take), this.length);
    this.length += take;
    return take;
  }

  get hasHeader(): boolean {
    return this.length >= frameHeaderSize;
  }

  /** Empties the buffer. The caller owns the returned bytes until it passes them to {@link recycle}. */
  take(): Uint8Array {
    const { bytes } = this;
    this.length = 0;
    this.bytes = emptyBytes;
    return bytes;
  }

  /** Returns the buffer from {@link take} for reuse. */
  recycle(bytes: Uint8Array): void {
    if (bytes.length > retainedBytesMax) releaseSpare(bytes);
    else if (this.length === 0) this.bytes = bytes;
  }

  #grow(size: number): void {
    const { bytes, length } = this;
    if (bytes.length >= size) return;
    const grown = size > retainedBytesMax ? takeSpare() : new Uint8Array(Math.max(size, 256));
    grown.set(bytes.subarray(0, length));
    this.bytes = grown;
  }
}

function takeSpare(): Uint8Array {
  return spares.pop() ?? new Uint8Array(frameBytesMax);
}

function releaseSpare(bytes: Uint8Array): void {
  if (spares.length < sparesMax) spares.push(bytes);
}
