/**
 * The largest prefixes of the key index, as prefix-sums.ts selects them.
 *
 * The index keeps the sums of each chunk of 512 keys. Where no prefix that ends or begins in a chunk can be large
 * enough, only those sums are read, so that most of the time is spent on some 100 chunks, however many there are.
 */
import type { Steps } from "../../base/steps.ts";
import type { KeyIndex } from "../index/key-index.ts";
import type { OrderPosition } from "../index/sorted-slots.ts";
import { PrefixSeparator, sampledKeys } from "./prefix-separator.ts";
import { commonLength, listedShare, PrefixSums } from "./prefix-sums.ts";
import { bytesOf, type MainPrefixRule, type Usage, type UsageReport } from "./usage.ts";

/** Keys scanned between two yields: a millisecond or so. */
const keysPerStep = 2_000;
/** Maximum lookahead for the end of a prefix. */
const chunksAheadMax = 50;
/** The cost of reading only a chunk's totals, counted in keys. */
const keysPerWholeChunk = 5;

/** Total usage of the index. Sums one entry per chunk of up to 512 keys. */
export function totalUsage({ order }: KeyIndex): Usage {
  let [keys, liveBytes, rows, bytes] = [0, 0, 0, 0];
  for (const chunk of order.chunks) {
    keys += chunk.live;
    liveBytes += chunk.liveBytes;
    rows += chunk.rows;
    bytes += chunk.bytes;
  }
  return { keys, liveBytes, historyRows: rows - keys, historyBytes: bytes - liveBytes };
}

/**
 * Keys created or deleted during the scan may or may not be counted.
 *
 * @param minShare - the minimum share of all bytes that a listed prefix has.
 */
export function* largestPrefixes(
  index: KeyIndex,
  rule?: MainPrefixRule,
  minShare: number = listedShare,
): Steps<UsageReport> {
  const total = totalUsage(index);
  const walk = new PrefixWalk(index, bytesOf(total) * minShare, rule);
  while (!walk.isDone) {
    walk.step();
    yield;
  }
  return { total, ...walk.sums.end() };
}

class PrefixWalk {
  readonly sums: PrefixSums;
  readonly #index: KeyIndex;
  readonly #separator: PrefixSeparator;
  /** First key not yet scanned. The order may change between two steps. */
  #next: Uint8Array | undefined = new Uint8Array(0);

  constructor(index: KeyIndex, listedMin: number, rule: MainPrefixRule | undefined) {
    this.#index = index;
    this.#separator = new PrefixSeparator(sampleKeys(index));
    this.sums = new PrefixSums(this.#separator, listedMin, rule);
  }

  get isDone(): boolean {
    return this.#next === undefined;
  }

  step(): void {
    const { order } = this.#index;
    const cursor: OrderPosition = { chunk: 0, position: 0 };
    order.lowerBound(this.#next!, cursor);
    let scanned = 0;
    for (; cursor.chunk < order.chunks.length; cursor.chunk++, cursor.position = 0) {
      const chunk = order.chunks[cursor.chunk];
      if (scanned >= keysPerStep) {
        this.#next = this.#index.key(chunk.slots[cursor.position]);
        return;
      }
      if (cursor.position === 0 && this.#addChunkTotals(cursor.chunk)) {
        scanned += keysPerWholeChunk;
        continue;
      }
      for (let at = cursor.position; at < chunk.length; at++) {
        this.sums.addKey(this.#index.key(chunk.slots[at]), this.#index.usage(chunk.slots[at]));
      }
      scanned += chunk.length;
    }
    this.#next = undefined;
  }

  /** Adds a chunk by its totals, unless a listable prefix may begin or end in it. @returns whether the chunk was added. */
  #addChunkTotals(at: number): boolean {
    const chunk = this.#index.order.chunks[at];
    if (chunk.bytes >= this.sums.listedMin) return false;
    const first = this.#index.key(chunk.slots[0]);
    const last = this.#index.key(chunk.slots[chunk.length - 1]);
    const common = commonLength(first, last);
    if (this.sums.openBeyond(first, common) + chunk.bytes >= this.sums.listedMin) return false;
    if (this.#mayGrow(last, common, at)) return false;
    this.sums.addRange(first, last, {
      keys: chunk.live,
      liveBytes: chunk.liveBytes,
      historyRows: chunk.rows - chunk.live,
      historyBytes: chunk.bytes - chunk.liveBytes,
    });
    return true;
  }

  /** Whether the shortest prefix of `last` longer than `length`, which begins in the chunk, may become large enough. */
  #mayGrow(last: Uint8Array, length: number, at: number): boolean {
    const { chunks } = this.#index.order;
    const end = this.#separator.next(last, this.#lastEnd(last, length));
    if (end === 0) return false;
    let bytes = chunks[at].bytes;
    for (const next of chunks.slice(at + 1, at + 1 + chunksAheadMax)) {
      if (commonLength(last, this.#index.key(next.slots[0])) < end) return false;
      bytes += next.bytes;
      if (bytes >= this.sums.listedMin) return true;
      if (commonLength(last, this.#index.key(next.slots[next.length - 1])) < end) return false;
    }
    return at + 1 + chunksAheadMax < chunks.length;
  }

  /** Length of the longest prefix of `key` that is not longer than `length`. */
  #lastEnd(key: Uint8Array, length: number): number {
    let end = 0;
    for (let next = this.#separator.next(key, 0); next > 0 && next <= length; next = this.#separator.next(key, next)) {
      end = next;
    }
    return end;
  }
}

/** Samples keys evenly across the index. */
function sampleKeys(index: KeyIndex): Uint8Array[] {
  const { chunks } = index.order;
  const sample: Uint8Array[] = [];
  const perChunk = Math.ceil(sampledKeys / Math.max(chunks.length, 1));
  const chunkStride = Math.ceil(chunks.length / sampledKeys);
  for (let at = 0; at < chunks.length; at += chunkStride) {
    const { slots, length } = chunks[at];
    const stride = Math.ceil(length / perChunk);
    for (let position = 0; position < length; position += stride) sample.push(index.key(slots[position]));
  }
  return sample;
}
