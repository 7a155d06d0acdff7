/**
 * Reads the protobuf fields of Raft messages. Terms, indexes and lengths are read as `number`, and IDs as `bigint`, so
 * decoding an entry needs no BigInt.
 */
import { assert } from "../../base/assert.ts";

/** The bytes are not a valid Raft message, or contain a term or index above 2^53 - 1. */
export class RaftDecodeError extends Error {
  override readonly name = "RaftDecodeError";
}

/** Maximum nesting depth. Only `responses` nests recursively, and it is never sent on the wire. */
const DEPTH_MAX = 16;

const TWO_32 = 0x1_0000_0000;
const HIGH_MAX = 0x1f_ffff; // upper 32 bits of 2^53 - 1

/**
 * Iterates over the fields of one message in `[position, end)` of `bytes`. Bytes fields are returned as views. Every
 * method throws {@link RaftDecodeError} if the input is truncated or malformed.
 */
export class Reader {
  readonly bytes: Uint8Array;
  position: number;
  end: number;
  #low = 0;
  #high = 0;
  #depth = 0;

  constructor(bytes: Uint8Array, position = 0, end = bytes.length) {
    this.bytes = bytes;
    this.position = position;
    this.end = end;
  }

  /** The next field's key (number << 3 | wire type), or 0 at the end of the message. */
  key(): number {
    if (this.position >= this.end) return 0;
    const first = this.bytes[this.position];
    if (first < 0x80) {
      this.position++;
      if (first < 8) throw new RaftDecodeError("field number 0");
      return first;
    }
    const key = this.counter();
    if (key < 8 || key >= TWO_32) throw new RaftDecodeError("field number out of range");
    return key;
  }

  /** A varint that must be below 2^53. */
  counter(): number {
    const first = this.#byte();
    if (first < 0x80) return first;
    this.position--;
    this.#readVarint();
    if (this.#high > HIGH_MAX) throw new RaftDecodeError("counter above 2^53 - 1");
    return this.#high * TWO_32 + this.#low;
  }

  /** A varint of up to 64 bits. */
  id(): bigint {
    this.#readVarint();
    return this.#high === 0 ? BigInt(this.#low) : (BigInt(this.#high) << 32n) | BigInt(this.#low);
  }

  bool(): boolean {
    this.#readVarint();
    return this.#low !== 0 || this.#high !== 0;
  }

  /** A length-delimited field as a view of the input. */
  view(): Uint8Array {
    const start = this.#length();
    return this.bytes.subarray(start, this.position);
  }

  /** Enters a nested message. Pass the result to {@link leave} after reading its fields. */
  enter(): number {
    if (++this.#depth > DEPTH_MAX) throw new RaftDecodeError("nested too deeply");
    const start = this.#length();
    const outerEnd = this.end;
    this.end = this.position;
    this.position = start;
    return outerEnd;
  }

  leave(outerEnd: number): void {
    assert(this.position === this.end, "a nested message is read to its end");
    this.#depth--;
    this.end = outerEnd;
  }

  /** Skips an unknown field. */
  skip(key: number): void {
    switch (key & 7) {
      case 0:
        this.#readVarint();
        return;
      case 1:
        this.#advance(8);
        return;
      case 2:
        this.#length();
        return;
      case 5:
        this.#advance(4);
        return;
      default:
        throw new RaftDecodeError(`wire type ${key & 7}`);
    }
  }

  /** Advances past a length-delimited field and returns the offset of its bytes. */
  #length(): number {
    const size = this.counter();
    const start = this.position;
    this.#advance(size);
    return start;
  }

  #advance(size: number): void {
    if (size > this.end - this.position) throw new RaftDecodeError("unexpected end of message");
    this.position += size;
  }

  #byte(): number {
    if (this.position >= this.end) throw new RaftDecodeError("unexpected end of message");
    return this.bytes[this.position++];
  }

  /** Reads a varint as bits 0-27, 28-55 and 56-63, and stores it as two 32-bit halves. */
  #readVarint(): void {
    let low = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#byte();
      low |= (byte & 0x7f) << shift;
      if (byte < 0x80) return this.#set(low, 0, 0);
    }
    let middle = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#byte();
      middle |= (byte & 0x7f) << shift;
      if (byte < 0x80) return this.#set(low, middle, 0);
    }
    const ninth = this.#byte();
    if (ninth < 0x80) return this.#set(low, middle, ninth);
    const tenth = this.#byte();
    if (tenth > 1) throw new RaftDecodeError("varint of more than 64 bits");
    return this.#set(low, middle, (ninth & 0x7f) | (tenth << 7));
  }

  #set(low: number, middle: number, top: number): void {
    this.#low = (low | (middle << 28)) >>> 0;
    this.#high = ((middle >>> 4) | (top << 24)) >>> 0;
  }
}
