/**
 * Transactions. A read transaction is a snapshot: the tree below one meta. The one write transaction builds new pages
 * without changing the old ones (copy on write) and becomes visible atomically when its meta page is durable.
 *
 * Order of a commit, on which all crash safety rests:
 *
 *     merge and split nodes → grow the file → write pages → fdatasync → write the meta → fdatasync
 *
 * See etcd-io/bbolt tx.go.
 */
import { Arena } from "../../base/arena.ts";
import { assert } from "../../base/assert.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { attempt, reading, type Wait } from "../../base/waits.ts";
import type { Pace } from "../../platform/slicer.ts";
import { Bucket } from "./bucket.ts";
import type { Cursor, PageSource, ScanSource } from "./cursor.ts";
import { elementCountMax, encodeMetaPage, type Meta, PageFlag, pageHeaderSize, writePageHeader } from "./format.ts";
import { Page } from "./page.ts";
import { readKeysAhead } from "./read-ahead.ts";
import { ReadWait } from "./staged-file.ts";
import type { TxHost } from "./tx-host.ts";

/** Larger runs are not cached when they are written: a few would fill the page cache, and they are rarely read soon. */
const cachedBytesMax = 64 << 10;
/**
 * One `writev` takes at most this many buffers (IOV_MAX is 1024) and bytes, so that one write does not hog the disk.
 */
const writeBuffersMax = 512;
const writeBytesMax = 4 << 20;

const headerBytes = new Uint8Array(pageHeaderSize);
const headerWords = new Uint32Array(headerBytes.buffer);

/**
 * A `lookup` continues as soon as its own page has arrived, while the others wait for the read-ahead too. A `deletion` reads only
 * the first page of a long run, and once that has arrived, its keys.
 */
export type ReadAheadPurpose = "lookup" | "scan" | "deletion";

export class Tx {
  readonly #host: TxHost;
  readonly writable: boolean;
  readonly root: Bucket;
  #meta: Meta;
  #highWater: number;
  #open = true;
  /** Memory of the dirty and borrowed runs, released when the transaction ends. */
  readonly #arena = new Arena();
  /** Leaves that were read only to be rewritten. */
  readonly #borrowed = new Map<number, Page>();
  /** Runs allocated and built by this transaction. */
  readonly #dirty = new Map<number, Page>();
  /** The dirty runs that were not read recently; they are not added to the page cache. */
  readonly #cold = new Set<number>();
  /** Runs of the previous state that this transaction has freed. */
  readonly #freed: number[] = [];
  /**
   * When set, the commit lowers the high water mark to the last page in use, but not below this page, and truncates the
   * file to what both meta pages cover.
   */
  truncateTo: number | undefined;
  /** Pages that would be free if no open reader could see them. */
  readonly pinnedPages: number;

  /** For {@link BoltDb} only. */
  constructor(host: TxHost, writable: boolean) {
    this.#host = host;
    this.writable = writable;
    this.#meta = host.meta;
    this.#highWater = host.meta.highWater;
    this.root = Bucket.root(this, host.meta.root, host.meta.sequence);
    // Pages that are still pending when a transaction begins are held by a reader.
    this.pinnedPages = writable ? host.freelist.pendingCount : 0;
  }

  /** The state that a read transaction sees, or that a write transaction started from. */
  get meta(): Meta {
    return this.#meta;
  }

  /** The ID of the snapshot, or for a write transaction the ID that it will commit. */
  get txid(): number {
    return this.writable ? this.#meta.txid + 1 : this.#meta.txid;
  }

  get pageSize(): number {
    return this.#meta.pageSize;
  }

  /** Bytes of the database as this transaction sees it. */
  get size(): number {
    return this.#highWater * this.pageSize;
  }

  bucket(name: Uint8Array): Bucket | undefined {
    return this.root.bucket(name);
  }

  /** A cursor over the names of the top-level buckets. */
  cursor(): Cursor {
    return this.root.cursor();
  }

