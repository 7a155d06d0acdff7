/**
 * Reads through the uncommitted write buffers, newest first, and then the tree. Used by both the backend and pinned
 * views.
 */
import { latin1Of } from "../../base/bytes.ts";
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import { assert, isVerified } from "../../base/assert.ts";
import type { Wait } from "../../base/waits.ts";
import {
  buckets,
  type BackendReader,
  type Bucket,
  type PairVisitor,
  type RowPosition,
  type RowUse,
  type RowVisitor,
  type ScanMode,
} from "./bucket.ts";
import type { WriteBuffer, BufferedPair } from "./write-buffer.ts";
import type { TreeReader, TreeRows } from "./tree-reader.ts";

/** A write buffer as one view sees it. */
export class Layer {
  readonly buffer: WriteBuffer;
  readonly #rowsMax: number;

  /** @param rowsMax - later rows were appended after the view was pinned; infinite for the live view. */
  constructor(buffer: WriteBuffer, rowsMax: number = Number.POSITIVE_INFINITY) {
    this.buffer = buffer;
    this.#rowsMax = rowsMax;
  }

  get rows(): number {
    const { length } = this.buffer.puts;
    return length < this.#rowsMax ? length : this.#rowsMax;
  }
}

/** Wraps a visitor to assert that rows arrive in order and without duplicates. */
function inOrder(from: RowPosition, visit: RowVisitor): RowVisitor {
  let [last, lastSub] = [from.main, from.sub - 1];
  return (main, sub, isTombstone, value, leaf) => {
    const isNext = main > last || (main === last && (sub > lastSub || (sub === lastSub && isTombstone)));
    assert(isNext, "a scan must visit each row once, in order");
    [last, lastSub] = [main, sub];
    return visit(main, sub, isTombstone, value, leaf);
  };
}

export class LayeredReader implements BackendReader {
  readonly #layers: readonly Layer[];
  readonly #tree: TreeReader;

  /** @param layers - newest first. */
  constructor(layers: readonly Layer[], tree: TreeReader) {
    this.#layers = layers;
    this.#tree = tree;
  }

  getRow(main: number, sub: number, tombstone?: boolean, use: RowUse = "kept"): Uint8Array | undefined {
    for (const { buffer, rows } of this.#layers) {
      const put = buffer.puts.find(main, sub, tombstone, rows);
      if (put >= 0) return buffer.puts.value(put);
      const { deletes } = buffer;
      if (deletes.length > 0 && deletes.find(main, sub, tombstone, deletes.length) >= 0) return undefined;
    }
    return this.#tree.getRow(main, sub, tombstone, use);
  }

  readAhead(wait: Wait, main: number, sub: number): boolean {
    return this.#tree.readAhead(wait, main, sub);
  }

