/**
 * Compares the local database with a newer one. Within one history a revision never changes, so each row up to the local
 * revision must be equal in both, unless one side has compacted it. Unlike HashKV, this works across compactions.
 */
import { updateCrc32c } from "../../../base/crc32c.ts";
import type { Steps, WorkMeter } from "../../../base/steps.ts";
import { reading } from "../../../base/waits.ts";
import type { BackendReader, RowPosition } from "../../../storage/backend/bucket.ts";
import { scanRows } from "../../../storage/backend/scan-bucket.ts";
import { readFinishedCompact, readScheduledCompact } from "../../../storage/backend/schema.ts";

export interface SharedRevisions {
  /** Whether any compared row is equal in both databases. */
  readonly hasEqual: boolean;
  /** Up to two revisions with a row that differs or is missing. */
  readonly differing: ReadonlySet<number>;
}

/** Corruption of a value changes one revision; another history changes all. */
export const REVISIONS_OF_ANOTHER_HISTORY = 2;
const NEWEST_REVISIONS = 4;

/**
 * @param scope - `newest` reads only the last few revisions that the newer database shares with the local one.
 * @throws {CorruptionError} from a step.
 */
export function* compareSharedRevisions(
  local: BackendReader,
  newer: BackendReader,
  scope: "newest" | "all",
  meter: WorkMeter,
): Steps<SharedRevisions> {
  const end = ((yield* reading(() => local.lastRow()))?.main ?? 0) + 1;
  let start = scope === "all" ? 0 : end;
  for (let count = 0; count < NEWEST_REVISIONS && start > 0; count++) {
    start = yield* revisionBefore(newer, start);
    yield;
  }
  const found = { hasEqual: false, differing: new Set<number>() };
  const [ours, theirs] = [local, newer].map((reader) => new RowCursor(reader, start, end, meter));
  // The metadata of a pinned view leaves memory when a commit replaces it.
  const [ourCompaction, theirCompaction] = yield* reading(() => [local, newer].map(compactRevisionOf));
  for (;;) {
    if (ours.needsRows) yield* ours.fill();
    if (theirs.needsRows) yield* theirs.fill();
    const [own, other] = [ours.current, theirs.current];
    const main = Math.min(own.main, other.main);
    if (main === end) return found;
    const order = own.main - other.main || own.sub - other.sub;
    const isEqual = order === 0 && own.checksum === other.checksum;
    const isCompacted = order !== 0 && main <= (order < 0 ? theirCompaction : ourCompaction);
    if (isEqual) found.hasEqual = true;
    else if (!isCompacted && found.differing.size < REVISIONS_OF_ANOTHER_HISTORY) found.differing.add(main);
    if (order <= 0) ours.advance();
    if (order >= 0) theirs.advance();
  }
}

interface Row extends RowPosition {
  readonly checksum: number;
}

/** Reads rows in batches, so that both files are read ahead. After the last row, `current` is at the revision `end`. */
class RowCursor {
  readonly #reader: BackendReader;
  readonly #meter: WorkMeter;
  readonly #end: Row;
  #next: RowPosition | undefined;
  /** In descending order. */
  readonly #batch: Row[] = [];

  constructor(reader: BackendReader, start: number, end: number, meter: WorkMeter) {
    this.#reader = reader;
    this.#meter = meter;
    this.#next = { main: start, sub: 0 };
    this.#end = { main: end, sub: 0, checksum: 0 };
  }

  get needsRows(): boolean {
    return this.#batch.length === 0 && this.#next !== undefined;
  }

  get current(): Row {
    return this.#batch.at(-1) ?? this.#end;
  }

  advance(): void {
    this.#batch.pop();
  }

  *fill(): Steps<void> {
    const scan = { from: this.#next!, to: this.#end, mode: "transient" } as const;
    this.#next = undefined;
    yield* scanRows(
      () => this.#reader,
      scan,
      (main, sub, isTombstone, value) => {
        this.#batch.push({ main, sub, checksum: updateCrc32c(Number(isTombstone), value) });
        if (this.#meter.spendBytes(value.length)) this.#next = { main, sub: sub + 1 };
        return this.#next === undefined;
      },
    );
    this.#batch.reverse();
    yield;
  }
}

export function compactRevisionOf(reader: BackendReader): number {
  return Math.max(readScheduledCompact(reader) ?? 0, readFinishedCompact(reader) ?? 0);
}

/** The highest revision less than `end` that has a row, by binary search; 0 if there is none. */
function* revisionBefore(reader: BackendReader, end: number): Steps<number> {
  let [low, high] = [0, end];
  while (high - low > 1) {
    const middle = low + Math.floor((high - low) / 2);
    let first: number | undefined;
    yield* scanRows(
      () => reader,
      { from: { main: middle, sub: 0 }, to: { main: high, sub: 0 } },
      (main) => {
        first = main;
        return false;
      },
    );
    if (first === undefined) high = middle;
    else low = first;
  }
  return low;
}
