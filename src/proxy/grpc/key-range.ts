/**
 * Key ranges as they appear in requests: a start key, and an end that may be empty (single key) or open (all keys from
 * the start).
 */
import { compareBytes, equalBytes, isOpenEnded } from "../../base/bytes.ts";

export interface KeyRange {
  readonly key: Uint8Array;
  /** Exclusive. Empty: only `key`. A single zero byte: no upper bound. */
  readonly rangeEnd: Uint8Array;
}

/** False if the range cannot contain any key. */
export function isNonEmptyRange({ key, rangeEnd }: KeyRange): boolean {
  return rangeEnd.length === 0 || isOpenEnded(rangeEnd) || compareBytes(key, rangeEnd) < 0;
}

/** Whether the ranges have a key in common. */
export function overlap(one: KeyRange, other: KeyRange): boolean {
  if (one.rangeEnd.length === 0) return isWithin(one.key, other);
  if (other.rangeEnd.length === 0) return isWithin(other.key, one);
  return !endsBefore(one, other) && !endsBefore(other, one);
}

function isWithin(key: Uint8Array, { key: start, rangeEnd }: KeyRange): boolean {
  if (rangeEnd.length === 0) return equalBytes(key, start);
  return compareBytes(key, start) >= 0 && (isOpenEnded(rangeEnd) || compareBytes(key, rangeEnd) < 0);
}

function endsBefore(one: KeyRange, other: KeyRange): boolean {
  return !isOpenEnded(one.rangeEnd) && compareBytes(one.rangeEnd, other.key) <= 0;
}
