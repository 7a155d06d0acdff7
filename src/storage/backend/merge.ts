/** Merges a sealed write buffer into the tree, in slices. */
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import { LeafSweeper } from "../bbolt/sweep.ts";
import type { Pace } from "../../platform/slicer.ts";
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

export async function mergeBuffer(tx: Tx, buffer: WriteBuffer, pace: Pace): Promise<void> {
  const tree = tx.root.createBucket(buckets.key.bytes);
  await deleteRows(tx, tree, buffer.deletes, pace);
  if (buffer.puts.length > 0) {
    tree.fillPercent = sequentialFill;
    const first = encodeRowKey(buffer.puts.main(0), buffer.puts.sub(0), buffer.puts.isTombstone(0));
    if (tree.canAppend(first)) await appendRows(tree, buffer.puts, pace);
    else await putRows(tree, buffer.puts, pace);
  }
  for (const bucket of allBuckets) {
    const pairs = buffer.pairs(bucket);
    if (pairs === undefined) continue;
    const target = tx.root.createBucket(bucket.bytes);
    for (const { key, value } of pairs.values()) {
      if (value === undefined) target.delete(key);
      else target.put(key, value);
      if (pace.due()) await pace.turn();
    }
  }
}

async function deleteRows(tx: Tx, tree: TreeBucket, rows: BufferedRows, pace: Pace): Promise<void> {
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
    index = sweeper.sweep(index);
    if (pace.due()) await pace.turn();
  }
}

async function appendRows(tree: TreeBucket, rows: BufferedRows, pace: Pace): Promise<void> {
  const appender = tree.appender(rows);
  for (let from = 0; from < rows.length;) {
    let to = from;
    for (let bytes = 0; to < rows.length && to < from + rowsPerStep && bytes < bytesPerStep; to++)
      bytes += rows.valueSize(to);
    appender.append(from, to);
    from = to;
    if (pace.due()) await pace.turn();
  }
}

/** Inserts rows that cannot be appended. */
async function putRows(tree: TreeBucket, rows: BufferedRows, pace: Pace): Promise<void> {
  for (let index = 0; index < rows.length; index++) {
    const key = encodeRowKey(rows.main(index), rows.sub(index), rows.isTombstone(index));
    tree.put(key, rows.value(index));
    if (pace.due()) await pace.turn();
  }
}
