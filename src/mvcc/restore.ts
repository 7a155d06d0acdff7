/**
 * Builds the index from the rows, and attaches keys to their leases: at startup, and for a received snapshot while the old state
 * is still in use. Source: etcd server/storage/mvcc/kvstore.go (restore).
 */
import { assert } from "../base/assert.ts";
import type { HashSeed } from "../base/key-hash.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import type { BackendReader, RowPosition, RowVisitor } from "../storage/backend/bucket.ts";
import { scanRows } from "../storage/backend/scan-bucket.ts";
import { readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import { Core, type CoreParts } from "./core.ts";
import { IndexLoader } from "./index-loader.ts";
import type { KeyIndex } from "./index/key-index.ts";
import type { LeaseBook } from "./lease-book.ts";

/** About two milliseconds. */
const rowsPerStepDefault = 2_000;
/** Large rows end a step early: each counts as one row per KiB. */
const rowBytesShift = 10;

export interface RestoreSource {
  readonly rows: BackendReader;
  /** Where keys are attached: the leases of the same database. */
  readonly leases: Pick<LeaseBook, "attach">;
  readonly meter: WorkMeter;
  readonly hashSeed?: HashSeed | undefined;
  /** Has received all rows already. Without it they are read, in revision order. */
  readonly loader?: IndexLoader | undefined;
  /** Rows read between two yields. */
  readonly rowsPerStep?: number;
  readonly warn?: ((message: string, fields: Record<string, unknown>) => void) | undefined;
  /** Called for each row that is read, with the slot of its key. */
  readonly onRow?: (slot: number, main: number, sub: number, isTombstone: boolean, value: Uint8Array) => void;
}

export interface LoadedIndex {
  readonly index: KeyIndex;
  readonly currentRevision: number;
  readonly compactRevision: number;
  /** The revision of an unfinished compaction. */
  readonly unfinished: number | undefined;
}

export function* restore(source: RestoreSource): Steps<LoadedIndex> {
  const { rows, leases, meter, warn } = source;
  const finished = readFinishedCompact(rows) ?? -1;
  const scheduled = readScheduledCompact(rows) ?? -1;
  const loader = source.loader ?? (yield* readRows(source));
  yield* loader.finish(leases, meter, (lease) =>
    warn?.("failed to attach a lease", { "lease-id": lease.toString(16) }),
  );
  return {
    index: loader.index,
    // Compaction may have deleted every row, including the row of the newest revision.
    currentRevision: Math.max(loader.newestRevision, finished, scheduled),
    compactRevision: finished,
    unfinished: scheduled > finished ? scheduled : undefined,
  };
}

export function coreOf(loaded: LoadedIndex, parts: Omit<CoreParts, "index">): Core {
  const core = new Core({ ...parts, index: loaded.index });
  core.currentRevision = loaded.currentRevision;
  core.compactRevision = loaded.compactRevision;
  return core;
}

function* readRows({ rows, hashSeed, onRow, rowsPerStep = rowsPerStepDefault }: RestoreSource): Steps<IndexLoader> {
  const loader = new IndexLoader(hashSeed);
  let next: RowPosition | undefined = { main: 1, sub: 0 };
  while (next !== undefined) {
    const from: RowPosition = next;
    next = undefined;
    let left = rowsPerStep;
    const visit: RowVisitor = (main, sub, isTombstone, value) => {
      if (left <= 0) {
        next = { main, sub };
        return false;
      }
      left -= 1 + (value.length >>> rowBytesShift);
      assert(main >= loader.newestRevision, "rows are read in the order of their revisions");
      const slot = loader.add(main, sub, isTombstone, value);
      onRow?.(slot, main, sub, isTombstone, value);
      return true;
    };
    yield* scanRows(() => rows, { from, to: undefined, mode: "transient" }, visit);
    yield;
  }
  return loader;
}
