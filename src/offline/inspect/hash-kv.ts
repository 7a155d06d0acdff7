/**
 * HashKV of a database file, equal to the result of the HashKV RPC on a member with this database. The rules are in
 * src/mvcc/hash.ts. Here they are applied to the rows in two passes: find the rows that a compaction keeps, then hash.
 */
import { updateCrc32c } from "../../base/crc32c.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import { compactRevision, newestRevision, scanBucket } from "./database.ts";
import { liveRows, RowSet } from "./live-rows.ts";
import type { TemporaryFiles } from "./temporary-files.ts";

export interface FileHash {
  readonly hash: number;
  readonly hashRevision: number;
  /** -1 when nothing was ever compacted. */
  readonly compactRevision: number;
}

/** @param revision - 0 = the newest. @throws {Error} when the file does not hold it. */
export function hashKeyValues(tx: Tx, revision: number, createFile: TemporaryFiles): FileHash {
  const compacted = compactRevision(tx);
  const current = Math.max(newestRevision(tx), compacted, 1);
  if (revision > 0 && revision < compacted) throw new Error("mvcc: required revision has been compacted");
  if (revision > current) throw new Error("mvcc: required revision is a future revision");
  const hashRevision = revision === 0 ? current : revision;
  const kept = compacted > 0 ? liveRows(tx, hashRevision, createFile) : new RowSet(0);
  let hash = updateCrc32c(0, buckets.key.bytes);
  let row = 0;
  scanBucket(tx, buckets.key.bytes, (key, value) => {
    const { main, tombstone } = decodeRowKey(key);
    if (main > hashRevision) return false;
    const isCompacted = (main <= compacted && kept.size > 0 && !kept.has(row)) || (main === compacted && tombstone);
    if (!isCompacted) hash = updateCrc32c(updateCrc32c(hash, key), value);
    row++;
    return true;
  });
  return { hash, hashRevision, compactRevision: compacted };
}
