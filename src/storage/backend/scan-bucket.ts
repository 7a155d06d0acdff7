/** Reads a whole bucket in steps. */
import { emptyBytes } from "../../base/bytes.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { BackendReader, Bucket } from "./bucket.ts";

/** Visits the pairs in key order. The bucket must not change until the last step. */
export function* scanBucket(
  reader: Pick<BackendReader, "range">,
  bucket: Bucket,
  meter: WorkMeter,
  visit: (key: Uint8Array, value: Uint8Array) => void,
): Steps<void> {
  let next: Uint8Array | undefined = emptyBytes;
  while (next !== undefined) {
    const start: Uint8Array = next;
    next = undefined;
    reader.range(bucket, start, undefined, 0, (key, value) => {
      visit(key, value);
      if (meter.spendBytes(value.length)) next = Buffer.concat([key, Uint8Array.of(0)]);
      return next === undefined;
    });
    if (next !== undefined) yield;
  }
}
