/**
 * The write transaction: all changes of one main revision, numbered by `sub` in execution order.
 *
 * There is one writer. Changes go to the index and the backend's buffer immediately, at revision begin + 1. Other readers
 * run between its steps but never read above `currentRevision`, which only `end` advances, so they see all changes or none.
 * Source: etcd server/storage/mvcc/kvstore_txn.go.
 */
import type { Steps } from "../base/steps.ts";
import { assert, isVerified } from "../base/assert.ts";
import { compareBytes } from "../base/bytes.ts";
import { withItem } from "../base/short-list.ts";
import { Uint32List } from "../base/uint32-list.ts";
import type { Change } from "./change.ts";
import type { Core } from "./core.ts";
import type { KeyRange } from "./index/key-ranges.ts";
import { sizeOfRow } from "./stored-pair.ts";

export class WriteTxn {
  readonly #core: Core;
  /** Slots that the open transaction has detached from a lease. */
  readonly detached = new Uint32List();
  #isOpen = false;
  #begin = 0;
  #changeCount = 0;
  #operations = 0;
  #keysBefore = 0;
  /** For `onCommit`. Dropped if it grows too long: watchers then read the revision from history. */
  #changes: Change[] | undefined = undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  /** The revision that reads inside the transaction see: the begin revision, or the next one after the first change. */
  get readRevision(): number {
    return this.#changeCount > 0 ? this.#begin + 1 : this.#begin;
  }

  /** Number of keys at the store's current revision. */
  get publishedKeyCount(): number {
    return this.#isOpen ? this.#keysBefore : this.#core.index.liveCount;
  }

  /** Counts a read inside the transaction for the metrics. */
  countRange(): void {
    this.#core.counters.ranges++;
    this.#operations++;
  }

  begin(): this {
    assert(!this.#isOpen, "write transaction inside a write transaction");
    this.#isOpen = true;
    this.#begin = this.#core.currentRevision;
    this.#changeCount = 0;
    this.#operations = 0;
    this.#keysBefore = this.#core.index.liveCount;
    this.#changes = this.#core.onCommit === undefined ? undefined : [];
    return this;
  }

  /** Returns the main revision of the transaction. `key` and `value` are borrowed. */
  put(key: Uint8Array, value: Uint8Array, leaseId: bigint): number {
    assert(this.#isOpen, "put outside of a write transaction");
    const { index, leases, pairs, counters } = this.#core;
    counters.puts++;
    counters.putBytes += key.length + value.length;
    this.#operations++;
    const main = this.#begin + 1;
    const sub = this.#changeCount++;
    const existingSlot = index.find(key);
    let create = main;
    let version = 1;
    let oldLease = 0n;
    if (existingSlot >= 0 && index.isLive(existingSlot)) {
      create = index.createRevision(existingSlot);
      version = index.version(existingSlot) + 1;
      if (index.isLeased(existingSlot)) oldLease = leases.leaseOf(existingSlot);
    }
    const row = pairs.encode(key, create, main, version, value, leaseId);
    this.#core.rows.putRow(main, sub, false, row);
    this.#core.meter.chargeBytes(row.length);
    const slot = index.put(existingSlot, key, main, sub, leaseId !== 0n, sizeOfRow(row));
    this.#core.rowCache.put(slot, main, sub, row);
    if (oldLease !== leaseId) {
      if (oldLease !== 0n) this.#detach(oldLease, slot);
      // The lease was checked earlier. A lease kept by ignore_lease can be missing only if the database was already
      // inconsistent at startup. etcd panics here; quorate keeps the ID in the row.
      if (leaseId !== 0n) leases.attach(leaseId, slot);
    }
    this.#add({ kind: "put", key: index.key(slot), kv: row, main, sub, isCreate: create === main });
    if (isVerified("assert")) this.#checkPut(slot, key, main, sub);
    return main;
  }

  /** @returns the number of keys deleted. */
  deleteRange(range: KeyRange): Steps<number> {
    this.#countDelete();
    return this.#core.ranges.scan(range, this.readRevision, (slot) => {
      this.#delete(slot);
      return true;
    });
  }

  /** Deletes keys in the given order. */
  *deleteSlots(slots: Uint32Array): Steps<void> {
    const { index, meter } = this.#core;
    for (const slot of slots) {
      this.#countDelete();
      if (index.isLive(slot)) this.#delete(slot);
      if (meter.spend(0)) yield;
    }
  }

  /** Publishes the changes; returns the store's revision after it. */
  end(): number {
    assert(this.#isOpen, "end without begin");
    this.#isOpen = false;
    const { counters } = this.#core;
    if (this.#operations > 1) counters.txns++;
    this.detached.clear();
    if (this.#changeCount === 0) return this.#begin;
    const main = this.#begin + 1;
    assert(this.#core.currentRevision === this.#begin, "there is one writer at a time");
    const { beforeWritebackBuf, afterWritebackBuf } = this.#core.failpoints;
    beforeWritebackBuf?.hit();
    this.#core.currentRevision = main;
    afterWritebackBuf?.hit();
    const changes = this.#changes;
    this.#changes = undefined;
    this.#core.onCommit?.(main, changes);
    return main;
  }

  /** Asserts that the put can be read back by key and by revision. */
  #checkPut(slot: number, key: Uint8Array, main: number, sub: number): void {
    const { index, rows, pair } = this.#core;
    assert(index.find(key) === slot, "the index has the key");
    assert(index.isLive(slot), "a key must be live after a put");
    const row = rows.getRow(main, sub, false);
    assert(row !== undefined, "a put must write a row");
    const stored = pair.read(row);
    assert(compareBytes(stored.key, key) === 0, "the row must contain the put's key");
    assert(stored.modRevision === main, "the row's mod revision must be the put's revision");
    assert(stored.createRevision === index.createRevision(slot), "row and index agree on the create revision");
    assert(stored.version === index.version(slot), "row and index agree on the key's version");
  }

  #delete(slot: number): void {
    const { index, leases, rows, pairs } = this.#core;
    const main = this.#begin + 1;
    const sub = this.#changeCount++;
    const key = index.key(slot);
    const lease = index.isLeased(slot) ? leases.leaseOf(slot) : 0n;
    const row = pairs.encodeTombstone(key);
    rows.putRow(main, sub, true, row);
    index.tombstone(slot, main, sub, sizeOfRow(row));
    this.#core.rowCache.retire(slot);
    if (lease !== 0n) this.#detach(lease, slot);
    this.#core.meter.chargeBytes(row.length);
    if (this.#changes === undefined) return;
    this.#add({ kind: "delete", key, kv: pairs.encodeDeletion(key, main), main, sub, isCreate: false });
  }

  #countDelete(): void {
    assert(this.#isOpen, "delete outside of a write transaction");
    this.#core.counters.deletes++;
    this.#operations++;
  }

  #detach(leaseId: bigint, slot: number): void {
    this.#core.leases.detach(leaseId, slot);
    this.detached.push(slot);
  }

  #add(change: Change): void {
    if (this.#changes === undefined) return;
    const isFull = this.#changes.length >= 2 * this.#core.meter.unitsPerStep;
    this.#changes = isFull ? undefined : withItem(this.#changes, change);
  }
}
