/**
 * Builds the index from the rows, in one pass in revision order, and attaches keys to their leases: at startup, and for a
 * received snapshot while the old state is still in use. Source: etcd server/storage/mvcc/kvstore.go (restore).
 */
import { assert } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import { reading } from "../base/waits.ts";
import type { BackendReader, RowPosition, RowVisitor } from "../storage/backend/bucket.ts";
import { scanRows } from "../storage/backend/scan-bucket.ts";
import { readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import { type Core, requireRow } from "./core.ts";
import type { KeyIndex } from "./index/key-index.ts";
import type { LeaseBook } from "./lease-book.ts";
import { sizeOfRow } from "./stored-pair.ts";

/** About two milliseconds. */
const rowsPerStepDefault = 2_000;
/** Large rows end a step early: each counts as one row per KiB. */
const rowBytesShift = 10;

export interface RestoreSource {
  /** The core's own database, or the database that will replace it. */
  readonly rows: BackendReader;
  /** Where keys are attached: the core's leases, or the leases that will replace them. */
  readonly leases: Pick<LeaseBook, "attach">;
  /** Rows read between two yields. */
  readonly rowsPerStep?: number;
  readonly warn: (message: string, fields: Record<string, unknown>) => void;
  /** Called once for each row, in order. @param slot - the result of `KeyIndex.load`. */
  readonly onRow?: (slot: number, main: number, sub: number, isTombstone: boolean, value: Uint8Array) => void;
}

/** What {@link restore} has built, apart from its core. */
export interface LoadedIndex {
  readonly index: KeyIndex;
  readonly currentRevision: number;
  readonly compactRevision: number;
  readonly unfinished: number | undefined;
}

/**
 * Also sets the current revision and the compact revision of `core`.
 *
 * @returns the revision of an unfinished compaction, if any.
 */
export function* restore(core: Core, source: RestoreSource): Steps<number | undefined> {
  const { rows } = source;
  const { index } = core;
  const finished = readFinishedCompact(rows) ?? -1;
  const scheduled = readScheduledCompact(rows) ?? -1;
  index.beginLoad();
  const { newest, orphans } = yield* loadRows(core, source);
  yield* index.endLoad();
  core.compactRevision = finished;
  // Compaction may have deleted every row, including the row of the newest revision.
  core.currentRevision = Math.max(newest, finished, scheduled);
  yield* warnOfOrphans(core, source, orphans);
  return scheduled > finished ? scheduled : undefined;
}

interface Loaded {
  readonly newest: number;
  /** Slots of keys that named an unknown lease. Usually it was revoked, and a later row deletes the key. */
  readonly orphans: readonly number[];
}

function* loadRows({ index, pair: reader }: Core, source: RestoreSource): Steps<Loaded> {
  const { rows, leases, onRow, rowsPerStep = rowsPerStepDefault } = source;
  const orphans: number[] = [];
  let hasLeases = false;
  let next: RowPosition | undefined = { main: 1, sub: 0 };
  let newest = 1;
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
      const pair = reader.read(value);
      const { key, createRevision, version, hasLease } = pair;
      const slot = index.load(key, main, sub, isTombstone, createRevision, version, hasLease, sizeOfRow(value));
      assert(main >= newest, "rows are read in the order of their revisions");
      hasLeases ||= hasLease;
      if (hasLeases && slot >= 0 && !leases.attach(pair.lease, slot) && hasLease) orphans.push(slot);
      onRow?.(slot, main, sub, isTombstone, value);
      newest = main;
      return true;
    };
    yield* scanRows(() => rows, { from, to: undefined, mode: "transient" }, visit);
    yield;
  }
  return { newest, orphans };
}

function* warnOfOrphans(core: Core, { rows, leases, warn }: RestoreSource, slots: readonly number[]): Steps<void> {
  const { index, meter } = core;
  const seen = new Uint8Array(slots.length > 0 ? index.slotCount : 0);
  for (const slot of slots) {
    if (seen[slot] === 0 && index.isLeased(slot) && index.findAt(slot, core.currentRevision)) {
      const { foundMain: main, foundSub: sub } = index;
      const { lease } = core.pair.read(yield* reading(() => requireRow(rows, main, sub, "transient")));
      if (!leases.attach(lease, slot)) warn("failed to attach a lease", { "lease-id": lease.toString(16) });
    }
    seen[slot] = 1;
    if (meter.spend()) yield;
  }
}
