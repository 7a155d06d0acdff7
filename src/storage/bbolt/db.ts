/**
 * A bbolt database file: opening, choosing the valid meta, reading pages (bounded cache, no mmap), the free list and growth.
 * It takes no lock: the caller locks the data directory. See etcd-io/bbolt db.go.
 */
import { assert } from "../../base/assert.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import { CorruptionError } from "../../base/corruption.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import type { Pace } from "../../platform/slicer.ts";
import { isBlank } from "./blank-file.ts";
import type { ScanSource } from "./cursor.ts";
import { defaultPageSize, encodeMetaPage, encodeNewFile, type Meta, PageFlag, pageHeaderSize } from "./format.ts";
import { Freelist } from "./freelist.ts";
import { loadPage } from "./load-page.ts";
import { readMeta, restoreAdvice } from "./meta-pages.ts";
import { OverlayFile } from "./overlay-file.ts";
import { PageCache } from "./page-cache.ts";
import type { Page } from "./page.ts";
import { type LeafVisitor, reachablePages } from "./reachable.ts";
import { ReadAhead } from "./read-ahead.ts";
import { reopenDatabase } from "./reopen.ts";
import { RunLengths } from "./run-lengths.ts";
import { StagedFile } from "./staged-file.ts";
import type { TxHost } from "./tx-host.ts";
import { Tx } from "./tx.ts";

export interface BoltOptions {
  /** Opens the file without ever writing to it. */
  readonly readOnly?: boolean;
  /**
   * Store the free list with every commit. Default false, like etcd on Linux; the list is then rebuilt from the tree at
   * open.
   */
  readonly storeFreelist?: boolean;
  /** Skips fdatasync: a machine crash may leave a corrupt file. */
  readonly noSync?: boolean;
  /** Maximum bytes of pages kept in memory. Default 64 MiB. */
  readonly pageCacheBytes?: number;
  /** Maximum bytes of recent reads and read-ahead, if the page cache is as large. Default 4 MiB. */
  readonly stagedBytes?: number | undefined;
  /** Called after each read that does not block. */
  readonly onRead?: (() => void) | undefined;
  /** Caches branch pages in addition, up to {@link branchShare} of the database, so that a lookup reads only its leaf. */
  readonly keepsBranches?: boolean;
  /** Page size of a new file (a power of two). Default 4096. */
  readonly pageSize?: number;
  /** bbolt's mmap size, which determines how the file grows; etcd sets 10 GiB. Default 0. */
  readonly initialMmapSize?: number;
}

const pageCacheBytesDefault = 64 << 20;
/** A branch page has about a hundred children. */
const branchShare = 0.01;
const stagedBytesDefault = 4 << 20;
/** Once the mapping is larger than this, the file grows by this much more than is needed. */
const growBytes = 16 << 20;
/**
 * Maximum bytes truncated per commit, because WAL fsyncs wait while the file system frees blocks. On ext4, 64 MiB per
 * commit doubled their p99 latency; 16 MiB had no measurable effect.
 */
const truncateBytesMax = 16 << 20;
/** Page IDs handled in one step while the free list is built. */
const pageIdsPerStep = 16_384;

/** {@link TxHost}, with the fields that the database updates made writable. */
interface MutableHost extends TxHost {
  meta: Meta;
  freelist: Freelist;
  syncs: boolean;
}

interface OpenFile {
  readonly file: DiskFile | OverlayFile;
  readonly reads: StagedFile;
  readonly size: number;
}

export class BoltDb {
  readonly path: string;
  /** Whether a reader has found a corrupt page or row. */
  isCorrupt = false;
  readonly #file: DiskFile | OverlayFile;
  readonly #reads: StagedFile;
  readonly #options: BoltOptions;
  readonly #cache: PageCache;
  readonly #host: MutableHost;
  /** The file size in bytes, which may exceed the database size. */
  #fileSize: number;
  /** bbolt's mapping size, emulated for its growth rule. */
  #mapSize: number;
  #writing = false;
  #writeError: unknown;
  #closed = false;
  #closeWhenIdle = false;
  #isRetired = false;
  #freePages = 0;

