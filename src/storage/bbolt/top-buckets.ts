/** Lists the buckets of the root bucket. */
import type { Bucket } from "./bucket.ts";
import type { Tx } from "./tx.ts";

/** Sorted by name. The bucket is undefined for an ordinary key, which etcd never writes there. */
export function topBuckets(tx: Tx): [name: Uint8Array, bucket: Bucket | undefined][] {
  const found: [Uint8Array, Bucket | undefined][] = [];
  const cursor = tx.cursor();
  for (let more = cursor.first(); more; more = cursor.next()) found.push([cursor.key, tx.bucket(cursor.key)]);
  return found;
}
