/**
 * The key index: every key with its revisions, in memory, without an object per key.
 *
 * A key's history is a list of revisions, oldest first; a tombstone ends a generation:
 *
 *     put 2, put 3, delete 4, put 6      { 2, 3, 4(t) } { 6 }
 *
 * The newest revision, and create revision and version of the current generation, are columns; older ones are in the
 * revision pool, which most keys do not touch. The key's value at revision r is the newest entry with main <= r; the
 * key does not exist if that is a tombstone.
 *
 * `compactSlot(c)` drops everything before the newest entry with main <= c. A tombstone there stays only if its main is
 * c itself (a watcher may still start there). So:
 *
 *     compact 2: { 2, 3, 4(t) } { 6 }     compact 3: { 3, 4(t) } { 6 }     compact 4: { 4(t) } { 6 }     compact 5: { 6 }
 *
 * Source: etcd server/storage/mvcc/{index,key_index}.go. etcd scans, quorate bisects; the results are equal. One case
 * differs: a key put again in the very transaction that deleted it, compacted at that revision. etcd loses the row and
 * crashes on the next read; here the put stays.
 */
import { assert } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { PagedNumbers } from "../../base/paged-numbers.ts";
import type { Steps } from "../../base/steps.ts";
import type { Usage, UsageObserver } from "../usage/usage.ts";
import { Columns, leasedBit, newestBytes, sizeWord, subMask } from "./columns.ts";
import { HashTable } from "../../base/hash-table.ts";
import { hashKey, type HashSeed } from "../../base/key-hash.ts";
import { KeySlabs } from "./key-slabs.ts";
import { NewestPairs } from "./newest-pairs.ts";
import { noHistory, RevisionPool, tombstoneBit } from "./revision-pool.ts";
import { SlotKeyBytes } from "./slot-key-bytes.ts";
import { sortSlots } from "./sort-slots.ts";
import { bulkSlots, SortedSlots } from "./sorted-slots.ts";

/** Work that {@link KeyIndex.endLoad} does between two yields: about a millisecond. */
const slotsPerStep = 100_000;
const chunksPerStep = 8;

