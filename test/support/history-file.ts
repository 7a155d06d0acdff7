/** A database with one row per revision, from revision 1, for the current test. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { buckets } from "../../src/storage/backend/bucket.ts";
import { encodeRowKey } from "../../src/storage/backend/row-key.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import type { Tx } from "../../src/storage/bbolt/tx.ts";
import { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { removeFolder, temporaryFolder } from "./process.ts";

/** Without a value, a deletion. */
export type Write = readonly [key: string, value?: string | undefined];

/** @returns a read transaction, and the keys at the last revision. */
export async function historyFile(writes: readonly Write[]): Promise<{ tx: Tx; keys: Map<string, KeyValue> }> {
  const folder = temporaryFolder();
  const db = BoltDb.open(new NodeDisk(mute), join(folder, "db"), { noSync: true });
  const writing = db.begin(true);
  const bucket = writing.root.createBucket(buckets.key.bytes);
  const keys = new Map<string, KeyValue>();
  for (const [row, [key, value]] of writes.entries()) {
    const modRevision = BigInt(row + 1);
    const { createRevision = modRevision, version = 0n } = keys.get(key) ?? {};
    const fields = { createRevision, modRevision, version: version + 1n, lease: -modRevision };
    const kv = KeyValue.create({
      key: Buffer.from(key),
      ...(value !== undefined && { ...fields, value: Buffer.from(value) }),
    });
    bucket.put(encodeRowKey(row + 1, 0, value === undefined), KeyValue.encode(kv).finish());
    if (value === undefined) keys.delete(key);
    else keys.set(key, kv);
  }
  await writing.commit();
  const tx = db.begin(false);
  onTestFinished(() => {
    tx.rollback();
    db.close();
    removeFolder(folder);
  });
  return { tx, keys };
}
