/**
 * The granted leases, as columns of numbers indexed by slot. With an object per lease, garbage collection pauses would grow with
 * their number. The slot of a revoked lease is reused.
 */
import { HashTable, type SlotKeys } from "../base/hash-table.ts";
import { hashKey, type HashSeed } from "../base/key-hash.ts";
import { PagedNumbers } from "../base/paged-numbers.ts";
import { Attachments, noLease } from "./attachments.ts";
import type { LeaseRow } from "./lease-rows.ts";

/** Three views of one lease ID. */
const scratch = new BigInt64Array(1);
const scratchWords = new Uint32Array(scratch.buffer);
const scratchBytes = new Uint8Array(scratch.buffer);

const inUse = 0xffff_ffff;

export class LeaseTable {
  readonly ttlSeconds = new PagedNumbers(Float64Array);
  readonly remainingTtlSeconds = new PagedNumbers(Float64Array);
  /** Infinity while this member is not the primary. */
  readonly expiryMs = new PagedNumbers(Float64Array);
  /** The lessor's epoch in which `expiryMs` is valid. */
  readonly epoch = new PagedNumbers(Uint32Array);
  readonly attachments = new Attachments();
  /** The lease ID, as two words per slot. */
  readonly #idWords = new PagedNumbers(Uint32Array);
  /** {@link inUse}, or the next free slot. */
  readonly #nextFree = new PagedNumbers(Uint32Array);
  readonly #seed: HashSeed;
  readonly #byId: HashTable;
  #firstFree = noLease;
  #lastSlot = noLease;
  #size = 0;

  /** @param seed - secret, because clients choose lease IDs. */
  constructor(seed: HashSeed) {
    this.#seed = seed;
    // Every lookup passes `scratchBytes` as its key.
    const keys: SlotKeys = {
      slotHasKey: (slot) =>
        this.#idWords.get(2 * slot) === scratchWords[0] && this.#idWords.get(2 * slot + 1) === scratchWords[1],
      slotHash: (slot) => this.#hash(this.idOf(slot)),
    };
    this.#byId = new HashTable(keys);
  }

  get size(): number {
    return this.#size;
  }

  /** The slot of a lease, or {@link noLease}. */
  find(id: bigint): number {
    return this.#size === 0 ? noLease : Math.max(this.#byId.find(scratchBytes, this.#hash(id)), noLease);
  }

  /** Returns 0n for {@link noLease}. */
  idOf(slot: number): bigint {
    scratchWords[0] = this.#idWords.get(2 * slot);
    scratchWords[1] = this.#idWords.get(2 * slot + 1);
    return scratch[0];
  }

  /** Adds a lease without an expiry time, or replaces the lease with the same ID. @returns its slot. */
  set({ id, ttlSeconds, remainingTtlSeconds }: LeaseRow, epoch: number): number {
    const slot = this.find(id) || this.#add(id);
    this.ttlSeconds.set(slot, ttlSeconds);
    this.remainingTtlSeconds.set(slot, remainingTtlSeconds);
    this.expiryMs.set(slot, Infinity);
    this.epoch.set(slot, epoch);
    return slot;
  }

  remove(slot: number): void {
    // Its keys are normally deleted by now. Detach any that remain, or the next lease in this slot would inherit them.
    for (const item of this.attachments.itemsOf(slot).slice()) this.attachments.set(item, noLease);
    this.#byId.remove(this.#hash(this.idOf(slot)), slot);
    this.#nextFree.set(slot, this.#firstFree);
    this.#firstFree = slot;
    this.#size--;
  }

  /** Attaches a key of the store. @returns false, and leaves the key without a lease, if the lease is unknown. */
  attach(leaseId: bigint, item: number): boolean {
    return this.attachments.set(item, this.find(leaseId));
  }

  /** Every slot that was ever used, so that callers can bound their steps; see {@link isUsed}. The table may change meanwhile. */
  *slots(): Generator<number, void, undefined> {
    for (let slot = noLease + 1; slot <= this.#lastSlot; slot++) yield slot;
  }

  isUsed(slot: number): boolean {
    return this.#nextFree.get(slot) === inUse;
  }

  #add(id: bigint): number {
    const slot = this.#firstFree || ++this.#lastSlot;
    this.#firstFree = this.#nextFree.get(slot);
    this.#nextFree.set(slot, inUse);
    const hash = this.#hash(id);
    this.#idWords.set(2 * slot, scratchWords[0]);
    this.#idWords.set(2 * slot + 1, scratchWords[1]);
    this.#byId.add(hash, slot);
    this.#size++;
    return slot;
  }

  /** Leaves `id` in the scratch arrays. */
  #hash(id: bigint): number {
    scratch[0] = id;
    return hashKey(scratchBytes, this.#seed.low, this.#seed.high);
  }
}