  private constructor({ file, reads, size }: OpenFile, path: string, options: BoltOptions, meta: Meta) {
    this.#file = file;
    this.#reads = reads;
    this.path = path;
    this.#options = options;
    this.#cache = new PageCache(options.pageCacheBytes ?? pageCacheBytesDefault);
    this.#fileSize = size;
    this.#mapSize = mapSizeFor(Math.max(this.#fileSize, options.initialMmapSize ?? 0));
    this.#host = this.#createHost(meta);
    this.#reserveForBranches(meta);
  }

  /**
   * Opens a file, or creates it if it is missing or empty. Reads synchronously; without a stored free list, that is the
   * whole file.
   *
   * @throws {CorruptionError}
   * @throws {DiskError}
   */
  static open(disk: Disk, path: string, options: BoltOptions = {}): BoltDb {
    return runToCompletion(BoltDb.openInSteps(disk, path, options));
  }

  /** Like {@link open}, in steps. @param visitor - unused if the file is read-only. */
  static *openInSteps(disk: Disk, path: string, options: BoltOptions, visitor?: LeafVisitor): Steps<BoltDb> {
    const readOnly = options.readOnly === true;
    const file = disk.open(path, readOnly ? "read" : "create", 0o600);
    try {
      if (!readOnly && isBlank(file, options.pageSize)) {
        file.writeSync(encodeNewFile(options.pageSize ?? defaultPageSize), 0);
        file.datasyncSync();
      }
    } catch (error) {
      file.close();
      throw error;
    }
    return yield* BoltDb.load(file, file.size(), path, options, visitor);
  }

  /** Creates an empty database without blocking. Only {@link sync} makes it durable, until {@link startSyncing}. @throws {DiskError} */
  static async createUnsynced(disk: Disk, path: string, options: BoltOptions, pace: Pace): Promise<BoltDb> {
    const file = await disk.openAsync(path, "createNew", 0o600);
    const bytes = encodeNewFile(options.pageSize ?? defaultPageSize);
    try {
      await file.write(bytes, 0);
    } catch (error) {
      await file.closeAsync();
      throw error;
    }
    return pace.run(BoltDb.load(file, bytes.length, path, { ...options, noSync: true }));
  }

