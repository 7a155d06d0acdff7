/** etcd's `Hash`: CRC-32C over each bucket's name, followed by its keys and values. Runs in slices. */
import { updateCrc32c } from "../../base/crc32c.ts";
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import { topBuckets } from "../bbolt/top-buckets.ts";
import type { Tx } from "../bbolt/tx.ts";

/** Rows between two clock checks. */
const rowsPerClockCheck = 64;

/** @param ignore - returns true for pairs that are not hashed. */
export function* hashBuckets(tx: Tx, ignore: (bucket: string, key: Uint8Array) => boolean): Steps<number> {
  let hash = 0;
  let count = 0;
  for (const [bytes, bucket] of yield* reading(() => topBuckets(tx))) {
    const name = Buffer.from(bytes).toString("latin1");
    hash = updateCrc32c(hash, bytes);
    const rows = bucket?.cursor();
    if (rows === undefined) continue;
    for (
      let more = yield* reading(() => rows.first());
      more;
      more = rows.nextInLeaf() || (yield* rows.awaitNextLeaf())
    ) {
      const { key } = rows;
      if (ignore(name, key)) continue;
      hash = updateCrc32c(hash, key);
      hash = updateCrc32c(hash, rows.value);
      if (++count % rowsPerClockCheck === 0) yield;
    }
  }
  return hash;
}
