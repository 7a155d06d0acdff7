/**
 * Compares the local database with a newer one that has compacted the local revisions. Every row names the revision that
 * created its key, so a key that has survived the compaction still shows what that revision wrote.
 */
import type { Steps, WorkMeter } from "../../../base/steps.ts";
import { reading } from "../../../base/waits.ts";
import type { BackendReader, RowPosition } from "../../../storage/backend/bucket.ts";
import { scanRows } from "../../../storage/backend/scan-bucket.ts";
import { readScheduledCompact } from "../../../storage/backend/schema.ts";
import { decodeKeyValue } from "../../../wire/hot/key-value.ts";
import { REVISIONS_OF_ANOTHER_HISTORY } from "./shared-revisions.ts";

/**
 * @returns local revisions that do not write a key which they created according to the newer database. Two end the search.
 * @throws {CorruptionError} or {WireError} from a step.
 */
export function* compareCreatedKeys(local: BackendReader, newer: BackendReader, meter: WorkMeter): Steps<Set<number>> {
  const last = (yield* reading(() => local.lastRow()))?.main ?? 0;
  const compacted = (yield* reading(() => readScheduledCompact(local))) ?? 0;
  const differing = new Set<number>();
  let from: RowPosition | undefined = { main: last + 1, sub: 0 };
  while (from !== undefined && differing.size < REVISIONS_OF_ANOTHER_HISTORY) {
    const created: { readonly key: Uint8Array; readonly revision: number }[] = [];
    const scan = { from, to: undefined };
    from = undefined;
    yield* scanRows(
      () => newer,
      scan,
      (main, sub, _isTombstone, value) => {
        const { key, createRevision: revision } = decodeKeyValue(value);
        if (revision > compacted && revision <= last) created.push({ key, revision });
        if (meter.spendBytes(value.length)) from = { main, sub: sub + 1 };
        return from === undefined;
      },
    );
    for (const { key, revision } of created) {
      if (!(yield* writes(local, revision, key))) differing.add(revision);
      yield;
    }
    yield;
  }
  return differing;
}

function* writes(reader: BackendReader, main: number, key: Uint8Array): Steps<boolean> {
  let isFound = false;
  const revision = { from: { main, sub: 0 }, to: { main: main + 1, sub: 0 } };
  yield* scanRows(
    () => reader,
    revision,
    (_main, _sub, _isTombstone, value) => {
      isFound = Buffer.compare(decodeKeyValue(value).key, key) === 0;
      return !isFound;
    },
  );
  return isFound;
}
