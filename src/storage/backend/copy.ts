/** The image of a database that a snapshot sends. */
import { assert } from "../../base/assert.ts";
import { reading, type Waits } from "../../base/waits.ts";
import type { Pace } from "../../platform/slicer.ts";
import type { BoltDb } from "../bbolt/db.ts";
import { encodeMetaPage } from "../bbolt/format.ts";
import type { Bucket, PairVisitor, RowPosition } from "./bucket.ts";
import { LayeredReader } from "./layered-reader.ts";
import { mergeBuffer } from "./merge.ts";
import { TreeReader } from "./tree-reader.ts";
import type { WriteBuffer } from "./write-buffer.ts";

/** A consistent image of the database file, as `Maintenance.Snapshot` sends it. */
export interface SnapshotImage {
  /** A multiple of the page size. */
  readonly size: number;
  /** Fills `target` from `position`; returns the count, short only at the end. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** A view of a value in a bucket other than `key`, as of the image. */
  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined;
  /** Visits up to `limit` (0 = all) pairs of `[start, end)` of a bucket other than `key`, as of the image. */
  range(bucket: Bucket, start: Uint8Array, end: Uint8Array | undefined, limit: number, visit: PairVisitor): void;
  /** The newest row; its main revision is the revision of the image. Undefined if there are no rows. */
  lastRow(): Waits<RowPosition | undefined>;
  /** Releases the pinned pages. Idempotent. */
  close(): void;
}

/**
 * The file as one transaction sees it. Both meta pages point to the same tree, the second with the previous txid. Free
 * pages are copied unchanged. Uses two pages of memory.
 */
export function snapshotImage(db: BoltDb, tree: TreeReader): SnapshotImage {
  const tx = db.begin(false);
  const { meta } = tx;
  const metaPages = new Uint8Array(meta.pageSize * 2);
  metaPages.set(encodeMetaPage(meta, 0));
  metaPages.set(encodeMetaPage({ ...meta, txid: meta.txid - 1 }, 1), meta.pageSize);
  const size = meta.highWater * meta.pageSize;
  const reader = new LayeredReader([], tree.forTx(tx));
  let open = true;
  return {
    size,
    get: (bucket, key) => reader.get(bucket, key),
    range: (bucket, start, end, limit, visit) => reader.range(bucket, start, end, limit, visit),
    lastRow: () => reading(() => reader.lastRow()),
    async read(target, position) {
      assert(open, "snapshot: the image is closed");
      const count = Math.min(target.length, size - position);
      if (count <= 0) return 0;
      const metaPart = metaPages.subarray(position, position + count);
      target.set(metaPart);
      if (metaPart.length < count)
        await db.readRaw(target.subarray(metaPart.length, count), position + metaPart.length);
      return count;
    },
    close() {
      if (open) tx.rollback();
      open = false;
    },
  };
}

/** The image that a commit of `buffers` would yield, without a write to the file. Reads the whole tree first. */
export async function uncommittedImage(
  db: BoltDb,
  buffers: readonly WriteBuffer[],
  pace: Pace,
): Promise<SnapshotImage> {
  const pinned = db.begin(false);
  let fork: BoltDb | undefined;
  const release = (): void => {
    fork?.close();
    pinned.rollback();
  };
  try {
    fork = await db.fork(pinned, pace);
    const tx = fork.begin(true);
    try {
      for (const buffer of buffers) await pace.run(mergeBuffer(tx, buffer));
      await tx.commit(pace);
    } finally {
      tx.rollback();
    }
    const image = snapshotImage(fork, await pace.run(TreeReader.load(fork.peek())));
    const close = (): void => {
      image.close();
      release();
    };
    return { ...image, close };
  } catch (error) {
    release();
    throw error;
  }
}
