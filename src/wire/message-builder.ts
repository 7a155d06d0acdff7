/** Encodes a protobuf message of unknown size into one growing buffer, with no object per field. */
import { sizeOfVarint, writeVarint, writeVarint64 } from "./hot/wire-writer.ts";

/** A tag and a 64-bit varint. */
const fieldHeaderBytesMax = 15;

export class MessageBuilder {
  #buffer: Uint8Array;
  #length = 0;

  constructor(capacity = 64) {
    this.#buffer = new Uint8Array(capacity);
  }

  get length(): number {
    return this.#length;
  }

  /** A view of the message so far, valid until the next write. */
  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Appends fields that are already encoded. */
  append(fields: Uint8Array): void {
    this.#reserve(fields.length);
    this.#buffer.set(fields, this.#length);
    this.#length += fields.length;
  }

  varintField(number: number, value: bigint): void {
    this.#reserve(fieldHeaderBytesMax);
    this.#length = writeVarint64(this.#buffer, writeVarint(this.#buffer, this.#length, number * 8), value);
  }

  bytesField(number: number, value: Uint8Array): void {
    this.#reserve(fieldHeaderBytesMax + value.length);
    const start = writeVarint(this.#buffer, writeVarint(this.#buffer, this.#length, number * 8 + 2), value.length);
    this.#buffer.set(value, start);
    this.#length = start + value.length;
  }

  /** Starts an embedded message. @returns the offset to pass to {@link endMessage}. */
  beginMessage(number: number): number {
    this.#reserve(fieldHeaderBytesMax);
    this.#length = writeVarint(this.#buffer, this.#length, number * 8 + 2) + 1;
    return this.#length;
  }

  /** Writes the length prefix, and moves the message if the prefix needs more than one byte. */
  endMessage(start: number): void {
    const size = this.#length - start;
    const shift = sizeOfVarint(size) - 1;
    if (shift > 0) {
      this.#reserve(shift);
      this.#buffer.copyWithin(start + shift, start, this.#length);
      this.#length += shift;
    }
    writeVarint(this.#buffer, start - 1, size);
  }

  #reserve(size: number): void {
    if (this.#length + size <= this.#buffer.length) return;
    const grown = new Uint8Array(Math.max(this.#length + size, this.#buffer.length * 2));
    grown.set(this.bytes);
    this.#buffer = grown;
  }
}
