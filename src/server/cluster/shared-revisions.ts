/**
 * Compares the local database with a newer one. Within one history a revision never changes, so each row up to the local
 * revision must be equal in both, unless one side has compacted it. Unlike HashKV, this works across compactions.
 */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { BackendReader, RowPosition } from "../../storage/backend/bucket.ts";
import { scanRows } from "../../storage/backend/scan-bucket.ts";
import { readFinishedCompact, readScheduledCompact } from "../../storage/backend/schema.ts";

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
  function* compare(source: BackendReader, other: BackendReader, first: number): Steps<void> {
    const compacted = compactRevisionOf(other);
    for (let next: RowPosition | undefined = { main: first, sub: 0 }; next !== undefined && next.main < end; yield) {
      const from: RowPosition = next;
      next = undefined;
      yield* scanRows(
        () => source,
        { from, to: { main: end, sub: 0 } },
        (main, sub, isTombstone, value) => {
          const counterpart = other.getRow(main, sub, isTombstone, "last");
          if (counterpart !== undefined && Buffer.compare(counterpart, value) === 0) found.hasEqual = true;
          else if (counterpart !== undefined || main > compacted) {
            if (found.differing.size < REVISIONS_OF_ANOTHER_HISTORY) found.differing.add(main);
          }
          if (meter.spendBytes(value.length)) next = { main, sub: sub + 1 };
          return next === undefined;
        },
      );
    }
  }
  yield* compare(newer, local, start);
  // Finds the rows that the newer database lacks.
  yield* compare(local, newer, Math.max(start, compactRevisionOf(newer) + 1));
  return found;
}

function compactRevisionOf(reader: BackendReader): number {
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
