/** Converts between the keys and values of the public API and those in the cluster: adds or removes a prefix, and decodes. */
import { asBuffer, copyBytes, emptyBytes, prefixEnd } from "../../base/bytes.ts";
import { quoteBytes } from "../../base/quote.ts";
import { keyOf, type KeyRange, rangeOf } from "./arguments.ts";
import type { Data, Keys } from "./types.ts";

/** Converts a view of a response to an owned key or value. @returns undefined if `T` cannot represent the bytes. */
type Decoding<T> = (view: Uint8Array) => T | undefined;

export const asText: Decoding<string> = (view) => {
  const text = asBuffer(view).toString();
  // Decoding replaces invalid bytes with U+FFFD, but valid text may contain that character too.
  return text.includes("\ufffd") && !Buffer.from(text).equals(view) ? undefined : text;
};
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

  decodeKey(view: Uint8Array): T | undefined {
    return this.decodeValue(this.#withoutPrefix(view));
  }

  /** Reading an element that could not be decoded throws. */
  decodeKeys(views: readonly Uint8Array[]): T[] {
    const keys = views.map((view) => this.decodeKey(view));
    for (const [index, view] of views.entries()) {
      if (keys[index] === undefined) this.#throwOnRead(keys, index, view);
    }
    return keys as T[];
  }

  /**
   * Makes reading a field that could not be decoded throw. The call itself must succeed: it may be a write that was applied, and the
   * caller may need only other fields or entries. A result without such a field remains a plain object.
   */
  guard<Result extends { key: T | undefined; value: T | undefined }>(
    result: Result,
    keyView: Uint8Array,
  ): Result & { key: T; value: T } {
    if (result.key === undefined) this.#throwOnRead(result, "key", keyView);
    if (result.value === undefined) this.#throwOnRead(result, "value", keyView);
    return result as Result & { key: T; value: T };
  }

  /** The property stays enumerable, so that a copy or JSON does not silently omit it. */
  #throwOnRead(result: object, field: "key" | "value" | number, keyView: Uint8Array): void {
    const key = copyBytes(this.#withoutPrefix(keyView));
    const get = (): never => {
      const subject = field === "value" ? "the value of the key" : "the key";
      throw new TypeError(`${subject} ${quoteBytes(key)} is not valid UTF-8; read it with client.bytes`);
    };
    Object.defineProperty(result, field, { get, enumerable: true });
  }

  #withoutPrefix(view: Uint8Array): Uint8Array {
    return this.prefix.length === 0 ? view : view.subarray(this.prefix.length);
  }
}

/** For the client's own requests, whose keys are complete. */
export const rawKeyspace = new Keyspace(asBytes);
