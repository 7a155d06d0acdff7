/** Keys as strings with one character per byte. They compare in etcd's order and survive JSON and URLs. */
import { asBuffer, prefixEnd } from "../../../base/bytes.ts";
import { textOf } from "../../../base/escaped-bytes.ts";
import { printableKey } from "../../../base/printable-key.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { ByteString, Name } from "../api.ts";

/** Compares greater than every key. */
export const endOfKeys: ByteString = "\u0100";

const nameCharactersMax = 500;

/** The half-open range `[start, end)`. */
export interface KeyRange {
  readonly start: ByteString;
  readonly end: ByteString;
}

export function toByteString(bytes: Uint8Array): ByteString {
  return asBuffer(bytes).toString("latin1");
}

export function toBytes(text: ByteString): Uint8Array {
  return Buffer.from(text, "latin1");
}

/** @param shownFrom - bytes of `id` that the text leaves out. */
export function nameOf(id: ByteString, shownFrom = 0): Name {
  return { id, text: printableKey(toBytes(id.slice(shownFrom)), nameCharactersMax) };
}

/** Quoted for a shell, in printable characters. No argument can contain a zero byte. */
export function shellWord(id: ByteString): string {
  return shellQuote(textOf(toBytes(id)));
}

export function prefixRange(prefix: ByteString): KeyRange {
  return rangeOf(prefix, toByteString(prefixEnd(toBytes(prefix))));
}

/** From etcd's `key` and `range_end`, where an empty end means one key and a zero byte means no end. */
export function rangeOf(key: ByteString, rangeEnd: ByteString): KeyRange {
  if (rangeEnd === "") return { start: key, end: `${key}\0` };
  return { start: key, end: rangeEnd === "\0" ? endOfKeys : rangeEnd };
}

export function rangeFields({ start, end }: KeyRange): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: toBytes(start === "" ? "\0" : start), rangeEnd: toBytes(end === endOfKeys ? "\0" : end) };
}

/** The parts of `ranges` inside `window`. */
export function intersect(ranges: readonly KeyRange[], window: KeyRange): KeyRange[] {
  return ranges
    .map(({ start, end }) => ({
      start: start > window.start ? start : window.start,
      end: end < window.end ? end : window.end,
    }))
    .filter(({ start, end }) => start < end);
}

/** @returns sorted, disjoint ranges that cover the same keys. */
export function mergeRanges(ranges: readonly KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of ranges.toSorted((a, b) => (a.start < b.start ? -1 : Number(a.start > b.start)))) {
    const last = merged.at(-1);
    if (last === undefined || range.start > last.end) merged.push(range);
    else if (range.end > last.end) merged[merged.length - 1] = { start: last.start, end: range.end };
  }
  return merged;
}
