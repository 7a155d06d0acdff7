/** The pairs that a range returns, as 20 bytes each instead of their contents, which are read as the client receives them. */
import { assert } from "../base/assert.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import type { Steps } from "../base/steps.ts";
import { reading, readingEach, type Wait, type Waits, withReadAhead } from "../base/waits.ts";
import type { DeferredPairs } from "../wire/hot/types.ts";
import { sizeOfLength, writeBytes } from "../wire/hot/wire-writer.ts";
import { PairMemory } from "./index/newest-pairs.ts";
import { pairWithoutValue, sizeWithoutValue, writeWithoutValues } from "./key-pairs.ts";
import type { ReadView } from "./read-view.ts";
import { lengthOfRow } from "./stored-pair.ts";

const chunkBytes = 128 << 10;
/**
 * An overwritten key is extracted from its row, which may be far larger than the key, so a chunk has at most 32 such
 * keys.
 */
const oldKeyCostBytes = chunkBytes / 32;
/** Even a small row may need a disk read, so a chunk has at most 512 rows. */
const rowCostBytes = chunkBytes / 512;

export class Selection implements DeferredPairs {
  readonly main: Float64Array<ArrayBuffer>;
  readonly sub: Uint32Array<ArrayBuffer>;
  readonly slot: Uint32Array<ArrayBuffer>;
  length = 0;
  bytes = 0;
  #largestBytes = 0;
  /** Encoded size of each pair with its tag and length. */
  readonly #size: Uint32Array;
  readonly #view: ReadView;
  readonly #keysOnly: boolean;
  /**
   * Caches, by position, the first keys whose rows had to be read for their size, so that a small response reads each
   * row once.
   */
  #oldKeys: Map<number, Uint8Array> | undefined;

  constructor(view: ReadView, capacity: number, keysOnly: boolean) {
    this.main = new Float64Array(capacity);
    this.sub = new Uint32Array(capacity);
    this.slot = new Uint32Array(capacity);
    this.#size = new Uint32Array(capacity);
    this.#view = view;
    this.#keysOnly = keysOnly;
  }

  push(slot: number, main: number, sub: number): void {
    const view = this.#view;
    const length = this.#keysOnly
      ? this.#sizeOfKey(slot, main, sub)
      : lengthOfRow(view.core.index.rowBytesAt(slot, main));
    const at = this.length++;
    this.main[at] = main;
    this.sub[at] = sub;
    this.slot[at] = slot;
    this.#size[at] = sizeOfLength(length);
    this.bytes += this.#size[at];
    this.#largestBytes = Math.max(this.#largestBytes, this.#size[at]);
  }

  get bufferBytes(): number {
    return Math.max(Math.min(this.bytes, chunkBytes), this.#largestBytes);
  }

  *read(): Steps<Uint8Array[]> {
    const view = this.#view;
    const { main, sub, slot } = this;
    const pairs: Uint8Array[] = [];
    const add = (at: number): void => {
      pairs.push(
        this.#keysOnly
          ? (this.#oldKeys?.get(at) ?? pairWithoutValue(view.core, view.rows, slot[at], main[at], sub[at]))
          : view.responseRow(slot[at], main[at], sub[at]),
      );
    };
    yield* view.readInSteps(this.length, add, this.#readAhead);
    return pairs;
  }

  *encode(tag: number): Generator<Uint8Array | Wait, void, undefined> {
    const buffer = bufferPool.take(this.bufferBytes);
    try {
      yield* this.#encodeIn(new PairMemory(buffer), tag);
    } finally {
      bufferPool.release(buffer);
    }
  }

  *#encodeIn(memory: PairMemory, tag: number): Generator<Uint8Array | Wait, void, undefined> {
    const { index } = this.#view.core;
    for (let from = 0; from < this.length;) {
      let size = 0;
      let to = from;
      for (
        let cost = 0;
        to < this.length && cost < chunkBytes && (to === from || size + this.#size[to] <= chunkBytes);
        to++
      ) {
        size += this.#size[to];
        if (!this.#keysOnly) cost += rowCostBytes;
        else if (!index.isNewest(this.slot[to], this.main[to], this.sub[to])) cost += oldKeyCostBytes;
      }
      memory.end = 0;
      yield* this.#write(tag, from, to, memory);
      assert(memory.end === size, "pairs have the size that the index recorded");
      yield memory.bytes.subarray(0, size);
      from = to;
    }
  }

  #sizeOfKey(slot: number, main: number, sub: number): number {
    const { core, rows } = this.#view;
    if (this.bytes >= chunkBytes || core.index.isNewest(slot, main, sub))
      return sizeWithoutValue(this.#view, slot, main, sub);
    const pair = pairWithoutValue(core, rows, slot, main, sub);
    (this.#oldKeys ??= new Map()).set(this.length, pair);
    return pair.length;
  }

  #write(tag: number, from: number, to: number, memory: PairMemory): Waits<unknown> {
    const view = this.#view;
    if (this.#keysOnly) {
      const write = (): void => {
        memory.end = 0;
        writeWithoutValues(view.core, view.rows, tag, this, from, to, memory);
      };
      const readAhead = (wait: Wait): void => {
        for (let at = from; at < to && this.#readAhead(wait, at);) at++;
      };
      // A chunk needs few rows, so it is simply written again.
      return reading(() => withReadAhead(write, readAhead));
    }
    const write = (at: number): boolean => {
      const row = view.core.row(view.rows, this.slot[at], this.main[at], this.sub[at], "transient");
      memory.end = writeBytes(memory.bytes, memory.end, tag, row);
      return true;
    };
    return readingEach(from, to, write, this.#readAhead);
  }

  readonly #readAhead = (wait: Wait, at: number): boolean => {
    const { slot, main, sub } = this;
    const view = this.#view;
    return this.#keysOnly
      ? view.readOldAhead(wait, slot[at], main[at], sub[at])
      : view.readAhead(wait, slot[at], main[at], sub[at]);
  };
}
