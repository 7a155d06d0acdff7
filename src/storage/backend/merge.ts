/** Merges a sealed write buffer into the tree, in slices. */
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { LeafAppender } from "../bbolt/append.ts";
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import { LeafSweeper } from "../bbolt/sweep.ts";
import type { Tx } from "../bbolt/tx.ts";
import { allBuckets, buckets } from "./bucket.ts";
import { encodeRowKey, rowKeySize, tombstoneKeySize, writeRowKey } from "./row-key.ts";
import type { WriteBuffer } from "./write-buffer.ts";
import type { BufferedRows } from "./buffered-rows.ts";

/** Rows, or bytes, between two clock checks. */
const rowsPerStep = 256;
const bytesPerStep = 256 << 10;
/** etcd's fill factor for sequential rows, between which little is ever inserted. */
export const sequentialFill = 0.9;

export function* mergeBuffer(tx: Tx, buffer: WriteBuffer): Steps<void> {
  const tree = yield* reading(() => tx.root.createBucket(buckets.key.bytes));
  yield* deleteRows(tx, tree, buffer.deletes);
  if (buffer.puts.length > 0) {
    tree.fillPercent = sequentialFill;
    const first = encodeRowKey(buffer.puts.main(0), buffer.puts.sub(0), buffer.puts.isTombstone(0));
    const hasLargeTail = yield* reading(() => tree.borrowLargeTail());
    if (yield* reading(() => tree.canAppend(first))) {
      const appender = tree.appender(buffer.puts);
      if (hasLargeTail) appender.skipLargeTail(first);
      yield* appendRows(appender, buffer.puts);
    } else yield* putRows(tree, buffer.puts);
  }
  for (const bucket of allBuckets) {
    const pairs = buffer.pairs(bucket);
    if (pairs === undefined) continue;
    const target = yield* reading(() => tx.root.createBucket(bucket.bytes));
    for (const { key, value } of pairs.values()) {
      yield* reading(() => (value === undefined ? target.delete(key) : target.put(key, value)));
      yield;
    }
  }
}

function* deleteRows(tx: Tx, tree: TreeBucket, rows: BufferedRows): Steps<void> {
  const plain = new Uint8Array(rowKeySize);
  const tombstone = new Uint8Array(tombstoneKeySize);
  const keyAt = (index: number): Uint8Array => {
    const isTombstone = rows.isTombstone(index);
    const key = isTombstone ? tombstone : plain;
    writeRowKey(key, 0, rows.main(index), rows.sub(index), isTombstone);
    return key;
  };
  const sweeper = new LeafSweeper(tx, tree, { length: rows.length, keyAt });
  for (let index = 0; index < rows.length;) {
    const from = index;
    index = yield* reading(() => sweeper.sweep(from));
    yield;
  }
}

function* appendRows(appender: LeafAppender, rows: BufferedRows): Steps<void> {
  for (let from = 0; from < rows.length;) {
    let to = from;
    for (let bytes = 0; to < rows.length && to < from + rowsPerStep && bytes < bytesPerStep; to++)
      bytes += rows.valueSize(to);
    appender.append(from, to);
    from = to;
    yield;
  }
}

/** Inserts rows that cannot be appended. */
function* putRows(tree: TreeBucket, rows: BufferedRows): Steps<void> {
  for (let index = 0; index < rows.length; index++) {
    const key = encodeRowKey(rows.main(index), rows.sub(index), rows.isTombstone(index));
    yield* reading(() => tree.put(key, rows.value(index)));
    yield;
  }
}