  scanRows(from: RowPosition, to: RowPosition | undefined, visitor: RowVisitor, mode?: ScanMode): void {
    const visit = isVerified("assert") ? inOrder(from, visitor) : visitor;
    const endMain = to?.main ?? Number.MAX_SAFE_INTEGER;
    const endSub = to?.sub ?? Number.MAX_SAFE_INTEGER;
    const tree = this.#tree.rows(mode);
    let treeRow = tree !== undefined && tree.seek(from.main, from.sub);
    const next = this.#layers.map(({ buffer, rows }) => buffer.puts.lowerBound(from.main, from.sub, rows));
    for (;;) {
      const layer = this.#firstLayer(next);
      // The common case: rows of the tree before anything that is buffered.
      while (treeRow && tree !== undefined && (layer < 0 || this.#compare(layer, next[layer], tree) > 0)) {
        if (tree.main > endMain || (tree.main === endMain && tree.sub >= endSub)) return;
        const visible = !this.#isDeleted(tree.main, tree.sub, tree.tombstone, this.#layers.length);
        if (visible && !visit(tree.main, tree.sub, tree.tombstone, tree.value, tree.leaf)) return;
        treeRow = tree.next();
      }
      if (layer < 0) return;
      const { puts } = this.#layers[layer].buffer;
      const index = next[layer];
      const main = puts.main(index);
      const sub = puts.sub(index);
      const tombstone = puts.isTombstone(index);
      if (main > endMain || (main === endMain && sub >= endSub)) return;
      // The newest layer that has the row decides; older ones and the tree are skipped.
      if (treeRow && tree !== undefined && this.#compare(layer, index, tree) === 0) treeRow = tree.next();
      this.#skipRow(next, main, sub, tombstone);
      const value = puts.value(index);
      if (!this.#isDeleted(main, sub, tombstone, layer) && !visit(main, sub, tombstone, value)) {
        return;
      }
    }
  }

  discardStaged(): void {
    this.#tree.tx.discardStaged();
  }

  lastRow(): RowPosition | undefined {
    let last = this.#lastTreeRow();
    for (const [depth, { buffer, rows }] of this.#layers.entries()) {
      const { puts } = buffer;
      for (let index = rows - 1; index >= 0; index--) {
        const main = puts.main(index);
        const sub = puts.sub(index);
        if (last !== undefined && (main < last.main || (main === last.main && sub <= last.sub))) break;
        const deleted = this.#isDeleted(main, sub, puts.isTombstone(index), depth);
        if (!deleted) {
          last = { main, sub };
          break;
        }
      }
    }
    return last;
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    assertNotRows(bucket);
    const name = latin1Of(key);
    for (const { buffer } of this.#layers) {
      const pair = buffer.pair(bucket, name);
      if (pair !== undefined) return pair.value;
    }
    return this.#tree.bucket(bucket)?.get(key);
  }

  range(bucket: Bucket, start: Uint8Array, end: Uint8Array | undefined, limit: number, visit: PairVisitor): void {
    assertNotRows(bucket);
    const buffered = this.#bufferedPairs(bucket, start, end);
    const tree = new PairCursor(this.#tree.bucket(bucket), start, end);
    let left = limit === 0 ? Number.POSITIVE_INFINITY : limit;
    let index = 0;
    while (left > 0) {
      const pair = index < buffered.length ? buffered[index] : undefined;
      const key = tree.key;
      if (pair === undefined && key === undefined) return;
      const order = pair === undefined ? -1 : key === undefined ? 1 : Buffer.compare(key, pair.key);
      if (order < 0 && key !== undefined) {
        if (!visit(key, tree.value)) return;
        left--;
      } else if (pair?.value !== undefined) {
        if (!visit(pair.key, pair.value)) return;
        left--;
      }
      if (order <= 0) tree.next();
      if (order >= 0) index++;
    }
  }

  /** The layer whose next row comes first; on a tie, the newest. -1 when all are exhausted. */
  #firstLayer(next: readonly number[]): number {
    let first = -1;
    for (let depth = 0; depth < this.#layers.length; depth++) {
      const { buffer, rows } = this.#layers[depth];
      if (next[depth] >= rows) continue;
      if (first < 0) {
        first = depth;
        continue;
      }
      const a = buffer.puts;
      const b = this.#layers[first].buffer.puts;
      const i = next[depth];
      const j = next[first];
      const order = a.compare(i, b.main(j), b.sub(j), b.isTombstone(j));
      if (order < 0) first = depth;
    }
    return first;
  }

  #skipRow(next: number[], main: number, sub: number, tombstone: boolean): void {
    for (let depth = 0; depth < this.#layers.length; depth++) {
      const { buffer, rows } = this.#layers[depth];
      const at = next[depth];
      if (at >= rows || buffer.puts.main(at) !== main || buffer.puts.sub(at) !== sub) continue;
      if (buffer.puts.isTombstone(at) === tombstone) next[depth]++;
    }
  }

  #compare(layer: number, index: number, tree: TreeRows): number {
    const { puts } = this.#layers[layer].buffer;
    return puts.compare(index, tree.main, tree.sub, tree.tombstone);
  }

  /** Whether one of the `depth` newest layers deletes the row. */
  #isDeleted(main: number, sub: number, tombstone: boolean, depth: number): boolean {
    for (let index = 0; index < depth; index++) {
      const { deletes } = this.#layers[index].buffer;
      if (deletes.length > 0 && deletes.find(main, sub, tombstone, deletes.length) >= 0) return true;
    }
    return false;
  }

  #lastTreeRow(): RowPosition | undefined {
    const tree = this.#tree.rows();
    if (tree === undefined) return undefined;
    for (let more = tree.last(); more; more = tree.previous()) {
      const { main, sub, tombstone } = tree;
      if (!this.#isDeleted(main, sub, tombstone, this.#layers.length)) return { main, sub };
    }
    return undefined;
  }

  #bufferedPairs(bucket: Bucket, start: Uint8Array, end: Uint8Array | undefined): BufferedPair[] {
    let merged: Map<string, BufferedPair> | undefined;
    for (let depth = this.#layers.length - 1; depth >= 0; depth--) {
      for (const [name, pair] of this.#layers[depth].buffer.pairs(bucket) ?? []) {
        merged ??= new Map();
        merged.set(name, pair);
      }
    }
    if (merged === undefined) return [];
    return [...merged.values()]
      .filter(({ key }) => Buffer.compare(key, start) >= 0 && (end === undefined || Buffer.compare(key, end) < 0))
      .sort((a, b) => Buffer.compare(a.key, b.key));
  }
}

function assertNotRows(bucket: Bucket): void {
  assert(bucket !== buckets.key, "backend: the key bucket must be read with getRow and scanRows");
}

/** The pairs of a tree bucket in `[start, end)`. */
class PairCursor {
  readonly #cursor: ReturnType<TreeBucket["cursor"]> | undefined;
  readonly #end: Uint8Array | undefined;
  key: Uint8Array | undefined;

  constructor(tree: TreeBucket | undefined, start: Uint8Array, end: Uint8Array | undefined) {
    this.#cursor = tree?.cursor();
    this.#end = end;
    if (this.#cursor === undefined) return;
    this.#updateKey(start.length === 0 ? this.#cursor.first() : this.#cursor.seek(start));
  }

  get value(): Uint8Array {
    assert(this.#cursor !== undefined, "backend: the cursor is not on a pair");
    return this.#cursor.value;
  }

  next(): void {
    if (this.#cursor !== undefined) this.#updateKey(this.#cursor.next());
  }

  #updateKey(found: boolean): void {
    this.key = undefined;
    if (!found || this.#cursor === undefined) return;
    const { key } = this.#cursor;
    if (this.#end === undefined || Buffer.compare(key, this.#end) < 0) this.key = key;
  }
}
