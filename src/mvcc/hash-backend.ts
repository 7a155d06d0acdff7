/**
 * HashKV of a database that no store is open on, in the pass that builds its index. The database is only read.
 *
 * A row at or below the compact revision counts only if no later row has its key (hash.ts), which is known only after the pass.
 * The checksum is linear, so those rows are all summed, and the superseded ones are then taken out.
 */
import { CorruptionError } from "../base/corruption.ts";
import { combineCrc32c, updateCrc32c } from "../base/crc32c.ts";
import { failpointsOff } from "../base/failpoints.ts";
import type { HashSeed } from "../base/key-hash.ts";
import { PagedNumbers } from "../base/paged-numbers.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { reading, type Waits } from "../base/waits.ts";
import { rowKeySize, writeRowKey } from "../storage/backend/row-key.ts";
import { readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import { HashJob, type KeyValueHash, RowHasher } from "./hash.ts";
import type { KeyIndex } from "./index/key-index.ts";
import { noLeases } from "./lease-book.ts";
import { coreOf, type LoadedIndex, restore, type RestoreSource } from "./restore.ts";
import type { RowStore } from "./row-store.ts";
import { lengthOfRow } from "./stored-pair.ts";

export interface HashedBackend {
  readonly hash: KeyValueHash & { readonly keyCount: number };
  readonly loaded: LoadedIndex;
}

/** The revisions that {@link hashBackend} reports, without a scan. */
export function* hashedRevisions(rows: RowStore): Waits<Omit<KeyValueHash, "hash">> {
  const compactRevision = Math.max(readFinishedCompact(rows) ?? -1, readScheduledCompact(rows) ?? -1);
  const newest = yield* reading(() => rows.lastRow()?.main ?? 1);
  return { revision: Math.max(newest, compactRevision, 1), compactRevision };
}

/**
 * Hashes at the newest revision. It takes a second pass if a compaction has left rows to delete, or hash.ts may find that no
 * key exists.
 *
 * @throws {CorruptionError} from a step, when a page or row cannot be decoded.
 */
export function* hashBackend(
  rows: RowStore,
  meter: WorkMeter,
  seed: HashSeed,
  source: Pick<RestoreSource, "leases" | "warn">,
): Steps<HashedBackend> {
  const { revision, compactRevision } = yield* hashedRevisions(rows);
  const [earlier, later] = [new CompactedRows(), new RowHasher()];
  const loaded = yield* restore({
    ...source,
    rows,
    meter,
    hashSeed: seed,
    rowsPerStep: 2 * meter.unitsPerStep,
    onRow: (slot, main, sub, isTombstone, value) => {
      if (main > compactRevision) later.add(main, sub, isTombstone, value);
      else earlier.add(slot, main, sub, isTombstone, value);
    },
  });
  const { index, currentRevision } = loaded;
  if (currentRevision !== revision)
    throw new CorruptionError({ path: "bucket key" }, `its scan ends at ${currentRevision}, not at ${revision}`);
  const core = coreOf({ ...loaded, compactRevision }, { rows, leases: noLeases, failpoints: failpointsOff, meter });
  const hash =
    earlier.hasOneRowPerKey && (yield* hasOlderKey(index, revision, meter))
      ? later.sumAfter(yield* earlier.sumOfCurrent(index, meter))
      : (yield* new HashJob(core, 0, undefined).run(meter)).hash;
  return { hash: { hash, revision, compactRevision, keyCount: index.liveCount }, loaded };
}

function* hasOlderKey(index: KeyIndex, revision: number, meter: WorkMeter): Steps<boolean> {
  for (let slot = 0; slot < index.slotCount; slot++) {
    if (index.findAt(slot, revision) && index.foundMain < revision) return true;
    if (meter.spend()) yield;
  }
  return false;
}

/** The rows at or below the compact revision. A finished compaction leaves one per key, so row n has slot n of the index. */
class CompactedRows {
  hasOneRowPerKey = true;
  /** Element n is the checksum of the first n rows. Tombstones never count, and add nothing. */
  readonly #sums = new PagedNumbers(Uint32Array);
  readonly #key = new Uint8Array(rowKeySize);
  #count = 0;

  add(slot: number, main: number, sub: number, isTombstone: boolean, value: Uint8Array): void {
    this.hasOneRowPerKey &&= slot === this.#count;
    if (!this.hasOneRowPerKey) return;
    const before = this.#sums.get(this.#count++);
    writeRowKey(this.#key, 0, main, sub, false);
    this.#sums.set(this.#count, isTombstone ? before : updateCrc32c(updateCrc32c(before, this.#key), value));
  }

  /** The sum of a {@link RowHasher} that was given the rows whose keys have no later row. */
  *sumOfCurrent(index: KeyIndex, meter: WorkMeter): Steps<number> {
    let { sum } = new RowHasher();
    for (let slot = 0, first = 0, bytes = 0; slot <= this.#count; slot++) {
      if (slot === this.#count || index.olderRevisions(slot) > 0) {
        // Appends the rows `[first, slot)`. The xor cancels the rows before them.
        if (bytes > 0) sum = combineCrc32c(sum ^ this.#sums.get(first), this.#sums.get(slot), bytes);
        first = slot + 1;
        bytes = 0;
      } else if (index.isLive(slot)) {
        bytes += rowKeySize + lengthOfRow(index.liveBytes(slot));
      }
      if (meter.spend()) yield;
    }
    return sum;
  }
}
