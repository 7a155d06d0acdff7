/**
 * Builds successive `RangeStream` messages in one reused buffer. The fields that precede the pairs are known last, so
 * space is reserved in front of the pairs:
 *
 *     ... | 0a length | header | 12 length pair | 12 length pair | ... | more, count
 */
import { assert } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import { sizeOfRangeTail, writeRangeTail } from "../../wire/hot/kv-responses.ts";
import { sizeOfLength, sizeOfVarint, writeBytes, writeVarint } from "../../wire/hot/wire-writer.ts";
import { batchedBytesMax } from "../../wire/receive-limit.ts";

const frontBytes = 128;
/** For `more` and `count`. */
const tailBytesMax = 16;
const initialBytes = 8 * 1024;

export class RangeMessage {
  #bytes = new Uint8Array(initialBytes);
  #end = frontBytes;
  #deferred: Uint8Array | undefined;

  /** The last pair was too large to share the message. {@link begin} adds it to the next. */
  get hasDeferred(): boolean {
    return this.#deferred !== undefined;
  }

  begin(): void {
    const pair = this.#deferred;
    this.#deferred = undefined;
    // Only the message is charged to the client, not the space that an earlier one needed.
    if (this.#bytes.length > 4 * Math.max(this.#end, 8 * initialBytes)) this.#bytes = new Uint8Array(initialBytes);
    this.#end = frontBytes;
    if (pair !== undefined) this.add(pair);
  }

  /** @param pair - an encoded KeyValue, which is copied. */
  add(pair: Uint8Array): void {
    assert(!this.hasDeferred, "a large pair ends its message");
    const needed = this.#end + sizeOfLength(pair.length) + tailBytesMax;
    if (needed > batchedBytesMax && this.#end > frontBytes) return void (this.#deferred = copyBytes(pair));
    if (needed > this.#bytes.length) this.#grow(needed);
    this.#end = writeBytes(this.#bytes, this.#end, 0x12, pair);
  }

  /** @returns the message, valid until the next {@link begin}. */
  finish(header: Uint8Array, more: boolean, count: number): Uint8Array {
    const bytes = this.#bytes;
    assert(sizeOfRangeTail(more, count) <= tailBytesMax, "the trailing fields fit in the reserved space");
    const end = writeRangeTail(more, count, bytes, this.#end);
    const headerAt = frontBytes - header.length;
    const size = end - headerAt;
    const start = headerAt - 1 - sizeOfVarint(size);
    assert(start >= 0, "the header fits in the reserved space");
    bytes.set(header, headerAt);
    bytes[start] = 0x0a;
    writeVarint(bytes, start + 1, size);
    return bytes.subarray(start, end);
  }

  #grow(needed: number): void {
    const bytes = new Uint8Array(needed + Math.min(needed, 2 * initialBytes));
    bytes.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = bytes;
  }
}
