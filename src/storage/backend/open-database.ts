/** The options and initial buckets of a member's database. */
import { CorruptionError } from "../../base/corruption.ts";
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Pace } from "../../platform/slicer.ts";
import { BucketError } from "../bbolt/bucket-error.ts";
import { BoltDb, type BoltOptions } from "../bbolt/db.ts";
import type { BackendOptions } from "./backend-options.ts";
import { allBuckets } from "./bucket.ts";
import { TreeReader } from "./tree-reader.ts";

export function boltOptions(options: BackendOptions, initialMmapSize: number): BoltOptions {
  return {
    initialMmapSize,
    readOnly: options.readOnly === true,
    noSync: options.noSync === true,
    stagedBytes: options.stagedBytes,
    onRead: options.onRead,
    keepsBranches: options.keepsBranches === true,
    ...(options.pageCacheBytes === undefined ? {} : { pageCacheBytes: options.pageCacheBytes }),
  };
}

/** Opens an existing file without blocking. The caller must run the steps that load it. */
export async function loadFile(disk: Disk, path: string, options: BoltOptions): Promise<Steps<BoltDb>> {
  const size = (await disk.statAsync(path))?.size ?? 0;
  return BoltDb.load(await disk.openAsync(path, options.readOnly === true ? "read" : "write"), size, path, options);
}

/**
 * Reads the small buckets into memory. Unless the database is read-only, it first creates any missing buckets of etcd
 * 3.6.
 *
 * @throws {CorruptionError} The database is closed then.
 */
export async function openTree(db: BoltDb, isReadOnly: boolean, pace: Pace): Promise<TreeReader> {
  try {
    if (!isReadOnly) await createBuckets(db, pace);
    return await pace.run(TreeReader.load(db.peek()));
  } catch (cause) {
    db.close();
    if (!(cause instanceof BucketError)) throw cause;
    throw new CorruptionError({ path: db.path }, "an etcd bucket name refers to an ordinary key", undefined, { cause });
  }
}

async function createBuckets(db: BoltDb, pace: Pace): Promise<void> {
  const tx = db.begin(true);
  try {
    const missing = await pace.run(reading(() => allBuckets.filter(({ bytes }) => tx.bucket(bytes) === undefined)));
    if (missing.length === 0) return;
    for (const { bytes } of missing) await pace.run(reading(() => tx.root.createBucket(bytes)));
    await tx.commit(pace);
  } finally {
    tx.rollback();
  }
}
