/** The rows of a member's database, read from its snapshot. */
import { writeFileSync } from "node:fs";
import { bucketNames, inTransaction, scanBucket } from "../../src/offline/inspect/database.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import type { Member } from "./deployment.ts";
import { textOf } from "./message.ts";
import type { Session } from "./session.ts";

/** Bucket, then key, then value; all in Latin-1. */
export type Buckets = Record<string, Record<string, string>>;

/** Rows of `meta` that each member writes on its own schedule. */
const localRows = new Set(["consistent_index", "term", "storageVersion"]);

const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

export async function readBuckets(session: Session, member: Member, folder: string): Promise<Buckets> {
  const { code, message, responses } = await session.sendAsRoot(member, "Maintenance/Snapshot");
  if (code !== 0) throw new Error(`the snapshot of ${member.label} failed: ${message}`);
  const path = `${folder}/${member.name}.snapshot`;
  writeFileSync(path, responses.map((response) => textOf(response, "blob")).join(""), "latin1");
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    return inTransaction(db, (tx) => {
      const buckets: Buckets = {};
      for (const name of bucketNames(tx)) {
        const rows: Record<string, string> = (buckets[text(name)] = {});
        scanBucket(tx, name, (key, value) => {
          if (text(name) !== "meta" || !localRows.has(text(key))) rows[text(key)] = text(value);
          return true;
        });
      }
      // After a restart, 3.7 writes the voters in the order of a Go map.
      buckets["meta"]["confState"] = buckets["meta"]["confState"]?.replace(/\d[\d,]*\d/g, (ids) =>
        ids.split(",").sort().join(),
      );
      return buckets;
    });
  } finally {
    db.close();
  }
}

/** Whether a compaction still has rows to delete. */
export function isCompacting({ meta }: Buckets): boolean {
  return meta["scheduledCompactRev"] !== meta["finishedCompactRev"];
}

/** -1 before the first compaction. */
export function compactionRevisionOf({ meta }: Buckets): number {
  const row: string | undefined = meta["finishedCompactRev"];
  return row === undefined ? -1 : Number(Buffer.from(row, "latin1").readBigInt64BE());
}
