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
 */
import { copyBytes } from "../../base/bytes.ts";
import { type PrefixSeparator, levelsMax, prefixBytesMax } from "./prefix-separator.ts";
import { bytesOf, type MainPrefixRule, type PrefixUsage, type Usage, type UsageReport } from "./usage.ts";

/** See the file header. */
export const listedShare = 0.01;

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

/** Takes keys in ascending order. It retains some of them, so their bytes must not change. */
export class PrefixSums {
  /** The bytes that a listed prefix has at least. */
  readonly listedMin: number;
  #largestResource: PrefixUsage | undefined = undefined;
  readonly #separator: PrefixSeparator;
  readonly #rule: MainPrefixRule | undefined;
  readonly #listed: PrefixUsage[] = [];
  /** The open prefixes are `#path.subarray(0, level.end)` for the levels up to `#depth`. Level 0 covers all keys. */
  readonly #levels = Array.from({ length: levelsMax + 1 }, () => new Level());
  #depth = 0;
  #path: Uint8Array = new Uint8Array(0);

  constructor(separator: PrefixSeparator, listedMin: number, rule: MainPrefixRule | undefined) {
    this.#separator = separator;
    this.listedMin = Math.max(listedMin, 1);
    this.#rule = rule;
  }

  addKey(key: Uint8Array, usage: Usage): void {
    this.#enter(key);
    const level = this.#levels[this.#depth];
    level.add(usage);
    const bytes = bytesOf(usage);
    if (bytes < this.listedMin) return;
    if (level.largestKey !== undefined && bytes <= bytesOf(level.largestKey)) return;
    level.largestKey = { prefix: key, isKey: true, ...usage };
  }

  /** Adds the keys from `first` to `last` to their common prefix. No longer prefix among them may be large enough to be listed. */
  addRange(first: Uint8Array, last: Uint8Array, usage: Usage): void {
    this.#enter(first, commonLength(first, last));
    this.#path = last;
    this.#levels[this.#depth].add(usage);
  }

  /** Bytes so far of the shortest open prefix of `key` that is longer than `length`. */
  openBeyond(key: Uint8Array, length: number): number {
    const common = commonLength(this.#path, key);
    let bytes = 0;
    for (let depth = this.#depth; this.#levels[depth].end > length; depth--) {
      if (this.#levels[depth].end <= common) bytes += bytesOf(this.#levels[depth]);
    }
    return bytes;
  }

  end(): Omit<UsageReport, "total"> {
    while (this.#depth >= 0) this.#leave();
    // Copy the prefixes: reports are long-lived, and a view of a key would retain its 128 KiB slab.
    const prefixes = this.#listed
      .map((usage) => ({ ...usage, prefix: copyBytes(usage.prefix) }))
      .sort((a, b) => bytesOf(b) - bytesOf(a));
    return { prefixes, main: this.#rule?.mainPrefix(prefixes, this.#largestResource) };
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
    if (this.#largestResource !== undefined && bytesOf(level) <= bytesOf(this.#largestResource)) return;
    if (this.#rule?.isResource(prefix) !== true) return;
    this.#largestResource = { prefix: copyBytes(prefix), isKey: false, keys, liveBytes, historyRows, historyBytes };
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
    const isListed = bytes >= this.listedMin && isInformative;
    if (isListed) {
      const { keys, liveBytes, historyRows, historyBytes } = level;
      const prefix = this.#path.subarray(0, level.end);
      this.#listed.push({ prefix, isKey: false, keys, liveBytes, historyRows, historyBytes });
    }
    if (bytes >= this.listedMin) this.#considerResource(level);
    this.#depth--;
    if (this.#depth < 0) return;
    const parent = this.#levels[this.#depth];
    parent.add(level);
    if (isListed) parent.addListed(bytes, bytes);
    else parent.addListed(level.listedBytes, level.largestListed);
  }
}

export function commonLength(a: Uint8Array, b: Uint8Array): number {
  const end = Math.min(a.length, b.length, prefixBytesMax);
  let at = 0;
  while (at < end && a[at] === b[at]) at++;
  return at;
}
