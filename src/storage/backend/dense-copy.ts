/**
 * The compact copy of a database that a defragmentation writes. No restart uses it before it is renamed, so its commits have no
 * fsyncs. Each pass ends with one, because writes may wait for the pass, and a slow disk takes as long for a small fsync.
 */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { Pace } from "../../platform/slicer.ts";
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import type { Cursor } from "../bbolt/cursor.ts";
import type { BoltDb } from "../bbolt/db.ts";
import { topBuckets } from "../bbolt/top-buckets.ts";
import type { Tx } from "../bbolt/tx.ts";
import { buckets } from "./bucket.ts";
import { mergeBuffer, sequentialFill } from "./merge.ts";
import type { WriteBuffer } from "./write-buffer.ts";

/** Rows per commit of the copy, as in etcd. Bounds memory use. */
const rowsPerCommit = 10_000;
/** A transaction holds its values twice, as read and as new pages, and must fit the smallest memory budget. */
const bytesPerCommit = 4 << 20;
const rowsPerAppend = 256;
const bytesPerAppend = 128 << 10;
/** Maximum bytes written between fsyncs. One large fsync at the end would delay the WAL's fsyncs. */
const bytesPerSync = 32 << 20;

export class DenseCopy {
  readonly #from: BoltDb;
  readonly #to: BoltDb;
  readonly #pace: Pace;
  readonly #syncs: boolean;
  readonly #onCopied: (bytes: number) => void;
  #unsyncedBytes = 0;
  /** The key of the newest row that was copied. */
  #lastRowKey: Uint8Array | undefined;

  /** @param to - empty. @param syncs - false omits all fsyncs. */
  constructor(from: BoltDb, to: BoltDb, pace: Pace, syncs: boolean, onCopied: (bytes: number) => void) {
    this.#from = from;
    this.#to = to;
    this.#pace = pace;
    this.#syncs = syncs;
    this.#onCopied = onCopied;
  }

  /** Copies all buckets, in order and densely. */
  async copyAll(): Promise<void> {
    await this.#copy(() => true);
    await this.#sync();
  }

  /**
   * Copies the rows that were committed to the source since the last pass, and then applies its other writes.
   *
   * @param missed - those writes. They are removed as they are applied. The copy may already contain the oldest of
   * them.
   */
  async catchUp(missed: WriteBuffer[]): Promise<void> {
    // Commits that arrive from now on may have rows that this pass misses, so leave them for the next pass.
    let count = missed.length;
    await this.#copy(isRowBucket);
    for (; count > 0; count--) {
      await this.#commit((tx) => mergeBuffer(tx, missed[0]));
      missed.shift();
    }
    await this.#sync();
  }

  async #sync(): Promise<void> {
    if (this.#syncs) await this.#to.sync();
    this.#unsyncedBytes = 0;
  }

  async #copy(includes: (name: Uint8Array) => boolean): Promise<void> {
    const source = this.#from.begin(false);
    try {
      for (const [name, bucket] of await this.#pace.run(reading(() => topBuckets(source)))) {
        assert(bucket !== undefined, "defragment: the root bucket holds only buckets");
        if (includes(name)) await this.#copyBucket(name, bucket);
      }
    } finally {
      source.rollback();
    }
  }

  async #copyBucket(name: Uint8Array, source: TreeBucket): Promise<void> {
    const cursor = source.cursor();
    const after = isRowBucket(name) ? this.#lastRowKey : undefined;
    const start = after === undefined ? new Uint8Array(0) : Buffer.concat([after, Uint8Array.of(0)]);
    await this.#pace.run(reading(() => cursor.seek(start)));
    do {
      await this.#commit((tx) => this.#copyRows(tx, name, source, cursor));
      if (this.#unsyncedBytes >= bytesPerSync) await this.#sync();
    } while (cursor.valid);
  }

  async #commit(write: (tx: Tx) => Steps<void>): Promise<void> {
    const tx = this.#to.begin(true);
    try {
      await this.#pace.run(write(tx));
      await tx.commit(this.#pace);
    } finally {
      // A no-op after the commit.
      tx.rollback();
    }
  }

  /** Copies one transaction's worth of rows. */
  *#copyRows(tx: Tx, name: Uint8Array, source: TreeBucket, cursor: Cursor): Steps<void> {
    const target = yield* reading(() => tx.root.createBucket(name));
    yield* reading(() => target.tailNode());
    target.sequence = source.sequence;
    target.fillPercent = sequentialFill;
    let keys: Uint8Array[] = [];
    let values: Uint8Array[] = [];
    const appender = target.appender({
      keySize: (index) => keys[index].length,
      writeKey: (index, bytes, offset) => bytes.set(keys[index], offset),
      value: (index) => values[index],
    });
    if (cursor.valid) appender.skipLargeTail(cursor.key);
    let bytes = 0;
    let appended = 0;
    let last: Uint8Array | undefined;
    for (let rows = 0; cursor.valid && rows < rowsPerCommit && bytes < bytesPerCommit; rows++) {
      assert(!cursor.isBucket, "defragment: etcd's buckets hold no buckets");
      keys.push((last = cursor.key));
      values.push(cursor.value);
      bytes += cursor.value.length;
      if (!cursor.nextInLeaf()) yield* cursor.awaitNextLeaf();
      if (keys.length < rowsPerAppend && bytes - appended < bytesPerAppend) continue;
      appender.append(0, keys.length);
      appended = bytes;
      keys = [];
      values = [];
      yield;
    }
    appender.append(0, keys.length);
    this.#unsyncedBytes += bytes;
    this.#onCopied(bytes);
    if (last !== undefined && isRowBucket(name)) this.#lastRowKey = new Uint8Array(last);
  }
}

function isRowBucket(name: Uint8Array): boolean {
  return Buffer.compare(name, buckets.key.bytes) === 0;
}