export class KeyIndex {
  readonly #columns = new Columns();
  readonly #slabs = new KeySlabs();
  readonly #pool = new RevisionPool();
  /** The slots in key order; changed only here, read by KeyRanges. */
  readonly order = new SortedSlots(this.#columns, this.#slabs, this.#pool);
  readonly newestPairs = new NewestPairs(this.#columns, this.#slabs);
  readonly #table = new HashTable(this);
  readonly #seedLow: number;
  readonly #seedHigh: number;
  #liveCount = 0;
  /** Defined during a bulk load: 1 for each slot whose revisions need {@link KeyIndex.#sortRevisions}. */
  #unsorted: PagedNumbers | undefined;

  observer: UsageObserver | undefined = undefined;

  /** The results of {@link findAt} and {@link findOldest}, kept in fields to avoid an allocation. */
  foundMain = 0;
  foundSub = 0;

  /** @param seed - secret numbers for the hash of keys; without one clients could choose colliding keys. */
  constructor(seed: HashSeed = { low: 0, high: 0 }) {
    this.#seedLow = seed.low;
    this.#seedHigh = seed.high;
  }

  /** Keys that exist now. */
  get liveCount(): number {
    return this.#liveCount;
  }

  /** An exclusive upper bound on slot numbers. */
  get slotCount(): number {
    return this.#columns.slotCount;
  }

  get allocatedBytes(): number {
    return (
      this.#columns.allocatedBytes +
      this.#slabs.allocatedBytes +
      this.#pool.allocatedBytes +
      this.order.allocatedBytes +
      this.#table.allocatedBytes
    );
  }

  /** Slot of a key that has revisions (deleted ones included), or -1. */
  find(key: Uint8Array): number {
    return this.#table.find(key, this.#hash(key));
  }

  slotHasKey(slot: number, key: Uint8Array): boolean {
    return this.#slabs.equals(this.#columns.address(slot), key);
  }

  slotHash(slot: number): number {
    return this.#hash(this.key(slot));
  }

  keyMoved(key: Uint8Array, address: number): void {
    const slot = this.find(key);
    this.#columns.page(slot).address[this.#columns.at(slot)] = address;
    this.order.moved(slot, address);
  }

  /** A view of bytes that never change. */
  key(slot: number): Uint8Array {
    return this.#slabs.view(this.#columns.address(slot));
  }

  keyLength(slot: number): number {
    return this.#slabs.length(this.#columns.address(slot));
  }

  /** Sorts distinct slots in place. */
  sortByKey(slots: Uint32Array): Steps<void> {
    return sortSlots(slots, new SlotKeyBytes(this.#columns, this.#slabs));
  }

  /** Whether the key exists now. */
  isLive(slot: number): boolean {
    return this.#columns.isLive(slot);
  }

  /** Create revision of the current generation. */
  createRevision(slot: number): number {
    return this.#columns.create(slot);
  }

  /** Puts in the current generation; 0 when deleted. */
  version(slot: number): number {
    return this.#columns.version(slot);
  }

  /** Space used by the key's rows. */
  usage(slot: number): Usage {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    const older = this.#pool.count(history);
    const olderBytes = this.#pool.bytesOfOldest(history, older);
    const newest = newestBytes(page, at);
    return page.version[at] === 0
      ? { keys: 0, liveBytes: 0, historyRows: older + 1, historyBytes: olderBytes + newest }
      : { keys: 1, liveBytes: newest, historyRows: older, historyBytes: olderBytes };
  }

  /** Size of the key's current row; 0 if the key is deleted. */
  liveBytes(slot: number): number {
    return this.#columns.isLive(slot) ? newestBytes(this.#columns.page(slot), this.#columns.at(slot)) : 0;
  }

  /** Size of the key's row at revision `main`, where it must exist. */
  rowBytesAt(slot: number, main: number): number {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    if (page.main[at] <= main) return newestBytes(page, at);
    return this.#pool.bytes(page.history[at], this.#pool.lastUpTo(page.history[at], main));
  }

  /** Revisions before the newest; 0 for an unused slot. */
  olderRevisions(slot: number): number {
    return this.isUsed(slot) ? this.#pool.count(this.#columns.page(slot).history[this.#columns.at(slot)]) : 0;
  }

  /** False after a compaction has removed the slot's key, until the slot is reused. */
  isUsed(slot: number): boolean {
    return this.#columns.isUsed(slot);
  }

  /** Whether the newest row of the key names a lease. */
  isLeased(slot: number): boolean {
    return (this.#columns.page(slot).words[2 * this.#columns.at(slot) + 1] & leasedBit) !== 0;
  }

  /**
   * Records a put; `slot` is the result of {@link find} (-1: a new key), `bytes` the size of its row. Returns the slot.
   */
  put(slot: number, key: Uint8Array, main: number, sub: number, isLeased: boolean, bytes: number): number {
    if (slot < 0) return this.#create(key, main, sub, isLeased, bytes);
    const version = this.version(slot);
    const create = version === 0 ? main : this.createRevision(slot);
    const previousBytes = this.#pushNewest(slot, main, sub, sizeWord(bytes, isLeased));
    this.#columns.setCreate(slot, create);
    this.#columns.setVersion(slot, version + 1);
    const chunk = this.order.chunkOf(slot);
    chunk.rows++;
    chunk.bytes += bytes;
    chunk.liveBytes += bytes;
    if (version === 0) {
      chunk.live++;
      this.#liveCount++;
    } else {
      chunk.liveBytes -= previousBytes;
    }
    chunk.maxMain = main;
    if (version === 0) this.observer?.changed(key, 1, bytes, 0);
    else this.observer?.changed(key, 0, bytes - previousBytes, previousBytes);
    return slot;
  }

  /** Records the deletion of a live key. */
  tombstone(slot: number, main: number, sub: number, bytes: number): void {
    assert(this.isLive(slot), "tombstone on a deleted key");
    const previousBytes = this.#pushNewest(slot, main, (sub | tombstoneBit) >>> 0, sizeWord(bytes, false));
    this.#columns.setVersion(slot, 0);
    const chunk = this.order.chunkOf(slot);
    chunk.rows++;
    chunk.bytes += bytes;
    chunk.liveBytes -= previousBytes;
    chunk.live--;
    chunk.maxMain = main;
    this.#liveCount--;
    this.observer?.changed(this.key(slot), -1, -previousBytes, previousBytes + bytes);
  }

  /** Whether the key exists at `main`; then its revision is in {@link foundMain} and {@link foundSub}. */
  findAt(slot: number, main: number): boolean {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    let foundMain = page.main[at];
    let foundSub = page.words[2 * at];
    if (foundMain > main) {
      const history = page.history[at];
      const index = this.#pool.lastUpTo(history, main);
      if (index < 0) return false;
      foundMain = this.#pool.main(history, index);
      foundSub = this.#pool.sub(history, index);
    }
    if (foundSub >= tombstoneBit) return false;
    this.foundMain = foundMain;
    this.foundSub = foundSub & subMask;
    return true;
  }

  /** Whether revision `main` deleted the key before it put the key again. */
  wasDeletedIn(slot: number, main: number): boolean {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    const index = this.#pool.lastUpTo(history, main) - (page.main[at] > main ? 1 : 0);
    return index >= 0 && this.#pool.main(history, index) === main && this.#pool.sub(history, index) >= tombstoneBit;
  }

  /** Whether the key's newest revision is `main.sub`. A slot that was reused for another key has a later revision. */
  isNewest(slot: number, main: number, sub: number): boolean {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    return page.main[at] === main && (page.words[2 * at] & subMask) === sub;
  }

  /** Puts the key's oldest revision in {@link foundMain} and {@link foundSub}. */
  findOldest(slot: number): void {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    this.foundMain = history === noHistory ? page.main[at] : this.#pool.main(history, 0);
    this.foundSub = (history === noHistory ? page.words[2 * at] : this.#pool.sub(history, 0)) & subMask;
  }

  /**
   * Compacts one slot at `main` (unused slots are skipped); a key without anything left is removed.
   *
   * @returns whether a revision with main <= `main` stays.
   */
  compactSlot(slot: number, main: number): boolean {
    if (!this.isUsed(slot)) return false;
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    if (page.main[at] <= main) {
      this.#subtractOldest(slot, this.#pool.count(history));
      // The newest revision is the one to keep, or the tombstone that ends the key.
      const isTombstone = page.words[2 * at] >= tombstoneBit;
      if (isTombstone && page.main[at] < main) {
        this.#remove(slot);
        return false;
      }
      this.#pool.free(history);
      page.history[at] = noHistory;
      return true;
    }
    const index = this.#pool.lastUpTo(history, main);
    if (index < 0) return false;
    const isDropped = this.#pool.sub(history, index) >= tombstoneBit && this.#pool.main(history, index) < main;
    const dropCount = isDropped ? index + 1 : index;
    this.#subtractOldest(slot, dropCount);
    page.history[at] = this.#pool.dropOldest(history, dropCount);
    return !isDropped;
  }

  /** Subtracts a key's oldest revisions from the chunk totals. */
  #subtractOldest(slot: number, dropCount: number): void {
    if (dropCount === 0) return;
    const chunk = this.order.chunkOf(slot);
    chunk.rows -= dropCount;
    const bytes = this.#pool.bytesOfOldest(this.#columns.page(slot).history[this.#columns.at(slot)], dropCount);
    chunk.bytes -= bytes;
    this.observer?.changed(this.key(slot), 0, 0, -bytes);
  }

  /** Reclaims the memory of removed keys, a slab at a time; call it {@link slabCount} times for a whole round. */
  evacuateSlab(): void {
    this.#slabs.evacuate(this);
  }

  get slabCount(): number {
    return this.#slabs.slabCount;
  }

  /** Starts a bulk load into an empty index. Until {@link endLoad}, only {@link load} may be called. */
  beginLoad(): void {
    assert(this.#columns.slotCount === 0, "bulk load into an index that is not empty");
    this.#unsorted = new PagedNumbers(Uint8Array);
    this.#table.beginLoad();
  }

  /**
   * Records a row. Rows may come in any order. `create` and `version` are those of the row, `bytes` is its size.
   *
   * @returns the slot.
   * @throws {CorruptionError}
   */
  load(
    key: Uint8Array,
    main: number,
    sub: number,
    isTombstone: boolean,
    create: number,
    version: number,
    isLeased: boolean,
    bytes: number,
  ): number {
    assert(this.#unsorted !== undefined, "load outside of a bulk load");
    const hash = this.#hash(key);
    const slot = this.#table.find(key, hash);
    const flagged = (isTombstone ? sub | tombstoneBit : sub) >>> 0;
    const size = sizeWord(bytes, isLeased && !isTombstone);
    const storedVersion = isTombstone ? 0 : Math.max(version, 1);
    if (slot < 0) return this.#allocate(key, hash, main, flagged, create, storedVersion, size);
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const order = main - page.main[at] || sub - (page.words[2 * at] & subMask);
    if (order === 0) throw new CorruptionError({ path: "bucket key" }, `a key has two rows at revision ${main}.${sub}`);
    const isOlder = order < 0;
    if (isOlder || (isTombstone && !this.isLive(slot))) this.#unsorted.set(slot, 1);
    if (isOlder) {
      page.history[at] = this.#pool.append(page.history[at], main, flagged, bytes);
    } else {
      this.#pushNewest(slot, main, flagged, size);
      this.#columns.setCreate(slot, create);
      this.#columns.setVersion(slot, storedVersion);
    }
    return slot;
  }

  /** Sorts a key's revisions, and drops each tombstone that follows another, as etcd does. */
  *#sortRevisions(slot: number): Steps<void> {
    const pool = this.#pool;
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    yield* pool.sort(history, subMask);
    const isTombstone = (index: number): boolean => index >= 0 && pool.sub(history, index) >= tombstoneBit;
    let end = pool.count(history);
    for (; !this.isLive(slot) && isTombstone(end - 1); end--) {
      page.main[at] = pool.main(history, end - 1);
      page.words[2 * at] = pool.sub(history, end - 1);
      page.words[2 * at + 1] = sizeWord(pool.bytes(history, end - 1), false);
      this.#columns.setCreate(slot, 0);
    }
    const isKept = (index: number): boolean => index < end && !(isTombstone(index) && isTombstone(index - 1));
    page.history[at] = yield* pool.filter(history, isKept);
  }

  /** Sorts what was loaded. Nothing else may be called before its last step. */
  *endLoad(): Steps<void> {
    this.#table.endLoad();
    const { slotCount } = this.#columns;
    const slots = new Uint32Array(slotCount);
    for (let slot = 0; slot < slotCount; slot++) {
      slots[slot] = slot;
      if (this.#unsorted!.get(slot) !== 0) yield* this.#sortRevisions(slot);
      if (slot % slotsPerStep === 0) yield;
    }
    yield* this.sortByKey(slots);
    for (let start = 0; start < slotCount; start += bulkSlots) {
      this.#appendChunk(slots.subarray(start, start + bulkSlots));
      if (this.order.chunks.length % chunksPerStep === 0) yield;
    }
    this.#unsorted = undefined;
  }

  /** @param slots - in key order. */
  #appendChunk(slots: Uint32Array): void {
    const chunk = this.order.append(slots);
    for (const slot of slots) {
      const page = this.#columns.page(slot);
      const at = this.#columns.at(slot);
      if (page.main[at] > chunk.maxMain) chunk.maxMain = page.main[at];
    }
    this.#liveCount += chunk.live;
  }

  /** The revisions of a key as etcd's comments write them, for tests and debugging: `{2, 3, 4(t)}{6}`. */
  describe(key: Uint8Array): string {
    const slot = this.find(key);
    if (slot < 0) return "";
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const history = page.history[at];
    let text = "";
    let open = false;
    const add = (main: number, sub: number): void => {
      const revision = (sub & subMask) === 0 ? `${main}` : `${main}.${sub & subMask}`;
      text += open ? `, ${revision}` : `{${revision}`;
      open = sub < tombstoneBit;
      if (!open) text += "(t)}";
    };
    for (let index = 0; index < this.#pool.count(history); index++) {
      add(this.#pool.main(history, index), this.#pool.sub(history, index));
    }
    add(page.main[at], page.words[2 * at]);
    return open ? `${text}}` : text;
  }

  #hash(key: Uint8Array): number {
    return hashKey(key, this.#seedLow, this.#seedHigh);
  }

  #create(key: Uint8Array, main: number, sub: number, isLeased: boolean, bytes: number): number {
    const slot = this.#allocate(key, this.#hash(key), main, sub, main, 1, sizeWord(bytes, isLeased));
    const chunk = this.order.insert(slot, key);
    chunk.live++;
    chunk.rows++;
    chunk.bytes += bytes;
    chunk.liveBytes += bytes;
    chunk.maxMain = main;
    this.#liveCount++;
    this.observer?.changed(key, 1, bytes, 0);
    return slot;
  }

  /** @param size - a {@link sizeWord}. */
  #allocate(
    key: Uint8Array,
    hash: number,
    main: number,
    flaggedSub: number,
    create: number,
    version: number,
    size: number,
  ): number {
    const slot = this.#columns.allocate();
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    page.address[at] = this.#slabs.add(key);
    page.main[at] = main;
    page.words[2 * at] = flaggedSub;
    page.words[2 * at + 1] = size;
    this.#columns.setCreate(slot, create);
    this.#columns.setVersion(slot, version);
    page.history[at] = noHistory;
    this.#table.add(hash, slot);
    return slot;
  }

  /** @param size - a {@link sizeWord}. @returns the size of the previously newest row. */
  #pushNewest(slot: number, main: number, flaggedSub: number, size: number): number {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const oldMain = page.main[at];
    const oldSub = page.words[2 * at];
    assert(
      main > oldMain || (main === oldMain && (flaggedSub & subMask) > (oldSub & subMask)),
      "the revisions of a key must increase",
    );
    const oldBytes = newestBytes(page, at);
    page.history[at] = this.#pool.append(page.history[at], oldMain, oldSub, oldBytes);
    page.main[at] = main;
    page.words[2 * at] = flaggedSub;
    page.words[2 * at + 1] = size;
    return oldBytes;
  }

  #remove(slot: number): void {
    const page = this.#columns.page(slot);
    const at = this.#columns.at(slot);
    const address = page.address[at];
    const key = this.#slabs.view(address);
    const chunk = this.order.chunkOf(slot);
    chunk.rows--;
    chunk.bytes -= newestBytes(page, at);
    this.observer?.changed(key, 0, 0, -newestBytes(page, at));
    this.order.remove(slot);
    this.#table.remove(this.#hash(key), slot);
    this.#pool.free(page.history[at]);
    this.#slabs.remove(address);
    this.#columns.release(slot);
  }
}
