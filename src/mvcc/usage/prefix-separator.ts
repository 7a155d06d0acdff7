/**
 * Chooses the separator that splits keys into prefixes. Most users write paths (`/registry/pods/default/web-1`), others
 * `user:17:name` or `com.example.queue`, and some have no separator at all. So the data decides: the first separator of
 * the list below that most keys contain. A prefix ends with it, so that `get --prefix` finds what was counted.
 *
 * Without a separator a key has one prefix: the letters at its beginning, or else its first byte.
 */
const separators: readonly number[] = [...Buffer.from("/:|.,;#\0_-", "latin1")];

/** Number of keys sampled to choose the separator. */
export const sampledKeys = 200;
/** Maximum prefix depth, because a key may have a million separators. Deeper prefixes count toward their ancestor. */
export const levelsMax = 16;
/** Later bytes of a key are never read. */
export const prefixBytesMax = 256;

export class PrefixSeparator {
  /** Undefined if no separator occurs in most keys. */
  readonly #separator: number | undefined;

  /** @param sample - keys sampled evenly across the index. */
  constructor(sample: readonly Uint8Array[]) {
    this.#separator = separators.find(
      (separator) =>
        sample.filter((key) => key.subarray(0, prefixBytesMax).includes(separator)).length * 2 > sample.length,
    );
  }

  /** Length of the shortest prefix of `key` that is longer than `from`, or 0 when there is none. */
  next(key: Uint8Array, from: number): number {
    const end = Math.min(key.length, prefixBytesMax);
    if (this.#separator === undefined) return from === 0 ? leadingLetters(key, end) : 0;
    for (let at = from; at < end; at++) if (key[at] === this.#separator) return at + 1;
    return 0;
  }
}

function leadingLetters(key: Uint8Array, end: number): number {
  let at = 0;
  while (at < end && isLetter(key[at])) at++;
  return Math.max(at, 1);
}

function isLetter(byte: number): boolean {
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x7a;
}
