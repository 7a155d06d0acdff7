/** The usage of one prefix, from the totals of the index's chunks. Only the two chunks at its ends are read key by key. */
import type { KeyIndex } from "../index/key-index.ts";
import type { OrderPosition } from "../index/sorted-slots.ts";
import type { PrefixTotals } from "./usage.ts";

export function totalsOfPrefix(index: KeyIndex, prefix: Uint8Array): PrefixTotals {
  const { chunks } = index.order;
  const totals = { keys: 0, liveBytes: 0, historyBytes: 0 };
  const to = positionAfter(index, prefix);
  let { chunk, position } = positionOf(index, prefix);
  for (; chunk <= to.chunk && chunk < chunks.length; chunk++, position = 0) {
    const { slots, length, live, liveBytes, bytes } = chunks[chunk];
    const end = chunk === to.chunk ? to.position : length;
    if (end - position === length) {
      totals.keys += live;
      totals.liveBytes += liveBytes;
      totals.historyBytes += bytes - liveBytes;
      continue;
    }
    for (; position < end; position++) {
      const usage = index.usage(slots[position]);
      totals.keys += usage.keys;
      totals.liveBytes += usage.liveBytes;
      totals.historyBytes += usage.historyBytes;
    }
  }
  return totals;
}

/** Where a search for the next key starts: at `from`, or after all keys that begin with `after`. */
export type KeyBound = { readonly from: Uint8Array } | { readonly after: Uint8Array };

/** Includes deleted keys that still have rows. @returns a view of immutable bytes. */
export function firstKey(index: KeyIndex, bound: KeyBound): Uint8Array | undefined {
  const { chunk, position } = "from" in bound ? positionOf(index, bound.from) : positionAfter(index, bound.after);
  const { chunks } = index.order;
  return chunk < chunks.length ? index.key(chunks[chunk].slots[position]) : undefined;
}

export function positionOf(index: KeyIndex, key: Uint8Array): OrderPosition {
  const result = { chunk: 0, position: 0 };
  index.order.lowerBound(key, result);
  return result;
}

function positionAfter(index: KeyIndex, prefix: Uint8Array): OrderPosition {
  const last = prefix.findLastIndex((byte) => byte !== 0xff);
  if (last < 0) return { chunk: index.order.chunks.length, position: 0 };
  const end = Uint8Array.from(prefix.subarray(0, last + 1));
  end[last]++;
  return positionOf(index, end);
}
