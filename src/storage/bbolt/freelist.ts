/**
 * Tracks which pages may be reused, and when.
 *
 * A page that transaction F frees was written by some transaction A <= F. Exactly the snapshots r with A <= r < F can
 * see it. It stays *pending* until no open reader is in that interval, and at least until F is durable: a
 * crash during F must find the state before F intact.
 *
 * A run is allocated at the lowest position where it fits. bbolt offers "array" (same policy) and
 * "hashmap" (random placement); the file is equally valid with any of them, and low positions keep sequential scans
 * sequential.
 *
 * See etcd-io/bbolt internal/freelist.
 */
import { assert } from "../../base/assert.ts";
import { ShardedMap } from "../../base/sharded-map.ts";
import { FreePages } from "./free-pages.ts";

interface Pending {
  readonly txid: number;
  readonly ids: number[];
  /** Transaction that wrote the page, 0 when that was before the oldest reader. Parallel to `ids`. */
  readonly writtenBy: number[];
}

/** The pages of a closed reader that one call examines: about half a millisecond. */
const pagesPerStepDefault = 16_384;

export class Freelist {
  readonly #pagesPerStep: number;
  /** The pages that may be allocated. */
  readonly #free = new FreePages();
  /** One bit per page: free or pending. */
  #released = new Uint32Array(64);
  /** Number of tracked pages: the high water mark. */
  #limit = 0;
  #freeCount = 0;
  #pendingCount = 0;
  /** The pages that were freed since the last {@link releasePending}. */
  #pending: Pending[] = [];
  /** The other pending pages, by the transaction of a reader that can see them. They are examined again only after it has closed. */
  readonly #heldByReader = new Map<number, Pending[]>();
  /** Pending pages whose reader has closed, and which another reader may see. */
  #unexamined: Pending[] = [];
  /** Pages that count as free, but are not in {@link #free} yet. A slow backup leaves too many to add in one step. */
  readonly #unlisted: number[][] = [];
  /** Transactions of the open readers; a small, unsorted multiset. */
  readonly #readers: number[] = [];
  /** The transaction that wrote a page, for pages written while a reader was open. */
  #writtenBy = new ShardedMap<number, number>();

  constructor(pagesPerStep = pagesPerStepDefault) {
    this.#pagesPerStep = pagesPerStep;
  }

  /** Pages that can be allocated now. */
  get freeCount(): number {
    return this.#freeCount;
  }

  get pendingCount(): number {
    return this.#pendingCount;
  }

  get readerCount(): number {
    return this.#readers.length;
  }

