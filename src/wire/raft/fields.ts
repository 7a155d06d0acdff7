/** Helpers shared by the Raft codecs: field tags, and buffers of exactly the computed size. */
import { assert } from "../../base/assert.ts";

/** A field's tag. It fits in one byte, because all field numbers here are below 16. */
export const varint = (field: number): number => field << 3;
export const delimited = (field: number): number => (field << 3) | 2;

/** Allocates `size` bytes, which `write` must fill exactly. */
export function encode(size: number, write: (target: Uint8Array) => number): Uint8Array {
  const target = new Uint8Array(size);
  const end = write(target);
  assert(end === size, "a message is as long as its computed size");
  return target;
}
