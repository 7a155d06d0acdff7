/**
 * HashKV of a database that no store is open on, in steps. The database is only read.
 *
 * A row at or below the compact revision counts only if no later row has its key (hash.ts). A finished compaction leaves one
 * such row per key. So one pass suffices if it reads the later rows first, and the two checksums are then combined.
 */
import { failpointsOff } from "../base/failpoints.ts";
import type { HashSeed } from "../base/key-hash.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { reading, type Waits } from "../base/waits.ts";
import type { RowPosition, RowVisitor } from "../storage/backend/bucket.ts";
import { scanRows } from "../storage/backend/scan-bucket.ts";
import { readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import { Core } from "./core.ts";
import { HashJob, type KeyValueHash, RowHasher } from "./hash.ts";
import { KeyIndex } from "./index/key-index.ts";
import { noLeases } from "./lease-book.ts";
import { restore } from "./restore.ts";
import type { RowStore } from "./row-store.ts";
import { PairReader } from "./stored-pair.ts";

type BackendHash = KeyValueHash & { readonly keyCount: number };

/** The revisions that {@link hashBackend} reports, without a scan. */
export function* hashedRevisions(rows: RowStore): Waits<Omit<KeyValueHash, "hash">> {
  const compactRevision = Math.max(readFinishedCompact(rows) ?? -1, readScheduledCompact(rows) ?? -1);
  const newest = yield* reading(() => rows.lastRow()?.main ?? 1);
  return { revision: Math.max(newest, compactRevision, 1), compactRevision };
}

/** Hashes at the newest revision. @throws {CorruptionError} from a step, when a page or row cannot be decoded. */
export function* hashBackend(rows: RowStore, meter: WorkMeter, seed: HashSeed): Steps<BackendHash> {
  return (yield* hashInOnePass(rows, meter, seed)) ?? (yield* indexThenHash(rows, meter, seed));
}

/** @returns undefined if a compaction has left rows to delete, or hash.ts may find that no key exists. */
function* hashInOnePass(rows: RowStore, meter: WorkMeter, seed: HashSeed): Steps<BackendHash | undefined> {
  const { revision, compactRevision } = yield* hashedRevisions(rows);
  if (compactRevision !== (readFinishedCompact(rows) ?? -1)) return undefined;
  const [index, pair] = [new KeyIndex(seed), new PairReader()];
  const [earlier, later] = [new RowHasher(), new RowHasher()];
  const boundary = { main: compactRevision + 1, sub: 0 };
  index.beginLoad();
  yield* scanInSteps(rows, meter, boundary, (main, sub, isTombstone, value) => {
    index.load(pair.read(value).key, main, sub, isTombstone, main, 1, false, 0);
    later.add(main, sub, isTombstone, value);
    return true;
  });
  const laterSlots = index.slotCount;
  let rowsBeyond = 0;
  const isComplete = yield* scanInSteps(rows, meter, { main: 0, sub: 0 }, (main, sub, isTombstone, value) => {
    // The first such row may have a corrupt revision. Only moving past it makes the cursor check the order.
    if (main > compactRevision) return ++rowsBeyond < 2;
    const { key } = pair.read(value);
    const slot = index.find(key);
    if (slot >= 0) return slot < laterSlots;
    index.load(key, main, sub, isTombstone, main, 1, false, 0);
    if (!isTombstone) earlier.add(main, sub, isTombstone, value);
    return true;
  });
  if (!isComplete && rowsBeyond === 0) return undefined;
  let keyCount = 0;
  let hasOlderKey = false;
  for (let slot = 0; slot < index.slotCount; slot++) {
    if (index.findAt(slot, revision)) {
      keyCount++;
      hasOlderKey ||= index.foundMain < revision;
    }
    if (meter.spend()) yield;
  }
  return hasOlderKey ? { hash: earlier.sumFollowedBy(later), revision, compactRevision, keyCount } : undefined;
}

/** @returns false if the visitor stopped the scan. */
function* scanInSteps(rows: RowStore, meter: WorkMeter, start: RowPosition, visit: RowVisitor): Steps<boolean> {
  let isAccepted = true;
  for (let next: RowPosition | undefined = start; next !== undefined;) {
    const from: RowPosition = next;
    next = undefined;
    let isSpent = false;
    const visitUntilSpent: RowVisitor = (main, sub, isTombstone, value) => {
      if (isSpent) {
        next = { main, sub };
        return false;
      }
      isSpent = meter.spendBytes(value.length);
      return (isAccepted = visit(main, sub, isTombstone, value));
    };
    yield* scanRows(() => rows, { from, to: undefined, mode: "transient" }, visitUntilSpent);
    yield;
  }
  return isAccepted;
}

function* indexThenHash(rows: RowStore, meter: WorkMeter, seed: HashSeed): Steps<BackendHash> {
  const core = new Core({ rows, index: new KeyIndex(seed), leases: noLeases, failpoints: failpointsOff, meter });
  const unfinished = yield* restore(core, {
    rows,
    leases: noLeases,
    rowsPerStep: meter.unitsPerStep,
    warn: () => undefined,
  });
  if (unfinished !== undefined) core.compactRevision = unfinished;
  const hash = yield* new HashJob(core, 0, undefined).run(meter);
  return { ...hash, keyCount: core.index.liveCount };
}
