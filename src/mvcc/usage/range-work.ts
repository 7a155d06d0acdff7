/** Estimates the work of reading a range, from the totals of the index's chunks. */
import type { KeyIndex } from "../index/key-index.ts";
import type { KeyRange } from "../index/key-ranges.ts";
import { positionOf } from "./prefix-usage.ts";

/** @returns work units, one for each key and each KiB. Counting stops at `unitsMax`. */
export function rangeWork(index: KeyIndex, { key, rangeEnd }: KeyRange, unitsMax: number): number {
  if (rangeEnd.length === 0) {
    const slot = index.find(key);
    return slot < 0 ? 1 : 1 + index.liveBytes(slot) / 1024;
  }
  const { chunks } = index.order;
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  const to = isOpen ? { chunk: chunks.length, position: 0 } : positionOf(index, rangeEnd);
  let { chunk, position } = positionOf(index, key);
  let units = 1;
  for (; chunk <= to.chunk && chunk < chunks.length && units < unitsMax; chunk++, position = 0) {
    const { length, liveBytes } = chunks[chunk];
    const keys = (chunk === to.chunk ? to.position : length) - position;
    if (keys > 0) units += keys + (keys / length) * (liveBytes / 1024);
  }
  return units;
}