  /** Reads an existing database in steps. Takes ownership of `file`, and closes it if a step throws. */
  static *load(
    file: DiskFile | OverlayFile,
    size: number,
    path: string,
    options: BoltOptions,
    visitor?: LeafVisitor,
  ): Steps<BoltDb> {
    try {
      const reads = new StagedFile(
        file,
        Math.min(options.pageCacheBytes ?? pageCacheBytesDefault, options.stagedBytes ?? stagedBytesDefault),
        options.onRead,
      );
      const meta = yield* reading(() => readMeta(reads, file.path));
      const db = new BoltDb({ file, reads, size }, path, options, meta);
      db.#checkBounds();
      if (options.readOnly !== true) db.#host.freelist = yield* db.#findFree(visitor);
      db.#freePages = db.#host.freelist.freeCount;
      return db;
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /** Opens the state that `tx` sees as a database whose commits stay in memory. `tx` must stay open as long as the fork. */
  async fork({ meta }: Tx, pace: Pace): Promise<BoltDb> {
    const file = new OverlayFile(this.#file, meta.pageSize);
    await file.writeMany([encodeMetaPage(meta, 0), encodeMetaPage(meta, 1)], 0);
    const options = { pageCacheBytes: stagedBytesDefault };
    return pace.run(BoltDb.load(file, meta.highWater * meta.pageSize, this.path, options));
  }

  /** Whether the file is corrupt, or a read that has failed before fails again. Must not be called concurrently. */
  async isUnreadable(): Promise<boolean> {
    return this.isCorrupt || this.#reads.repeatFailedRead();
  }

  /** The newest committed state. */
  get meta(): Meta {
    return this.#host.meta;
  }

  /** Allocatable pages, as bbolt's `FreePageN`. Constant during a write transaction. */
  get freePages(): number {
    return this.#freePages;
  }

  /** Bytes of the file, which may be larger than the database in it. */
  get fileSize(): number {
    return this.#fileSize;
  }

  /** Number of pages in use from page `from` on, including the meta pages. */
  usedPages(from = 0): number {
    return this.#host.freelist.countUsed(from);
  }

  /** The lowest page, not before `from`, after which at most `countMax` pages are in use. */
  tailStart(from: number, countMax: number): number {
    return this.#host.freelist.tailStart(from, countMax);
  }

  /** Freed pages that an open transaction may still need; as bbolt's `PendingPageN`. */
  get pendingPages(): number {
    return this.#host.freelist.pendingCount;
  }

  get openReaders(): number {
    return this.#host.freelist.readerCount;
  }

  /**
   * Starts a transaction. A read transaction pins the pages that it sees until `rollback`. Only one write transaction
   * may be open.
   */
  begin(writable: boolean): Tx {
    assert(!this.#closed, "bbolt: the database is closed");
    if (!writable) {
      this.#host.freelist.addReader(this.#host.meta.txid);
      return new Tx(this.#host, false);
    }
    assert(this.#options.readOnly !== true, "bbolt: the database is open for reading only");
    assert(!this.#writing, "bbolt: a write transaction is open");
    if (this.#writeError !== undefined) {
      throw new Error(`${this.path}: cannot write after an earlier write failure`, { cause: this.#writeError });
    }
    this.#writing = true;
    this.#host.freelist.releasePending();
    return new Tx(this.#host, true);
  }

  /** A reader of the newest state that pins no pages. It is valid until the next commit completes. */
  peek(): Tx {
    return new Tx(this.#host, false);
  }

  /** IDs of the free and pending pages, for the check. For a read-only file they are found by walking the tree. */
  *freeIds(): Steps<number[]> {
    return (this.#options.readOnly === true ? yield* this.#findFree() : this.#host.freelist).ids();
  }

  /** Number of pages of the stored free list. The meta page must refer to one. @throws {CorruptionError} */
  storedFreelistPages(): number {
    const { freelist } = this.#host.meta;
    assert(freelist !== undefined, "bbolt: no free list is stored");
    return this.#freelistHeader(freelist).run;
  }

  /** Fills `target` with raw bytes of the file, for copies. Free pages that have since been truncated read as zeros. */
  async readRaw(target: Uint8Array, position: number): Promise<void> {
    const count = await this.#file.read(target, position);
    target.fill(0, count);
  }

  /** Fsyncs every later commit of a database that was opened with `noSync`. The caller has fsynced the earlier ones. */
  startSyncing(): void {
    this.#host.syncs = true;
  }

  /** Fsyncs the file. With `noSync`, nothing else does. */
  sync(): Promise<void> {
    return this.#file.sync();
  }

  /** @see reopenDatabase */
  reopen(disk: Disk, clock: Clock, path: string): Promise<void> {
    assert(!this.#writing, "bbolt: a write transaction is open");
    assert(!(this.#file instanceof OverlayFile), "bbolt: a fork has no file of its own");
    return reopenDatabase({ disk, clock }, { file: this.#file, path, meta: this.meta });
  }

  /** Closes the file once no transaction is open any more. */
  close(): void {
    this.#closeWhenIdle = true;
    this.#closeIfIdle();
  }

  /** Like {@link close}, for a replaced file. Freeing its blocks may be slow, so it closes in the background. */
  retire(): void {
    this.#isRetired = true;
    this.close();
  }

  /** bbolt releases pending pages only at the next write, so an idle database would report them as in use indefinitely. */
  #transactionEnded(): void {
    const { freelist } = this.#host;
    if (this.#writing || freelist.readerCount > 0) return;
    if (this.#writeError === undefined) {
      freelist.releasePending();
      this.#freePages = freelist.freeCount;
    }
    this.#closeIfIdle();
  }

  #closeIfIdle(): void {
    if (this.#closed || !this.#closeWhenIdle || this.#writing || this.#host.freelist.readerCount > 0) return;
    this.#closed = true;
    this.#cache.clear();
    this.#reads.close();
    if (this.#isRetired) void this.#file.closeAsync();
    else this.#file.close();
  }

  #createHost(meta: Meta): MutableHost {
    return {
      file: this.#file,
      reads: this.#reads,
      runs: new RunLengths(),
      cache: this.#cache,
      storesFreelist: this.#options.storeFreelist === true,
      syncs: this.#options.noSync !== true,
      meta,
      freelist: new Freelist(),
      page: (id, highWater, firstPage) => this.#page(id, highWater, firstPage),
      readAhead: (highWater, isTransient) => this.#readAhead(highWater, isTransient),
      loadInto: (arena, id, highWater) => loadPage(this.#host, id, highWater, undefined, arena),
      uncached: {
        page: (id, highWater, firstPage) => loadPage(this.#host, id, highWater, firstPage),
        readAhead: (highWater, isTransient) => this.#readAhead(highWater, isTransient, false),
      },
      freelistRun: (id) => this.#freelistHeader(id).run,
      growFile: (highWater) => this.#growFile(highWater),
      truncateFile: (highWater) => this.#truncateFile(highWater),
      corrupt: (what, page) => this.#corrupt(what, page),
      committed: (next) => {
        this.#host.meta = next;
        this.#reserveForBranches(next);
        this.#freePages = this.#host.freelist.freeCount;
        this.#writing = false;
        this.#transactionEnded();
      },
      rolledBack: () => {
        this.#writing = false;
        this.#transactionEnded();
      },
      failed: (error) => {
        this.#writeError = error;
        this.#writing = false;
        this.#transactionEnded();
      },
      readerClosed: (txid) => {
        this.#host.freelist.removeReader(txid);
        this.#transactionEnded();
      },
    };
  }

  #reserveForBranches({ highWater, pageSize }: Meta): void {
    if (this.#options.keepsBranches === true) this.#cache.branchReserveBytes = highWater * pageSize * branchShare;
  }

  #page(id: number, highWater: number, firstPage?: Uint8Array): Page {
    const cached = this.#cache.get(id);
    if (cached !== undefined) return cached;
    const page = loadPage(this.#host, id, highWater, firstPage);
    this.#cache.add(page);
    return page;
  }

  #readAhead(highWater: number, isTransient: boolean, usesCache = true): ScanSource {
    return new ReadAhead({
      file: this.#reads,
      runs: this.#host.runs,
      pageSize: this.#host.meta.pageSize,
      highWater,
      cached: (id) => (usesCache ? this.#cache.get(id) : undefined),
      load: (id) => (usesCache ? this.#loadBypassingCache(id, highWater) : loadPage(this.#host, id, highWater)),
      isTransient,
    });
  }

  /** Branch pages are still cached, because a scan revisits them. */
  #loadBypassingCache(id: number, highWater: number): Page {
    const page = loadPage(this.#host, id, highWater);
    if (!page.isLeaf) this.#cache.add(page);
    return page;
  }

  #corrupt(what: string, page?: number): never {
    this.isCorrupt = true;
    const text = page === undefined ? what : `page ${page}: ${what}`;
    const location =
      page === undefined ? { path: this.path } : { path: this.path, offset: page * this.#host.meta.pageSize };
    throw new CorruptionError(location, text, restoreAdvice);
  }

  #checkBounds(): void {
    const { root, highWater, pageSize, freelist } = this.#host.meta;
    const size = this.#fileSize;
    if (size < pageSize * 2) this.#corrupt(`file size too small ${size}`);
    if (highWater * pageSize > size) {
      this.#corrupt(`the file has ${size} bytes, but its meta page requires ${highWater * pageSize}: it is truncated`);
    }
    if (root < 2 || root >= highWater) this.#corrupt(`root page ${root} outside [2, ${highWater})`);
    if (freelist !== undefined && (freelist < 2 || freelist >= highWater)) {
      this.#corrupt(`freelist page ${freelist} outside [2, ${highWater})`);
    }
  }

  /**
   * Reads the stored free list, or derives it from the unreachable pages. Either way, every reachable page is validated
   * once.
   */
  *#findFree(visitor?: LeafVisitor): Steps<Freelist> {
    const freelist = new Freelist();
    const { highWater, freelist: stored } = this.#host.meta;
    freelist.grow(highWater);
    const tx = this.peek();
    const header = stored === undefined ? undefined : yield* reading(() => this.#freelistHeader(stored));
    const reachable = yield* reachablePages({
      file: this.#file,
      runs: this.#host.runs,
      meta: this.#host.meta,
      visitor,
      freelistRun: header?.run ?? 0,
      page: (id) => this.#cache.get(id) ?? this.#loadBypassingCache(id, highWater),
      readAhead: (wait, id) => tx.readAhead(wait, id, "scan"),
      corrupt: (what, page) => this.#corrupt(what, page),
    });
    if (stored === undefined || header === undefined) {
      for (let id = 2; id < highWater; id++) {
        if (reachable[id] === 0) freelist.addFree(id);
        if (id % pageIdsPerStep === 0) yield;
      }
    } else {
      const { count } = header;
      for (let first = 0; first < count; first += pageIdsPerStep) {
        for (const id of yield* reading(() => this.#readFreelist(stored, count, first))) {
          if (id < 2 || id >= highWater) this.#corrupt(`free page ${id} outside [2, ${highWater})`, stored);
          if (reachable[id] !== 0) this.#corrupt(`page ${id} is in use and in the free list`, stored);
          if (!freelist.addFree(id)) this.#corrupt(`page ${id} is in the free list twice`, stored);
        }
        yield;
      }
    }
    return freelist;
  }

  #freelistHeader(id: number): { run: number; count: number } {
    const { pageSize, highWater } = this.#host.meta;
    const bytes = new Uint8Array(pageHeaderSize + 8);
    this.#reads.readSync(bytes, id * pageSize);
    const words = new Uint32Array(bytes.buffer);
    const run = words[3] + 1;
    const headerCount = words[2] >>> 16;
    const count = headerCount < 0xffff ? headerCount : words[4] + words[5] * 0x1_0000_0000;
    if (words[0] !== id >>> 0 || (words[2] & 0xffff) !== PageFlag.freelist) this.#corrupt("not a freelist page", id);
    const size = pageHeaderSize + (headerCount < 0xffff ? count : count + 1) * 8;
    if (id + run > highWater || size > run * pageSize) this.#corrupt(`a free list of ${count} pages does not fit`, id);
    return { run, count };
  }

  /** Reads one step's share of the `count` IDs in the free list at page `id`, from index `first` on. */
  #readFreelist(id: number, count: number, first: number): number[] {
    const start = id * this.#host.meta.pageSize + pageHeaderSize + (count < 0xffff ? 0 : 8);
    const words = new Uint32Array(2 * Math.min(pageIdsPerStep, count - first));
    this.#reads.readSync(new Uint8Array(words.buffer), start + first * 8);
    return Array.from({ length: words.length / 2 }, (_, at) => words[2 * at] + words[2 * at + 1] * 0x1_0000_0000);
  }

  async #growFile(highWater: number): Promise<void> {
    const needed = (highWater + 1) * this.#host.meta.pageSize;
    if (needed >= this.#mapSize) this.#mapSize = mapSizeFor(needed);
    if (needed <= this.#fileSize) return;
    this.#fileSize = this.#mapSize <= growBytes ? this.#mapSize : needed + growBytes;
    await this.#file.truncateAsync(this.#fileSize);
    if (this.#host.syncs) await this.#file.sync();
  }

  async #truncateFile(highWater: number): Promise<void> {
    const needed = highWater * this.#host.meta.pageSize;
    if (needed >= this.#fileSize) return;
    this.#fileSize = Math.max(needed, this.#fileSize - truncateBytesMax);
    await this.#file.truncateAsync(this.#fileSize);
  }
}

/** bbolt's mapping sizes: powers of two from 32 KiB to 1 GiB, then whole gigabytes. */
function mapSizeFor(size: number): number {
  const gigabyte = 2 ** 30;
  if (size > gigabyte) return Math.ceil(size / gigabyte) * gigabyte;
  let mapped = 1 << 15;
  while (mapped < size) mapped *= 2;
  return mapped;
}
