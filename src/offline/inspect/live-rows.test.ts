import { join } from "node:path";
import fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { encodeRowKey } from "../../storage/backend/row-key.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { inTransaction } from "./database.ts";
import { liveRows } from "./live-rows.ts";

const histories = fc.array(fc.record({ key: fc.nat(80), isDelete: fc.boolean() }), { maxLength: 300, size: "max" });

test("live rows match a reference map for any number of keys per scan", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
  let files = 0;
  const property = fc.asyncProperty(histories, fc.nat(400), async (history, revision) => {
    const db = BoltDb.open(disk, join(folder, `${files++}.db`), { noSync: true });
    const writing = db.begin(true);
    const bucket = writing.root.createBucket(buckets.key.bytes);
    const expected = new Map<number, number>();
    for (const [row, { key, isDelete }] of history.entries()) {
      const pair = KeyValue.create({ key: Buffer.from(`key${key}`), value: Buffer.alloc(500) });
      bucket.put(encodeRowKey(row + 1, 0, isDelete), KeyValue.encode(pair).finish());
      if (row >= revision) continue;
      expected.delete(key);
      if (!isDelete) expected.set(key, row);
    }
    await writing.commit();
    for (const keysPerScan of [5, 40, 1000]) {
      const live = inTransaction(db, (tx) => liveRows(tx, revision, keysPerScan));
      expect([...history.keys()].filter((row) => live.has(row))).toEqual([...expected.values()]);
      expect(live.size).toBe(expected.size);
    }
    db.close();
  });
  await fc.assert(property, { numRuns: fullOr(15, 5) });
});
