/** A queue of received, undecoded bytes. Chunks are appended as they arrive, and fields are read as contiguous bytes. */
import { RaftDecodeError } from "../wire/raft/reader.ts";

const TWO_32 = 0x1_0000_0000;
const HIGH_MAX = 0x1f_ffff;

export class ByteQueue {
  /** Number of unread bytes. */
  length = 0;
  readonly #chunks: Uint8Array[] = [];
  /** Read offset in the first chunk. */
  #offset = 0;

  /** @param chunk - the queue takes ownership; results may be views of it. */
  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.length += chunk.length;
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
    let filled = 0;
    while (filled < count) {
      const chunk = this.#chunks[0];
      const part = Math.min(count - filled, chunk.length - this.#offset);
      joined.set(chunk.subarray(this.#offset, this.#offset + part), filled);
      filled += part;
      this.#advance(part);
    }
    return joined;
  }

  #advance(count: number): void {
    this.length -= count;
    this.#offset += count;
    if (this.#offset < this.#chunks[0].length) return;
    this.#chunks.shift();
    this.#offset = 0;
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
