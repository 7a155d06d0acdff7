/** etcd's `Hash`: CRC-32C over all buckets, for each its name, then every key and value. Sliced. */
import { updateCrc32c } from "../../base/crc32c.ts";
import type { Tx } from "../bbolt/tx.ts";
import type { Pace } from "../../platform/slicer.ts";

/** Rows between two clock checks. */
const rowsPerClockCheck = 64;

/** @param ignore - names pairs that do not count. */
export async function hashBuckets(
  tx: Tx,
  pace: Pace,
  ignore: (bucket: string, key: Uint8Array) => boolean,
): Promise<number> {
  let hash = 0;
  let count = 0;
  const names = tx.cursor();
  for (let more = names.first(); more; more = names.next()) {
    const name = Buffer.from(names.key).toString("latin1");
    hash = updateCrc32c(hash, names.key);
    const rows = tx.bucket(names.key)?.cursor();
    for (let row = rows?.first() === true; row && rows !== undefined; row = rows.next()) {
      const { key } = rows;
      if (ignore(name, key)) continue;
      hash = updateCrc32c(hash, key);
      hash = updateCrc32c(hash, rows.value);
      if (++count % rowsPerClockCheck === 0 && pace.due()) await pace.turn();
    }
  }
  return hash;
}
