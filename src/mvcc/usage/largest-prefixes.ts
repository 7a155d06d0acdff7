/**
 * The prefixes that hold most of the data, exactly, in one walk over the keys in their order.
 *
 * All keys of a prefix lie next to each other. So it is enough to keep a sum for each prefix of the current key, one
 * per level, and to evaluate a prefix when the walk leaves it:
 *
 *     /registry/minions/node-1     levels: /  /registry/  /registry/minions/
 *     /registry/pods/default/a     leaves /registry/minions/, enters /registry/pods/ and /registry/pods/default/
 *
 * A prefix is listed when it has 1% of all bytes and is more informative than its listed sub-prefixes:
 *
 *   - at least half of it is outside them, or
 *   - none of them has a fifth of it: 50 namespaces of the same size are better named `/registry/pods/`.
 *
 * So `/registry/` is omitted if one resource has a fifth of it. A key is listed when it is over half of its folder.
 * At most about 200 prefixes can qualify, so the walk needs the same memory for ten keys and for ten million.
 *
 * The index keeps the sums of each chunk of 512 keys. Where no prefix that ends or begins in a chunk can be large
 * enough, only those sums are read, so that most of the time is spent on some 100 chunks, however many there are.
 */
import { copyBytes } from "../../base/bytes.ts";
import type { Steps } from "../../base/steps.ts";
import type { KeyIndex } from "../index/key-index.ts";
import type { OrderPosition } from "../index/sorted-slots.ts";
import { PrefixSeparator, levelsMax, prefixBytesMax } from "./prefix-separator.ts";
import { bytesOf, type MainPrefixRule, type PrefixUsage, type Usage, type UsageReport } from "./usage.ts";

/** See the file header. */
const listedShare = 0.01;
/** Number of keys sampled to choose the separator. */
const sampledKeys = 200;
/** Keys scanned between two yields: a millisecond or so. */
const keysPerStep = 2_000;
/** Maximum lookahead for the end of a prefix. */
const chunksAheadMax = 50;
/** The cost of reading only a chunk's totals, counted in keys. */
const keysPerWholeChunk = 5;

/** The sums of one open prefix. */
class Level implements Usage {
  /** Length of the prefix. */
  end = 0;
  keys = 0;
  liveBytes = 0;
  historyRows = 0;
  historyBytes = 0;
  /** Total bytes of the listed prefixes below this one, and the bytes of the largest of them. */
  listedBytes = 0;
  largestListed = 0;
  /** The largest key directly under this prefix; undefined while no key is large enough to be listed. */
  largestKey: PrefixUsage | undefined = undefined;

  open(end: number): void {
    this.end = end;
    this.keys = this.liveBytes = this.historyRows = this.historyBytes = 0;
    this.listedBytes = this.largestListed = 0;
    this.largestKey = undefined;
  }

  addListed(bytes: number, largest: number): void {
    this.listedBytes += bytes;
    this.largestListed = Math.max(this.largestListed, largest);
  }

  add({ keys, liveBytes, historyRows, historyBytes }: Usage): void {
    this.keys += keys;
    this.liveBytes += liveBytes;
    this.historyRows += historyRows;
    this.historyBytes += historyBytes;
  }
}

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
  const prefixes = walk.end();
  return { total, prefixes, main: rule?.mainPrefix(prefixes, walk.largestResource) };
}

class PrefixWalk {
  largestResource: PrefixUsage | undefined = undefined;
  readonly #index: KeyIndex;
  readonly #separator: PrefixSeparator;
  readonly #rule: MainPrefixRule | undefined;
  readonly #listedMin: number;
  readonly #listed: PrefixUsage[] = [];
  /** The open prefixes are `#path.subarray(0, level.end)` for the levels up to `#depth`. Level 0 covers all keys. */
  readonly #levels = Array.from({ length: levelsMax + 1 }, () => new Level());
  #depth = 0;
  #path: Uint8Array = new Uint8Array(0);
  /** First key not yet scanned. The order may change between two steps. */
  #next: Uint8Array | undefined = new Uint8Array(0);

