/**
 * Rejects a transaction that may put a key twice, or delete and put it.
 *
 * etcd visits a list in this order: its deletes, its nested transactions, its puts. A put conflicts with any write visited
 * before it, unless the two are in opposite branches of a transaction. So a put in one nested transaction and a delete in a
 * later one do not conflict. Source: `checkIntervals` in etcd server/etcdserver/api/v3rpc/key.go.
 *
 * etcd overlooks a delete to the end of the key space. A later put that keeps the value or lease of a key that it deleted then
 * crashes every upstream member, at every start. Such a put is rejected here too.
 */
import { compareBytes, isOpenEnded } from "../../base/bytes.ts";
import { goSortInSteps } from "../../base/go-sort.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { RequestOp } from "../../wire/hot/types.ts";

/** A binary search among the keys. */
const lookupUnits = 2;

/** @throws {EtcdError} `duplicateKey`. */
export function* checkOverlaps(ops: readonly RequestOp[], meter: WorkMeter): Steps<void> {
  const keys: Uint8Array[] = [];
  yield* collectPutKeys(ops, keys, meter);
  if (keys.length === 0) return;
  yield* goSortInSteps(keys, (a, b) => compareBytes(a, b) < 0, meter);
  yield* visit(ops, new Writes(keys), meter);
  yield* checkOpenDeletes(ops, undefined, meter);
}

/**
 * Visits the operations in execution order.
 *
 * @param deletedFrom - the lowest key of an earlier delete to the end of the key space.
 * @returns the same after `ops`.
 */
function* checkOpenDeletes(
  ops: readonly RequestOp[],
  deletedFrom: Uint8Array | undefined,
  meter: WorkMeter,
): Steps<Uint8Array | undefined> {
  let from = deletedFrom;
  for (const op of ops) {
    if (op.kind === "deleteRange" && isOpenEnded(op.deleteRange.rangeEnd)) {
      from = lower(from, op.deleteRange.key);
    } else if (op.kind === "put" && (op.put.ignoreValue || op.put.ignoreLease)) {
      if (from !== undefined && compareBytes(from, op.put.key) <= 0) throw new EtcdError("duplicateKey");
    } else if (op.kind === "txn") {
      const afterSuccess = yield* checkOpenDeletes(op.txn.success, from, meter);
      from = lower(afterSuccess, yield* checkOpenDeletes(op.txn.failure, from, meter));
    }
    if (meter.spend()) yield;
  }
  return from;
}

function lower(a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareBytes(a, b) <= 0 ? a : b;
}

function* collectPutKeys(ops: readonly RequestOp[], keys: Uint8Array[], meter: WorkMeter): Steps<void> {
  for (const op of ops) {
    if (op.kind === "put") keys.push(op.put.key);
    if (op.kind === "txn") {
      yield* collectPutKeys(op.txn.success, keys, meter);
      yield* collectPutKeys(op.txn.failure, keys, meter);
    }
    if (meter.spend()) yield;
  }
}

function* visit(ops: readonly RequestOp[], writes: Writes, meter: WorkMeter): Steps<void> {
  for (const op of ops) {
    if (op.kind === "deleteRange") writes.delete(op.deleteRange.key, op.deleteRange.rangeEnd);
    if (meter.spend(lookupUnits)) yield;
  }
  for (const op of ops) {
    if (meter.spend()) yield;
    if (op.kind !== "txn") continue;
    const first = writes.count;
    yield* visit(op.txn.success, writes, meter);
    if (op.txn.failure.length === 0) continue;
    const end = writes.count;
    yield* writes.adjust(first, end, -1, meter);
    yield* visit(op.txn.failure, writes, meter);
    yield* writes.adjust(first, end, 1, meter);
  }
  for (const op of ops) {
    if (op.kind === "put") writes.put(op.put.key);
    if (meter.spend(lookupUnits)) yield;
  }
}

/** Counts, for each key that is put, the visited writes that cover it: a Fenwick tree over the ranks of the keys. */
class Writes {
  readonly #sortedKeys: readonly Uint8Array[];
  readonly #tree: Int32Array;
  /** The ranks `[start, end)` that each write covers. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];

  constructor(sortedKeys: readonly Uint8Array[]) {
    this.#sortedKeys = sortedKeys;
    this.#tree = new Int32Array(sortedKeys.length + 1);
  }

  get count(): number {
    return this.#starts.length;
  }

  put(key: Uint8Array): void {
    const rank = this.#rank(key);
    let covering = 0;
    for (let node = rank + 1; node > 0; node -= node & -node) covering += this.#tree[node];
    if (covering > 0) throw new EtcdError("duplicateKey");
    this.#record(rank, rank + 1);
  }

  /** A range to the end (`\0`) covers nothing: etcd's interval for it is empty. */
  delete(key: Uint8Array, rangeEnd: Uint8Array): void {
    const start = this.#rank(key);
    if (start === this.#sortedKeys.length) return;
    if (rangeEnd.length > 0) this.#record(start, Math.max(start, this.#rank(rangeEnd)));
    else if (compareBytes(this.#sortedKeys[start], key) === 0) this.#record(start, start + 1);
  }

  /** Hides (-1) or restores (1) the writes numbered `[first, end)`. */
  *adjust(first: number, end: number, change: -1 | 1, meter: WorkMeter): Steps<void> {
    for (let write = first; write < end; write++) {
      this.#add(this.#starts[write], this.#ends[write], change);
      if (meter.spend()) yield;
    }
  }

  #record(start: number, end: number): void {
    this.#starts.push(start);
    this.#ends.push(end);
    this.#add(start, end, 1);
  }

  #add(start: number, end: number, change: number): void {
    const tree = this.#tree;
    for (let node = start + 1; node < tree.length; node += node & -node) tree[node] += change;
    for (let node = end + 1; node < tree.length; node += node & -node) tree[node] -= change;
  }

  /** The number of keys before `key`. */
  #rank(key: Uint8Array): number {
    let low = 0;
    let high = this.#sortedKeys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareBytes(this.#sortedKeys[middle], key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
