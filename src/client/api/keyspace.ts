/** Converts between the keys and values of the public API and those in the cluster: adds or removes a prefix, and decodes. */
import { copyBytes, emptyBytes, prefixEnd } from "../../base/bytes.ts";
import { keyOf, type KeyRange, rangeOf } from "./arguments.ts";
import type { Data, Keys } from "./types.ts";

/** Converts a view of a response to an owned key or value. */
type Decoding<T> = (view: Uint8Array) => T;

export const asText: Decoding<string> = (view) => Buffer.from(view.buffer, view.byteOffset, view.length).toString();
export const asBytes: Decoding<Uint8Array> = copyBytes;

export class Keyspace<T> {
  readonly decodeValue: Decoding<T>;
  readonly prefix: Uint8Array;

  /** @param prefix - owned. */
  constructor(decoding: Decoding<T>, prefix = emptyBytes) {
    this.decodeValue = decoding;
    this.prefix = prefix;
  }

  /** Without a prefix, the bytes are borrowed. */
  encodeKey(key: Data): Uint8Array {
    return this.prefixed(keyOf(key));
  }

  /** The result is owned, and within the prefix. */
  encodeRange(keys: Keys): KeyRange {
    const range = rangeOf(keys);
    if (this.prefix.length === 0) return range;
    const key = this.prefixed(range.key);
    if (range.rangeEnd.length === 0) return { key, rangeEnd: emptyBytes };
    const isUnbounded = range.rangeEnd.length === 1 && range.rangeEnd[0] === 0;
    return { key, rangeEnd: isUnbounded ? prefixEnd(this.prefix) : this.prefixed(range.rangeEnd) };
  }

  prefixed(key: Uint8Array): Uint8Array {
    return this.prefix.length === 0 ? key : Buffer.concat([this.prefix, key]);
  }

  /** Keys are not empty, so the prefix itself is not a key of this keyspace. */
  contains(key: Uint8Array): boolean {
    const { length } = this.prefix;
    return key.length > length && Buffer.compare(key.subarray(0, length), this.prefix) === 0;
  }

  decodeKey(view: Uint8Array): T {
    return this.decodeValue(this.prefix.length === 0 ? view : view.subarray(this.prefix.length));
  }
}

/** For the client's own requests, whose keys are complete. */
export const rawKeyspace = new Keyspace(asBytes);
