/** Scans that wait for the disk instead of blocking. */
import { emptyBytes } from "../../base/bytes.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { reading, type Waits } from "../../base/waits.ts";
import type { BackendReader, Bucket, RowPosition, RowVisitor, ScanMode } from "./bucket.ts";

/** Visits the pairs in key order. The bucket must not change until the last step. */
export function* scanBucket(
  reader: Pick<BackendReader, "range">,
  bucket: Bucket,
  meter: WorkMeter,
  visit: (key: Uint8Array, value: Uint8Array) => void,
): Steps<void> {
  let last: Uint8Array | undefined;
  let visited = 0;
  /** @returns whether pairs may remain. */
  const step = (): boolean => {
    let isSpent = false;
    const start = last === undefined ? emptyBytes : Buffer.concat([last, Uint8Array.of(0)]);
    reader.range(bucket, start, undefined, 0, (key, value) => {
      visit(key, value);
      last = key;
      visited++;
      isSpent = meter.spendBytes(value.length);
      return !isSpent;
    });
    return isSpent;
  };
  while (yield* reading(step, () => visited)) yield;
}

export interface RowScan {
  readonly from: RowPosition;
  readonly to: RowPosition | undefined;
  readonly mode?: ScanMode;
}

/**
 * Like `BackendReader.scanRows`. After a wait, it continues after the last visited row. The visitor may read too,
 * before it changes anything.
 *
 * @param reader - called again after each wait.
 */
export function scanRows(
  reader: () => Pick<BackendReader, "scanRows">,
  { from, to, mode }: RowScan,
  visit: RowVisitor,
): Waits<void> {
  let { main: nextMain, sub: nextSub } = from;
  let visited = 0;
  const visitAndRecord: RowVisitor = (main, sub, isTombstone, value, leaf) => {
    const shouldContinue = visit(main, sub, isTombstone, value, leaf);
    nextMain = main;
    nextSub = sub + 1;
    visited++;
    return shouldContinue;
  };
  return reading(
    () => reader().scanRows({ main: nextMain, sub: nextSub }, to, visitAndRecord, mode),
    () => visited,
  );
}
