/** The sums over the rows of one key, as a record of a `KeySorter`. */
import type { Usage } from "../../mvcc/usage/usage.ts";
import type { Keyed, RecordFormat } from "./key-sorter.ts";

export interface KeyTotal extends Keyed {
  /** The size of the newest row; 0 if that is a tombstone. */
  readonly liveBytes: number;
  readonly rows: number;
  readonly bytes: number;
}

export function usageOf({ liveBytes, rows, bytes }: KeyTotal): Usage {
  const keys = liveBytes === 0 ? 0 : 1;
  return { keys, liveBytes, historyRows: rows - keys, historyBytes: bytes - liveBytes };
}

export const keyTotalFormat: RecordFormat<KeyTotal> = {
  bytes: 20,
  write({ liveBytes, rows, bytes }, buffer, at) {
    buffer.writeUInt32LE(liveBytes, at);
    buffer.writeDoubleLE(rows, at + 4);
    buffer.writeDoubleLE(bytes, at + 12);
  },
  read: (key, buffer, at) => ({
    key,
    liveBytes: buffer.readUInt32LE(at),
    rows: buffer.readDoubleLE(at + 4),
    bytes: buffer.readDoubleLE(at + 12),
  }),
  combine: (older, { key, liveBytes, rows, bytes }) => ({
    key,
    liveBytes,
    rows: older.rows + rows,
    bytes: older.bytes + bytes,
  }),
};
