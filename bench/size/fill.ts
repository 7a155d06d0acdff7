/** Writes the objects straight into a database file, one revision each, which is much faster than putting them. */
import { renameSync, rmSync } from "node:fs";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { slicerOf } from "../../src/platform/slicer.ts";
import { allBuckets, buckets } from "../../src/storage/backend/bucket.ts";
import { sequentialFill } from "../../src/storage/backend/merge.ts";
import { rowKeySize, writeRowKey } from "../../src/storage/backend/row-key.ts";
import { metaKeys } from "../../src/storage/backend/schema.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import type { Objects } from "./objects.ts";

const rowsPerCommit = 4096;
const firstRevision = 2;

export async function fill(path: string, objects: Objects): Promise<void> {
  const { disk, clock } = createNodePlatform({ log: createStderrLogger("error") });
  const pace = slicerOf(clock).pace("fill");
  const temporary = `${path}.part`;
  rmSync(temporary, { force: true });
  const db = await BoltDb.createUnsynced(disk, temporary, {}, pace);
  const first = db.begin(true);
  for (const { bytes } of allBuckets) first.root.createBucket(bytes);
  first.root.createBucket(buckets.meta.bytes).put(metaKeys.storageVersion, Buffer.from("3.6.0"));
  await first.commit(pace);
  for (let from = 0; from < objects.count; from += rowsPerCommit) {
    const length = Math.min(rowsPerCommit, objects.count - from);
    const rows = Array.from({ length }, (_, at) => encodeRow(objects, from + at));
    const tx = db.begin(true);
    const bucket = tx.root.createBucket(buckets.key.bytes);
    bucket.fillPercent = sequentialFill;
    const appender = bucket.appender({
      keySize: () => rowKeySize,
      writeKey: (at, target, offset) => writeRowKey(target, offset, firstRevision + from + at, 0, false),
      value: (at) => rows[at],
    });
    appender.append(0, length);
    await tx.commit(pace);
  }
  await db.sync();
  db.close();
  renameSync(temporary, path);
}

function encodeRow(objects: Objects, order: number): Uint8Array {
  const index = objects.createdAt(order);
  const revision = BigInt(firstRevision + order);
  const [key, value] = [objects.key(index), objects.value(index)];
  return KeyValue.encode({
    key,
    value,
    createRevision: revision,
    modRevision: revision,
    version: 1n,
    lease: 0n,
  }).finish();
}
