/** The options and initial buckets of a member's database. */
import { CorruptionError } from "../../base/corruption.ts";
import { BucketError } from "../bbolt/bucket-error.ts";
import type { BoltDb, BoltOptions } from "../bbolt/db.ts";
import type { BackendOptions } from "./backend-options.ts";
import { allBuckets } from "./bucket.ts";

export function boltOptions(options: BackendOptions, initialMmapSize: number): BoltOptions {
  return {
    initialMmapSize,
    readOnly: options.readOnly === true,
    noSync: options.noSync === true,
    ...(options.pageCacheBytes === undefined ? {} : { pageCacheBytes: options.pageCacheBytes }),
  };
}

/** All buckets that a database of etcd 3.6 has. @throws {CorruptionError} by rejection; the database is closed then. */
export async function createBuckets(db: BoltDb): Promise<void> {
  try {
    const tx = db.begin(true);
    if (allBuckets.every(({ bytes }) => tx.bucket(bytes) !== undefined)) {
      tx.rollback();
      return;
    }
    for (const { bytes } of allBuckets) tx.root.createBucket(bytes);
    await tx.commit();
  } catch (cause) {
    db.close();
    if (!(cause instanceof BucketError)) throw cause;
    throw new CorruptionError({ path: db.path }, "an etcd bucket name refers to an ordinary key", undefined, { cause });
  }
}
