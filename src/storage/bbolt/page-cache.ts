/**
 * The page cache, limited by bytes. It uses the clock (second chance) algorithm: a page that was used since the clock
 * hand last passed is spared once. A hit costs one map lookup and one store.
 *
 * Pages are immutable and owned by the garbage collector: a view that is still referenced stays valid after eviction.
 */
import { type Page, withOwnMemory } from "./page.ts";

/** Memory overhead of a cached page, in addition to its bytes. */
const pageOverheadBytes = 400;
const missesPerAdmission = 16;

export class PageCache {
  /** Up to this many bytes of branch pages are neither evicted nor counted toward the limit. */
  branchReserveBytes = 0;
  readonly #bytesMax: number;
  readonly #pages = new Map<number, Page>();
  /** The clock's ring. Each page records its slot; the slots of removed pages are reused. */
  readonly #ring: (Page | undefined)[] = [];
  readonly #emptySlots: number[] = [];
  #hand = 0;
  #bytes = 0;
  #branchBytes = 0;
  #misses = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The bytes that count toward the limit. */
  get bytes(): number {
    return this.#bytes - Math.min(this.#branchBytes, this.branchReserveBytes);
  }

  get(id: number): Page | undefined {
    const page = this.#pages.get(id);
    if (page !== undefined) page.referenced = true;
    return page;
  }

  /** Like `get`, without marking the page as used. */
  peek(id: number): Page | undefined {
    return this.#pages.get(id);
  }

  /**
   * Whether to cache a leaf from which one row is read. A full cache admits only a fraction of misses: a hot page is
   * soon admitted, and cold pages cost no allocation and evict nothing.
   */
  admits(): boolean {
    return this.bytes < this.#bytesMax * 0.9 || ++this.#misses % missesPerAdmission === 0;
  }

  /** Adds a page, replacing any cached page with the same ID, whose place in the file was reused. */
  add(added: Page): void {
    // A shared buffer would keep memory alive that the limit does not count.
    const page = withOwnMemory(added);
    this.remove(page.id);
    this.#bytes += costOf(page);
    if (!page.isLeaf) this.#branchBytes += costOf(page);
    if (this.bytes > this.#bytesMax) this.#evict();
    // The slot emptied last is the one that the hand just passed, so the page gets a full round before it can be
    // evicted.
    const slot = this.#emptySlots.pop() ?? this.#ring.length;
    this.#ring[slot] = page;
    page.cacheSlot = slot;
    this.#pages.set(page.id, page);
  }

  remove(id: number): void {
    const page = this.#pages.get(id);
    if (page === undefined) return;
    this.#pages.delete(id);
    this.#bytes -= costOf(page);
    if (!page.isLeaf) this.#branchBytes -= costOf(page);
    this.#ring[page.cacheSlot] = undefined;
    this.#emptySlots.push(page.cacheSlot);
  }

  clear(): void {
    this.#pages.clear();
    this.#ring.length = 0;
    this.#emptySlots.length = 0;
    this.#hand = 0;
    this.#bytes = 0;
    this.#branchBytes = 0;
  }

  #evict(): void {
    // The first round clears all reference marks, so two rounds always free enough.
    for (let steps = this.#ring.length * 2; this.bytes > this.#bytesMax && steps > 0; steps--) {
      if (this.#hand >= this.#ring.length) this.#hand = 0;
      const page = this.#ring[this.#hand];
      this.#hand++;
      if (page === undefined) continue;
      const isReserved = !page.isLeaf && this.#branchBytes <= this.branchReserveBytes;
      if (page.referenced || isReserved) page.referenced = false;
      else this.remove(page.id);
    }
  }
}

function costOf(page: Page): number {
  return page.bytes.length + pageOverheadBytes;
}