  /** The same snapshot, with every page read from the file. Valid while this read transaction is; do not roll it back. */
  uncached(): Tx {
    assert(!this.writable, "bbolt: only a read transaction bypasses the page cache");
    return new Tx({ ...this.#host, ...this.#host.uncached, meta: this.#meta }, false);
  }

  /** Call at the start of an {@link uncached} scan, so that it does not see bytes that were read earlier. */
  discardStaged(): void {
    this.#host.reads.discardIdle();
  }

  /** The same snapshot, but pages are looked up in `lookup` first. It has the same lifetime as {@link uncached}. */
  withPages(lookup: (id: number) => Page | undefined): Tx {
    const page: TxHost["page"] = (id, highWater, firstPage) => lookup(id) ?? this.#host.page(id, highWater, firstPage);
    const readAhead: TxHost["readAhead"] = (highWater) => ({
      page: (id) => page(id, highWater),
      close: () => undefined,
    });
    return new Tx({ ...this.#host, page, readAhead, meta: this.#meta }, false);
  }

  assertWritable(): void {
    assert(this.writable && this.#open, "bbolt: the transaction is not open for writing");
  }

  /** Makes everything durable and visible. On a failed write the database rejects further writes. */
  async commit(pace?: Pace): Promise<void> {
    this.assertWritable();
    if (pace === undefined) runToCompletion(this.#buildPages());
    else await pace.run(this.#buildPages());
    const { freelist } = this.#host;
    if (this.truncateTo !== undefined && this.truncateTo < this.#highWater) {
      // These pages are free, not only pending: neither the previous state nor any reader refers to them.
      this.#highWater = Math.max(this.truncateTo, freelist.usedEnd);
      freelist.truncate(this.#highWater);
    }
    const meta: Meta = {
      ...this.#meta,
      root: this.root.rootPage,
      txid: this.txid,
      freelist: this.#host.storesFreelist ? this.#writeFreelist() : undefined,
      highWater: this.#highWater,
    };
    assert(meta.root > 1 && meta.root < meta.highWater, "bbolt: the root page is below the high water mark");
    freelist.grow(meta.highWater);
    try {
      await this.#writePages(pace);
      await this.#write([encodeMetaPage(meta, meta.txid % 2)], (meta.txid % 2) * meta.pageSize, meta.pageSize);
      if (this.#host.syncs) await this.#host.file.datasync();
      if (this.truncateTo !== undefined) await this.#host.truncateFile(Math.max(this.#meta.highWater, meta.highWater));
    } catch (error) {
      this.#open = false;
      this.#host.failed(error);
      throw error;
    }
    this.#open = false;
    // Readers of the previous state reload these pages from the file.
    for (const id of this.#freed) this.#host.cache.remove(id);
    this.#arena.release();
    this.#host.committed(meta);
  }

  /** Ends the transaction; a write transaction leaves no trace. Idempotent. */
  rollback(): void {
    if (!this.#open) return;
    this.#open = false;
    if (!this.writable) {
      this.#host.readerClosed(this.#meta.txid);
      return;
    }
    const { freelist } = this.#host;
    for (const page of this.#dirty.values()) freelist.giveBack(page.id, page.bytes.length / this.pageSize);
    freelist.rollback(this.txid, this.#meta.highWater);
    this.#host.rolledBack();
  }

  // --- for buckets, cursors and the check ---

  /**
   * A branch or leaf page.
   *
   * @param firstPage - the first page of the run, if it was already read.
   * @throws {CorruptionError}
   */
  page(id: number, firstPage?: Uint8Array): Page {
    const own = this.writable ? (this.#dirty.get(id) ?? this.#borrowed.get(id)) : undefined;
    return own ?? this.#host.page(id, this.#highWater, firstPage);
  }

  /** Reads a page that is about to be rewritten. A leaf bypasses the page cache, and its views are valid until the commit. */
  borrow(id: number): void {
    if (this.#dirty.has(id) || this.#borrowed.has(id) || this.cached(id) !== undefined) return;
    const page = this.#host.loadInto(this.#arena, id, this.#highWater);
    if (page.isLeaf) this.#borrowed.set(id, page);
  }

  /** Memory with arbitrary contents that is valid until the commit. */
  scratch(size: number): Uint8Array {
    return this.#arena.allocate(Math.ceil(size / 4) * 4).subarray(0, size);
  }

  isBorrowed(id: number): boolean {
    return this.#borrowed.has(id);
  }

  /** A cached page, without marking it as used. */
  cached(id: number): Page | undefined {
    return this.#host.cache.peek(id);
  }

  /** @see PageCache.admits */
  admitsToCache(): boolean {
    return this.#host.cache.admits();
  }

  /** Reads raw bytes of a page run, bypassing the cache. @returns false if the file ends before `target` is full. */
  readPart(id: number, offset: number, target: Uint8Array): boolean {
    const { reads, runs } = this.#host;
    const position = id * this.pageSize;
    if (offset === 0 && !reads.has(position)) {
      const size = runs.firstRead(id) * this.pageSize;
      reads.readable(position, size, size);
    }
    return reads.readSync(target, position + offset) === target.length;
  }

  /** Waits as {@link readPart} would. Call it before allocating a large target, which a repeated attempt would waste. */
  requirePart(id: number, offset: number, length: number): void {
    this.#host.reads.readable(id * this.pageSize + offset, length, length);
  }

  /** Length of the run that begins at `id`, according to its header. */
  countPages(id: number): number {
    const page = this.#dirty.get(id) ?? this.cached(id);
    if (page !== undefined) return page.bytes.length / this.pageSize;
    return this.readPart(id, 0, headerBytes) ? headerWords[3] + 1 : 1;
  }

  /**
   * Prefetches the run at `id` as part of `wait`.
   *
   * @returns whether `wait` accepts more reads.
   */
  readAhead(wait: Wait, id: number, purpose: ReadAheadPurpose = "lookup"): boolean {
    const { reads, runs, uncached } = this.#host;
    if (!(wait instanceof ReadWait) || wait.file !== reads) return false;
    wait.awaitsAll ||= purpose !== "lookup";
    const position = id * this.pageSize;
    const isInFile = id >= 2 && id < this.#meta.highWater && !this.#dirty.has(id);
    if (!isInFile || (this.#host.page !== uncached.page && this.cached(id) !== undefined)) return true;
    if (runs.get(id) === 1 && reads.has(position)) runs.set(id, this.#stagedHeader(id)[3] + 1);
    if (purpose !== "deletion") return wait.readAhead(position, runs.get(id) * this.pageSize);
    const acceptsMore = wait.readAhead(position, runs.firstRead(id) * this.pageSize);
    return acceptsMore && readKeysAhead(wait, position, this.pageSize);
  }

  /** The page, if it is a branch and needs no read. */
  branchInMemory(id: number): Page | undefined {
    const cached = this.#host.cache.get(id);
    if (cached !== undefined) return cached.isLeaf ? undefined : cached;
    const isBranch =
      this.#host.reads.has(id * this.pageSize) && (this.#stagedHeader(id)[2] & 0xffff) === PageFlag.branch;
    const page = isBranch ? attempt(() => this.page(id)) : undefined;
    return page instanceof Page ? page : undefined;
  }

  /** Valid until the next call. */
  #stagedHeader(id: number): Uint32Array {
    attempt(() => this.readPart(id, 0, headerBytes));
    return headerWords;
  }

  openScan(): PageSource | undefined {
    return this.writable ? undefined : this.#host.readAhead(this.#highWater, false);
  }

  /** Reads without the page cache. Returned leaves are valid only until a few more are requested. */
  openTransientScan(): ScanSource {
    return this.#host.readAhead(this.#meta.highWater, true);
  }

  // --- for moving pages ---

  /** True for a run that this transaction has built. */
  isNew(id: number): boolean {
    return this.#dirty.has(id);
  }

  /** True when a run of `count` pages is free before page `end`. */
  hasFreeRun(count: number, end: number): boolean {
    return this.#host.freelist.hasRun(count, end);
  }

  /**
   * Copies a committed run to a free run before page `end`, and frees it.
   *
   * @returns the copy's number; undefined if none is large enough.
   */
  copyRun(page: Page, end: number): number | undefined {
    const { freelist, cache } = this.#host;
    const count = page.bytes.length / this.pageSize;
    const id = freelist.allocate(count, this.txid, end);
    if (id === 0) return undefined;
    const bytes = this.#arena.copy(page.bytes);
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset, pageHeaderSize / 4);
    writePageHeader(words, 0, id, words[2] & 0xffff, words[2] >>> 16, words[3]);
    this.#dirty.set(id, new Page(id, bytes));
    if (cache.peek(page.id) === undefined) this.#cold.add(id);
    this.#freeRun(page.id, count);
    return id;
  }

  corrupt(what: string, page?: number): never {
    return this.#host.corrupt(what, page);
  }

  /** Allocates a run for `size` bytes, has `fill` write every one of them, and returns its id. */
  writeRun(size: number, fill: (bytes: Uint8Array, id: number, overflow: number) => void): number {
    const count = Math.ceil(size / this.pageSize);
    const bytes = this.#arena.allocate(count * this.pageSize).fill(0, size);
    const id = this.#allocate(count);
    fill(bytes, id, count - 1);
    this.#dirty.set(id, new Page(id, bytes));
    return id;
  }

  /** Keeps a run of this transaction out of the page cache until it is read. */
  markCold(id: number): void {
    this.#cold.add(id);
  }

  /**
   * Frees a run. A run allocated by this transaction is free immediately.
   *
   * @param count - its number of pages, if known.
   */
  free(id: number, count: number = this.page(id).bytes.length / this.pageSize): void {
    if (this.#dirty.delete(id)) this.#host.freelist.giveBack(id, count);
    else this.#freeRun(id, count);
  }

  #freeRun(id: number, count: number): void {
    this.#freed.push(id);
    if (!this.#host.freelist.free(id, count, this.txid)) this.corrupt("a page in use is in the free list too", id);
  }

  #allocate(count: number): number {
    const { freelist } = this.#host;
    const reused = freelist.allocate(count, this.txid);
    if (reused !== 0) return reused;
    const id = this.#highWater;
    this.#highWater += count;
    assert(Number.isSafeInteger(this.#highWater * this.pageSize), "bbolt: the file is too large");
    freelist.grow(this.#highWater);
    freelist.noteWritten(id, this.txid);
    return id;
  }

  *#buildPages(): Steps<void> {
    yield* this.root.rebalance();
    yield* this.root.spill();
    const stored = this.#meta.freelist;
    if (stored !== undefined) this.#freeRun(stored, yield* reading(() => this.#host.freelistRun(stored)));
  }

  async #write(parts: readonly Uint8Array[], position: number, length: number): Promise<void> {
    await this.#host.file.writeMany(parts, position);
    this.#host.reads.discard(position, length);
  }

  /** Stores the IDs of all free and pending pages, except the pages of the list itself. */
  #writeFreelist(): number {
    const { freelist } = this.#host;
    const estimate = freelist.freeCount + freelist.pendingCount + 1;
    const count = Math.ceil((pageHeaderSize + estimate * 8) / this.pageSize);
    const id = this.#allocate(count);
    const ids = freelist.ids();
    const bytes = new Uint8Array(count * this.pageSize);
    const words = new Uint32Array(bytes.buffer);
    const fits = ids.length <= elementCountMax;
    writePageHeader(words, 0, id, PageFlag.freelist, fits ? ids.length : 0xffff, count - 1);
    const view = new DataView(bytes.buffer);
    let offset = pageHeaderSize;
    for (const value of fits ? ids : [ids.length, ...ids]) {
      view.setBigUint64(offset, BigInt(value), true);
      offset += 8;
    }
    this.#dirty.set(id, new Page(id, bytes));
    return id;
  }

  async #writePages(pace: Pace | undefined): Promise<void> {
    const { file, cache, runs } = this.#host;
    if (this.#highWater > this.#meta.highWater) await this.#host.growFile(this.#highWater);
    const pages = [...this.#dirty.values()].sort((a, b) => a.id - b.id);
    let run: Uint8Array[] = [];
    let start = 0;
    let end = 0;
    for (const page of pages) {
      const offset = page.id * this.pageSize;
      if (offset !== end || run.length === writeBuffersMax || end - start >= writeBytesMax) {
        if (run.length > 0) await this.#write(run, start, end - start);
        run = [];
        start = offset;
      }
      run.push(page.bytes);
      end = offset + page.bytes.length;
    }
    if (run.length > 0) await this.#write(run, start, end - start);
    if (this.#host.syncs) await file.datasync();
    // Cache the pages only after the write, so that a failed write leaves no cached page that the file lacks.
    for (const page of pages) {
      runs.set(page.id, page.bytes.length / this.pageSize);
      const isCacheable = (page.words[2] & PageFlag.freelist) === 0 && page.bytes.length <= cachedBytesMax;
      if (isCacheable && !this.#cold.has(page.id)) cache.add(new Page(page.id, new Uint8Array(page.bytes)));
      else cache.remove(page.id);
      if (pace?.due() === true) await pace.nextSlice();
    }
  }
}
