/**
 * Size calculations for entry slices. The encoded size is the size on the wire; the payload size counts only `data`.
 */
import { sizeOfEntry } from "../wire/raft/entry-codec.ts";
import type { Entry } from "../wire/raft/types.ts";

/** Total encoded size of the entries, in bytes. */
export function encodedSize(entries: readonly Entry[]): number {
  let size = 0;
  for (const entry of entries) size += sizeOfEntry(entry);
  return size;
}

/** Total bytes of the entries' data. The empty entries that the core appends count as 0. */
export function payloadSize(entries: readonly Entry[]): number {
  let size = 0;
  for (const entry of entries) size += entry.data.length;
  return size;
}

/**
 * The largest `end <= limit` such that `[start, end)` encodes to at most `bytesMax`. A non-empty range always yields at
 * least one entry, whatever its size.
 */
export function endOfRun(entries: readonly Entry[], start: number, limit: number, bytesMax: number): number {
  if (bytesMax === Infinity || start >= limit) return limit;
  let size = sizeOfEntry(entries[start]);
  for (let end = start + 1; end < limit; end++) {
    size += sizeOfEntry(entries[end]);
    if (size > bytesMax) return end;
  }
  return limit;
}
