/** History for watchers that start in the past or fell behind: rows read back as changes. */
import type { Arena } from "../base/arena.ts";
import type { Waits } from "../base/waits.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import { type RowScan, scanRows } from "../storage/backend/scan-bucket.ts";
import type { Change, Revision } from "./change.ts";
import type { Core } from "./core.ts";

const chunkRowsMax = 256;
const chunkBytesMax = 256 * 1024;
/** The objects of a change, and the buffer that its views keep in memory. */
const changeOverheadBytes = 768;

/** Estimates the memory of one chunk from {@link readChanges}, of `count` changes that have `bytes` together. */
export function chunkMemory(count: number, bytes: number): number {
  const rows = Math.min(count, chunkRowsMax);
  return rows * changeOverheadBytes + Math.min(Math.ceil((bytes * rows) / Math.max(count, 1)), chunkBytesMax);
}

export interface ChangeChunk {
  readonly changes: readonly Change[];
  /** Where to continue; undefined at the end. */
  readonly next: Revision | undefined;
}

/** Reads a bounded number of the first changes of a range. @param arena - holds their bytes, if given. */
export function* readChanges(
  core: Core,
  rows: () => BackendReader,
  range: Pick<RowScan, "from" | "to">,
  arena?: Arena,
): Waits<ChangeChunk> {
  const changes: Change[] = [];
  let bytes = 0;
  let next: Revision | undefined;
  const scan: RowScan = arena === undefined ? range : { from: range.from, to: range.to, mode: "transient" };
  yield* scanRows(rows, scan, (main, sub, isTombstone, value) => {
    if (changes.length === chunkRowsMax || bytes >= chunkBytesMax) {
      next = { main, sub };
      return false;
    }
    changes.push(changeOf(core, main, sub, isTombstone, arena?.copy(value) ?? value));
    bytes += value.length;
    return true;
  });
  return { changes, next };
}

function changeOf(core: Core, main: number, sub: number, isTombstone: boolean, value: Uint8Array): Change {
  const { key, createRevision } = core.pair.read(value);
  if (isTombstone) return { kind: "delete", key, kv: core.pairs.encodeDeletion(key, main), main, sub, isCreate: false };
  return { kind: "put", key, kv: value, main, sub, isCreate: createRevision === main };
}