  constructor(index: KeyIndex, listedMin: number, rule: MainPrefixRule | undefined) {
    this.#rule = rule;
    this.#index = index;
    this.#listedMin = Math.max(listedMin, 1);
    this.#separator = new PrefixSeparator(sampleKeys(index));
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
      for (let at = cursor.position; at < chunk.length; at++) this.#addKey(chunk.slots[at]);
      scanned += chunk.length;
    }
    this.#next = undefined;
  }

  end(): PrefixUsage[] {
    while (this.#depth >= 0) this.#leave();
    // Copy the prefixes: reports are long-lived, and a view of a key would retain its 128 KiB slab.
    return this.#listed
      .map((usage) => ({ ...usage, prefix: copyBytes(usage.prefix) }))
      .sort((a, b) => bytesOf(b) - bytesOf(a));
  }

  /** Adds a chunk by its totals, unless a listable prefix may begin or end in it. @returns whether the chunk was added. */
  #addChunkTotals(at: number): boolean {
    const chunk = this.#index.order.chunks[at];
    if (chunk.bytes >= this.#listedMin) return false;
    const first = this.#index.key(chunk.slots[0]);
    const last = this.#index.key(chunk.slots[chunk.length - 1]);
    const common = commonLength(first, last);
    if (this.#openBeyond(first, common) + chunk.bytes >= this.#listedMin) return false;
    if (this.#mayGrow(last, common, at)) return false;
    this.#enter(first, common);
    this.#path = last;
    this.#levels[this.#depth].add({
      keys: chunk.live,
      liveBytes: chunk.liveBytes,
      historyRows: chunk.rows - chunk.live,
      historyBytes: chunk.bytes - chunk.liveBytes,
    });
    return true;
  }

  /** Bytes so far of the shortest open prefix of `key` that is longer than `length`. */
  #openBeyond(key: Uint8Array, length: number): number {
    const common = commonLength(this.#path, key);
    let bytes = 0;
    for (let depth = this.#depth; this.#levels[depth].end > length; depth--) {
      if (this.#levels[depth].end <= common) bytes += bytesOf(this.#levels[depth]);
    }
    return bytes;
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
      if (bytes >= this.#listedMin) return true;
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

  #addKey(slot: number): void {
    const key = this.#index.key(slot);
    this.#enter(key);
    const usage = this.#index.usage(slot);
    const level = this.#levels[this.#depth];
    level.add(usage);
    const bytes = bytesOf(usage);
    if (bytes < this.#listedMin) return;
    if (level.largestKey !== undefined && bytes <= bytesOf(level.largestKey)) return;
    level.largestKey = { prefix: key, isKey: true, ...usage };
  }

  /** Leaves the prefixes that `key` does not begin with, and opens the prefixes of `key` up to length `longest`. */
  #enter(key: Uint8Array, longest = Infinity): void {
    const levels = this.#levels;
    const common = Math.min(commonLength(this.#path, key), longest);
    while (levels[this.#depth].end > common) this.#leave();
    this.#path = key;
    while (this.#depth < levelsMax) {
      const end = this.#separator.next(key, levels[this.#depth].end);
      if (end === 0 || end > longest) return;
      levels[++this.#depth].open(end);
    }
  }

  #considerResource(level: Level): void {
    const { keys, liveBytes, historyRows, historyBytes, end } = level;
    const prefix = this.#path.subarray(0, end);
    if (this.largestResource !== undefined && bytesOf(level) <= bytesOf(this.largestResource)) return;
    if (this.#rule?.isResource(prefix) !== true) return;
    this.largestResource = { prefix: copyBytes(prefix), isKey: false, keys, liveBytes, historyRows, historyBytes };
  }

  #leave(): void {
    const level = this.#levels[this.#depth];
    const bytes = bytesOf(level);
    const { largestKey } = level;
    if (largestKey !== undefined && bytesOf(largestKey) * 2 > bytes) {
      this.#listed.push(largestKey);
      level.addListed(bytesOf(largestKey), bytesOf(largestKey));
    }
    const isInformative = (bytes - level.listedBytes) * 2 >= bytes || level.largestListed * 5 < bytes;
    const isListed = bytes >= this.#listedMin && isInformative;
    if (isListed) {
      const { keys, liveBytes, historyRows, historyBytes } = level;
      const prefix = this.#path.subarray(0, level.end);
      this.#listed.push({ prefix, isKey: false, keys, liveBytes, historyRows, historyBytes });
    }
    if (bytes >= this.#listedMin) this.#considerResource(level);
    this.#depth--;
    if (this.#depth < 0) return;
    const parent = this.#levels[this.#depth];
    parent.add(level);
    if (isListed) parent.addListed(bytes, bytes);
    else parent.addListed(level.listedBytes, level.largestListed);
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

function commonLength(a: Uint8Array, b: Uint8Array): number {
  const end = Math.min(a.length, b.length, prefixBytesMax);
  let at = 0;
  while (at < end && a[at] === b[at]) at++;
  return at;
}
