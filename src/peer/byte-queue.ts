/** A queue of received, undecoded bytes. Chunks are appended as they arrive, and fields are read as contiguous bytes. */
import { assert } from "../base/assert.ts";
import { copyBytes } from "../base/bytes.ts";
import { RaftDecodeError } from "../wire/raft/reader.ts";

const TWO_32 = 0x1_0000_0000;
const HIGH_MAX = 0x1f_ffff;
/** A field within these sizes is assembled as it arrives. The maximum limits what a declared size alone can allocate. */
const assembledBytes = { min: 32 << 10, max: 16 << 20 } as const;

export class ByteQueue {
  /** Number of unread bytes. */
  length = 0;
  readonly #chunks: Uint8Array[] = [];
  /** Read offset in the first chunk. */
  #offset = 0;
  /** The field that is being assembled. It contains all unread bytes, and becomes a chunk when it is complete. */
  #field: Uint8Array | undefined;

  /**
   * @param chunk - borrowed until the call returns.
   * @param fieldBytes - the size of the next read, if it is known. A large field is then copied once instead of twice.
   */
  push(chunk: Uint8Array, fieldBytes = 0): void {
    const isLarge = fieldBytes >= assembledBytes.min && fieldBytes <= assembledBytes.max;
    const rest = isLarge && this.length < fieldBytes ? this.#assemble(chunk, fieldBytes) : chunk;
    if (rest.length === 0) return;
    this.#chunks.push(copyBytes(rest));
    this.length += rest.length;
  }

  /** @returns the part of `chunk` after the field. */
  #assemble(chunk: Uint8Array, fieldBytes: number): Uint8Array {
    const filled = this.length;
    if (this.#field === undefined) {
      this.#field = new Uint8Array(Buffer.allocUnsafeSlow(fieldBytes).buffer, 0, fieldBytes);
      this.#moveTo(this.#field, filled);
    }
    const count = Math.min(chunk.length, fieldBytes - filled);
    this.#field.set(chunk.subarray(0, count), filled);
    this.length = filled + count;
    if (this.length === fieldBytes) {
      this.#chunks.push(this.#field);
      this.#field = undefined;
    }
    return chunk.subarray(count);
  }

  /** Reads one byte. The queue must not be empty. */
  takeByte(): number {
    const byte = this.#chunks[0][this.#offset];
    this.#advance(1);
    return byte;
  }

  /** Reads a big-endian u64. Requires eight queued bytes. @throws {RaftDecodeError} above 2^53 - 1. */
  takeCounter(): number {
    const bytes = this.take(8);
    const high = ((bytes[0] << 24) | (bytes[1] << 16) | (bytes[2] << 8) | bytes[3]) >>> 0;
    const low = ((bytes[4] << 24) | (bytes[5] << 16) | (bytes[6] << 8) | bytes[7]) >>> 0;
    if (high > HIGH_MAX) throw new RaftDecodeError("counter above 2^53 - 1");
    return high * TWO_32 + low;
  }

  /** Reads `count` queued bytes: a view if they are in one chunk, otherwise a copy. The caller owns the result. */
  take(count: number): Uint8Array {
    const first = this.#chunks[0];
    if (count <= first.length - this.#offset) {
      const view = first.subarray(this.#offset, this.#offset + count);
      this.#advance(count);
      return view;
    }
    const joined = new Uint8Array(count);
    this.#moveTo(joined, count);
    return joined;
  }

  #moveTo(target: Uint8Array, count: number): void {
    let filled = 0;
    while (filled < count) {
      const chunk = this.#chunks[0];
      const part = Math.min(count - filled, chunk.length - this.#offset);
      target.set(chunk.subarray(this.#offset, this.#offset + part), filled);
      filled += part;
      this.#advance(part);
    }
  }

  #advance(count: number): void {
    this.length -= count;
    this.#offset += count;
    if (this.#offset < this.#chunks[0].length) return;
    this.#chunks.shift();
    this.#offset = 0;
    assert(this.#chunks.length > 0 || this.length === 0, "an empty byte queue holds no bytes");
  }
}

/** Writes a big-endian u64 and returns the end offset. */
export function writeCounter(target: Uint8Array, offset: number, value: number): number {
  const high = Math.floor(value / TWO_32);
  target[offset] = high >>> 24;
  target[offset + 1] = high >>> 16;
  target[offset + 2] = high >>> 8;
  target[offset + 3] = high;
  target[offset + 4] = value >>> 24;
  target[offset + 5] = value >>> 16;
  target[offset + 6] = value >>> 8;
  target[offset + 7] = value;
  return offset + 8;
}