  /** Adds a free page at startup. Returns false if it is already free. */
  addFree(id: number): boolean {
    this.grow(id + 1);
    if (this.isReleased(id)) return false;
    this.#free.add(id);
    setBit(this.#released, id);
    this.#freeCount++;
    return true;
  }

  isReleased(id: number): boolean {
    return id < this.#limit && hasBit(this.#released, id);
  }

  addReader(txid: number): void {
    this.#readers.push(txid);
  }

  removeReader(txid: number): void {
    const index = this.#readers.indexOf(txid);
    assert(index >= 0, "freelist: this reader is not open");
    this.#readers[index] = this.#readers[this.#readers.length - 1];
    this.#readers.pop();
    if (this.#readers.length === 0 && this.#writtenBy.size > 0) this.#writtenBy = new ShardedMap();
  }

  /**
   * Makes pending pages that no reader can see allocatable. Call only between write transactions. While a reader from before
   * they were freed is open, the pages of a closed reader take several calls.
   */
  releasePending(): void {
    for (const [reader, entries] of this.#heldByReader) {
      if (this.#readers.includes(reader)) continue;
      this.#heldByReader.delete(reader);
      for (const entry of entries) this.#unexamined.push(entry);
    }
    for (const entry of this.#pending) this.#releaseUnseen(entry);
    this.#pending = [];
    if (this.#unexamined.length > 0) this.#examine();
    this.#listSome();
  }

  /** Lowest run of `count` free pages, or 0 when there is none before page `end`. */
  allocate(count: number, txid: number, end = Infinity): number {
    const start = this.#lowestRun(count, end);
    if (start === 0) return 0;
    assert(start > 1, "freelist: a meta page must not be allocated");
    for (let id = start; id < start + count; id++) {
      assert(this.#free.has(id), "freelist: a page in use must not be allocated");
      this.#free.delete(id);
      clearBit(this.#released, id);
    }
    this.#freeCount -= count;
    this.noteWritten(start, txid);
    return start;
  }

  /** Whether `allocate` would find a run. */
  hasRun(count: number, end: number): boolean {
    return this.#lowestRun(count, end) !== 0;
  }

  /** Records the transaction that wrote a run (allocated here or beyond the old high water mark). */
  noteWritten(id: number, txid: number): void {
    if (this.#readers.length > 0) this.#writtenBy.set(id, txid);
  }

  /**
   * Frees a run that a committed transaction wrote.
   *
   * @returns false when a page of it is free already (a corrupt file).
   */
  free(id: number, count: number, txid: number): boolean {
    assert(id > 1, "freelist: the meta pages are never free");
    this.grow(id + count);
    const writtenBy = this.#writtenBy.get(id) ?? 0;
    this.#writtenBy.delete(id);
    for (let page = id; page < id + count; page++) {
      if (hasBit(this.#released, page)) return false;
      setBit(this.#released, page);
      addPending(this.#pending, txid, page, writtenBy);
    }
    this.#pendingCount += count;
    return true;
  }

  /** Returns a run that the running transaction allocated. No reader has seen it, so it is free immediately. */
  giveBack(id: number, count: number): void {
    this.grow(id + count);
    for (let page = id; page < id + count; page++) {
      assert(!hasBit(this.#released, page), "freelist: a page must not be given back twice");
      this.#free.add(page);
      setBit(this.#released, page);
    }
    this.#freeCount += count;
    this.#writtenBy.delete(id);
  }

  /** Undoes the frees of `txid` and drops the pages from `limit` on. Its allocations must already have been given back. */
  rollback(txid: number, limit: number): void {
    const entry = this.#pending.at(-1);
    if (entry !== undefined && entry.txid === txid) {
      for (const id of entry.ids) clearBit(this.#released, id);
      this.#pendingCount -= entry.ids.length;
      this.#pending.pop();
    }
    for (let id = limit; id < this.#limit; id++) {
      if (this.#free.has(id)) this.#freeCount--;
      this.#free.delete(id);
      clearBit(this.#released, id);
    }
    this.#limit = Math.min(this.#limit, limit);
  }

  /** End of the pages that are in use or that a reader may still see. All later pages are free. */
  get usedEnd(): number {
    while (this.#listSome());
    return this.#free.runStart(this.#limit);
  }

  /** Pages in use from `from` on. */
  countUsed(from: number): number {
    let count = 0;
    for (let id = from; id < this.#limit;) {
      const isWord = (id & 31) === 0 && id + 32 <= this.#limit;
      count += isWord ? 32 - bitCount(this.#released[id >>> 5]) : hasBit(this.#released, id) ? 0 : 1;
      id += isWord ? 32 : 1;
    }
    return count;
  }

  /** The lowest page, not before `from`, after which at most `countMax` pages are in use. */
  tailStart(from: number, countMax: number): number {
    let start = this.#limit;
    let remaining = countMax;
    while (start > from) {
      const next = Math.max(from, (start - 1) & ~31);
      for (let id = next; id < start; id++) if (!hasBit(this.#released, id)) remaining--;
      if (remaining < 0) break;
      start = next;
    }
    return start;
  }

  /** Drops the free pages from `end` on, which are about to be truncated from the file. */
  truncate(end: number): void {
    for (let id = end; id < this.#limit; id++) {
      assert(this.#free.has(id), "freelist: only free pages can be truncated");
      this.#free.delete(id);
      clearBit(this.#released, id);
    }
    this.#freeCount -= this.#limit - end;
    this.#limit = end;
  }

  /** All free and pending pages, in ascending order. The caller owns the array. */
  ids(): number[] {
    const ids: number[] = [];
    for (let id = 0; id < this.#limit; id++) if (hasBit(this.#released, id)) ids.push(id);
    return ids;
  }

  /** Grows the bitmaps to cover the pages below `limit`. */
  grow(limit: number): void {
    if (limit <= this.#limit) return;
    this.#limit = limit;
    this.#free.grow(limit);
    const words = (limit + 31) >>> 5;
    if (words <= this.#released.length) return;
    const size = Math.max(words, this.#released.length * 2);
    const released = new Uint32Array(size);
    released.set(this.#released);
    this.#released = released;
  }

  /** Frees each page, or leaves it to the oldest reader that can see it, which usually closes last. */
  #releaseUnseen({ txid, ids, writtenBy }: Pending): void {
    for (let index = 0; index < ids.length; index++) {
      const from = writtenBy[index];
      let oldest = txid;
      for (const reader of this.#readers) if (reader >= from && reader < oldest) oldest = reader;
      if (oldest < txid) {
        const entries = this.#heldByReader.get(oldest) ?? [];
        this.#heldByReader.set(oldest, entries);
        addPending(entries, txid, ids[index], from);
      } else {
        this.#free.add(ids[index]);
        this.#freeCount++;
        this.#pendingCount--;
      }
    }
  }

  #examine(): void {
    const oldestReader = this.#readers.reduce((oldest, reader) => Math.min(oldest, reader), Infinity);
    let budget = this.#pagesPerStep;
    this.#unexamined = this.#unexamined.filter(({ txid, ids, writtenBy }) => {
      if (txid <= oldestReader) {
        this.#unlisted.push(ids);
        this.#freeCount += ids.length;
        this.#pendingCount -= ids.length;
        return false;
      }
      if (budget === 0) return true;
      const from = Math.max(0, ids.length - budget);
      budget -= ids.length - from;
      this.#releaseUnseen({ txid, ids: ids.splice(from), writtenBy: writtenBy.splice(from) });
      return from > 0;
    });
  }

  /** @returns false if no page was unlisted. */
  #listSome(): boolean {
    const unlisted = this.#unlisted;
    if (unlisted.length === 0) return false;
    for (let count = 0; count < this.#pagesPerStep && unlisted.length > 0; count++) {
      const ids = unlisted[unlisted.length - 1];
      this.#free.add(ids.pop()!);
      if (ids.length === 0) unlisted.pop();
    }
    return true;
  }

  /** 0 if no run ends at or before `end`. */
  #lowestRun(count: number, end: number): number {
    assert(count > 0, "freelist: an empty run");
    for (;;) {
      const start = this.#free.lowestRun(count);
      if (start !== undefined && start + count <= end) return start;
      if (!this.#listSome()) return 0;
    }
  }
}

function addPending(entries: Pending[], txid: number, id: number, writtenBy: number): void {
  if (entries.at(-1)?.txid !== txid) entries.push({ txid, ids: [], writtenBy: [] });
  const entry = entries[entries.length - 1];
  entry.ids.push(id);
  entry.writtenBy.push(writtenBy);
}

function bitCount(word: number): number {
  let bits = word - ((word >>> 1) & 0x5555_5555);
  bits = (bits & 0x3333_3333) + ((bits >>> 2) & 0x3333_3333);
  return Math.imul((bits + (bits >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}

function hasBit(bits: Uint32Array, id: number): boolean {
  return (bits[id >>> 5] & (1 << (id & 31))) !== 0;
}

function setBit(bits: Uint32Array, id: number): void {
  bits[id >>> 5] |= 1 << (id & 31);
}

function clearBit(bits: Uint32Array, id: number): void {
  bits[id >>> 5] &= ~(1 << (id & 31));
}
