/** Byte array helpers. Keys compare as unsigned bytes, never as text. */
import { Slab } from "./slab.ts";

export const emptyBytes: Uint8Array = new Uint8Array(0);

/** Compares as unsigned bytes: negative, zero or positive. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/** Copies a view, so that retaining it does not pin the socket chunk that it came from. */
export function copyBytes(view: Uint8Array): Uint8Array {
  return new Uint8Array(view);
}

let lastWhole = emptyBytes;
let lastBuffer = emptyBytes.buffer;
let lastStart = 0;

/** Like `whole.subarray(start, start + length)`, but twice as fast, and faster still for repeated calls on one array. */
export function viewOf(whole: Uint8Array, start: number, length: number): Uint8Array {
  if (whole !== lastWhole) {
    lastWhole = whole;
    lastBuffer = whole.buffer;
    lastStart = whole.byteOffset;
  }
  return new Uint8Array(lastBuffer, lastStart + start, length);
}

const shortLivedSlab = new Slab();

/** Copies a small, short-lived array into a shared slab, which is freed only when all of its arrays are unreachable. */
export function copyShortLived(view: Uint8Array): Uint8Array {
  const copy = shortLivedSlab.allocate(view.length);
  copy.set(view);
  return copy;
}

/**
 * Concatenates `parts` into a new plain `Uint8Array`. Its views cost half as much as a `Buffer`'s and pin no pool.
 *
 * @param size - the sum of the lengths.
 */
export function joinBytes(parts: readonly Uint8Array[], size: number): Uint8Array {
  const joined = new Uint8Array(size);
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}

/** A `Buffer` over the same memory, for its text conversions. */
export function asBuffer(view: Uint8Array): Buffer {
  return Buffer.from(view.buffer, view.byteOffset, view.byteLength);
}

/** Converts bytes to a string losslessly, one character per byte. */
export function latin1Of(bytes: Uint8Array): string {
  return asBuffer(bytes).toString("latin1");
}

/** Whether a range end means the end of the keyspace. */
export function isOpenEnded(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

/** The smallest key greater than every key that starts with `prefix`; `[0]` (etcd's "to the end") when there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let index = prefix.length - 1; index >= 0; index--) {
    const byte = prefix[index];
    if (byte < 0xff) {
      const end = new Uint8Array(prefix.subarray(0, index + 1)); // a copy: `slice` of a Buffer would be a view
      end[index] = byte + 1;
      return end;
    }
  }
  return new Uint8Array(1);
}
