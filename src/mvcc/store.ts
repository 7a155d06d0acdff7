/**
 * The multi-version key-value store: a key index in memory over rows of the backend's `key` bucket.
 *
 * A revision is `main.sub`: main counts write transactions that changed something (the first one gets 2), sub the
 * changes inside one. The row of a revision is the encoded `KeyValue`; the index has the revisions of each key, so
 * that a read is an index lookup and one row lookup, and a count needs no row at all.
 *
 * It has no clock or timers. Long work (compaction, hashes, large ranges) is split into steps that the server runs in
 * slices. A read sees the revision of its first step. The steps of a write must run to their end before the next write, and
 * the backend must not commit between them. Requests must stay unchanged until the last step.
 *
 * Source of the rules: etcd server/storage/mvcc/kvstore.go and server/etcdserver/txn/txn.go, release 3.6.
 */
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../wire/hot/types.ts";
import { type FailpointSlots, failpointsOff } from "../base/failpoints.ts";
import { runToCompletion, type Steps, WorkMeter } from "../base/steps.ts";
import { attempt, reading, type Wait } from "../base/waits.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import type { Change } from "./change.ts";
import { Compaction, type StepResult } from "./compaction.ts";
import type { KeyRange } from "./index/key-ranges.ts";
import type { Core, StoreCounters } from "./core.ts";
import { CompactionHashes, HashJob, type HashSource, type KeyValueHash } from "./hash.ts";
import { HistoryHold } from "./history-hold.ts";
import type { HashSeed } from "../base/key-hash.ts";
import { valueBytesOf } from "./key-pairs.ts";
import { noLeases, type LeaseBook } from "./lease-book.ts";
import { leasedKeys } from "./leased-keys.ts";
import { serveRange, readKey } from "./range.ts";
import { type StoreResult, ReadView } from "./read-view.ts";
import type { ReserveMemory } from "./response-memory.ts";
import type { IndexLoader } from "./index-loader.ts";
import { coreOf, type LoadedIndex, restore } from "./restore.ts";
import type { RowStore } from "./row-store.ts";
import { StreamedRange } from "./streamed-range.ts";
import { applyDeleteRange, applyPut, applyPutInSteps, applyTxn, currentRow, readTxn } from "./txn.ts";
import { allRangesChecked, type TxnRules } from "./txn-plan.ts";
import { largestPrefixes, totalUsage } from "./usage/largest-prefixes.ts";
import { firstKey, type KeyBound, totalsOfPrefix } from "./usage/prefix-usage.ts";
import { rangeWork } from "./usage/range-work.ts";
import { topKeys, type TopKeys } from "./usage/top-keys.ts";
import type { MainPrefixRule, PrefixTotals, Usage, UsageObserver, UsageReport } from "./usage/usage.ts";
import { WriteTxn } from "./write-txn.ts";

export interface StoreOptions {
  /** Rows per batch of a compaction; a backend commit follows each. Default 1000 (`--compaction-batch-limit`). */
  readonly compactionBatchRows?: number;
  /** Memory for the current rows of keys. Default 0. */
  readonly rowCacheBytes?: number;
  /** Secret numbers for the hash of keys, from the platform's randomness. Default: fixed, for tests and tools. */
  readonly hashSeed?: HashSeed;
  /** Logs a condition that an operator should know about. The store continues. */
  readonly warn?: (message: string, fields: Record<string, unknown>) => void;
  readonly failpoints?: FailpointSlots;
  /** Decides where steps end. */
  readonly meter?: WorkMeter;
}

const defaultCompactionBatchRows = 1000;

/** A store built from a snapshot while the current one is still in use. */
export interface PreparedStore {
  readonly core: Core;
  /** Revision of a compaction to run again. */
  readonly unfinished: number | undefined;
}

export class Store {
  readonly #options: StoreOptions;
  #core: Core;
  #write: WriteTxn;
  #hashes = new CompactionHashes();
  #compaction: Compaction;

  private constructor(core: Core, options: StoreOptions) {
    this.#options = options;
    this.#core = core;
    this.#write = new WriteTxn(core);
    this.#compaction = new Compaction(core, this.#hashes, options.compactionBatchRows ?? defaultCompactionBatchRows);
  }

  /**
   * Builds the index from the rows of the backend, attaches keys to leases, and queues the compaction that was not
   * finished (see {@link stepCompaction}).
   *
   * @param leases - the lessor; absent means that no lease is known.
   * @param loader - has received all rows already.
   * @throws {CorruptionError} when a row cannot be read.
   */
  static *load(rows: RowStore, leases: LeaseBook, options: StoreOptions, loader?: IndexLoader): Steps<Store> {
    const { hashSeed, warn, rowCacheBytes, failpoints = failpointsOff, meter = new WorkMeter() } = options;
    const loaded = yield* restore({ rows, leases, meter, hashSeed, warn, loader });
    const store = new Store(coreOf(loaded, { rows, leases, failpoints, meter, rowCacheBytes }), options);
    store.#bind(loaded.unfinished);
    return store;
  }

  /** Runs {@link load} synchronously. */
  static open(rows: RowStore, leases: LeaseBook = noLeases, options: StoreOptions = {}): Store {
    return runToCompletion(Store.load(rows, leases, options));
  }

  /**
   * Reads the database of a snapshot, which is not in use yet, in steps: nothing is visible before {@link adopt}.
   *
   * @param rows - that database. The store's own `RowStore` must use it by the time the result is adopted.
   * @param leases - its leases, to attach keys to; the lessor must switch to them in the same event loop iteration as
   *   {@link adopt}.
   * @param loaded - the index of that database, if it is already built and attached to `leases`.
   * @throws {CorruptionError} from a step, when a row cannot be read.
   */
  *prepare(rows: BackendReader, leases: Pick<LeaseBook, "attach">, loaded?: LoadedIndex): Steps<PreparedStore> {
    const { rows: ownRows, leases: ownLeases, failpoints, meter, counters, slowReaders } = this.#core;
    this.#core.isBeingReplaced = true;
    for (const reader of slowReaders) reader.pin();
    const { hashSeed, warn, rowCacheBytes } = this.#options;
    const built = loaded ?? (yield* restore({ rows, leases, meter, hashSeed, warn }));
    const core = coreOf(built, { rows: ownRows, leases: ownLeases, failpoints, meter, counters, rowCacheBytes });
    return { core, unfinished: built.unfinished };
  }

  /**
   * Switches to the prepared state, after the database and the lessor have been replaced. Open cursors and hashes
   * continue on their original state. Compactions in progress are abandoned, and the new database's unfinished
   * compaction is queued. `onCommit` is not called.
   */
  adopt({ core, unfinished }: PreparedStore): void {
    const previous = this.#core;
    core.onCommit = previous.onCommit;
    core.onWork = previous.onWork;
    core.onCompacted = previous.onCompacted;
    core.writeResponseBytesMax = previous.writeResponseBytesMax;
    core.index.observer = previous.index.observer;
    previous.index.observer = undefined;
    core.index.observer?.replaced();
    const abandoned = this.#compaction;
    this.#core = core;
    this.#write = new WriteTxn(core);
    this.#hashes = new CompactionHashes();
    const batchRows = this.#options.compactionBatchRows ?? defaultCompactionBatchRows;
    this.#compaction = new Compaction(core, this.#hashes, batchRows);
    this.#bind(unfinished);
    previous.leases = noLeases;
    previous.rowCache.clear();
    abandoned.abandon();
  }

  /** Binds the lessor to the keys and resumes an unfinished compaction. */
  #bind(unfinished: number | undefined): void {
    this.#core.leases.bind(leasedKeys(this.#core, this.#write));
    if (unfinished !== undefined) this.compact(unfinished);
  }

  /** Main revision of the newest change; 1 in a new store. */
  get currentRevision(): number {
    return this.#core.currentRevision;
  }

  /** Oldest revision still readable; -1 when never compacted. */
  get compactRevision(): number {
    return this.#core.compactRevision;
  }

  /** Keys that exist now. */
  get keyCount(): number {
    return this.#write.publishedKeyCount;
  }

  /** Memory of the key index in bytes. */
  get indexBytes(): number {
    return this.#core.index.allocatedBytes;
  }

  /** Space used by all keys in the database. */
  get usage(): Usage {
    return totalUsage(this.#core.index);
  }

  /** Space used by the keys that begin with `prefix`. Like {@link usage}, it takes one addition for each chunk of the index. */
  totalsOfPrefix(prefix: Uint8Array): PrefixTotals {
    return totalsOfPrefix(this.#core.index, prefix);
  }

  /** @see rangeWork */
  rangeWork(range: KeyRange, unitsMax: number): number {
    return rangeWork(this.#core.index, range, unitsMax);
  }

  /** The next key that has rows, even if it is deleted. */
  firstKey(bound: KeyBound): Uint8Array | undefined {
    return firstKey(this.#core.index, bound);
  }

  set usageObserver(observer: UsageObserver | undefined) {
    this.#core.index.observer = observer;
  }

  /** The largest keys, and the keys with the most revisions. @param count - maximum length of each list. */
  topKeys(count: number): Steps<TopKeys> {
    return topKeys(this.#core.index, count);
  }

  /** The prefixes that hold most of the data. */
  largestPrefixes(rule?: MainPrefixRule): Steps<UsageReport> {
    return largestPrefixes(this.#core.index, rule);
  }

  /**
   * Called at the end of a write transaction that changed something, after `currentRevision` has moved; `changes` are in
   * execution order, all of one main revision, or undefined if there are too many to keep.
   * Set by the watch hub. Must not write to the store.
   */
  set onCommit(callback: ((main: number, changes: readonly Change[] | undefined) => void) | undefined) {
    this.#core.onCommit = callback;
  }

  /** Called when {@link stepCompaction} has work to do. Set by the server. */
  set onWork(callback: (() => void) | undefined) {
    this.#core.onWork = callback;
  }

  /** Called when a compaction has finished, resumed ones included. Set by the server. */
  set onCompacted(callback: ((revision: number) => void) | undefined) {
    this.#core.onCompacted = callback;
  }

  /** @see Core.writeResponseBytesMax */
  set writeResponseBytesMax(limit: () => number) {
    this.#core.writeResponseBytesMax = limit;
  }

  get counters(): StoreCounters {
    return this.#core.counters;
  }

  /**
   * Reads a range at `request.revision` (0: the current revision). The API validates the sort options.
   *
   * @param inlineBytes - the pairs of a larger response are deferred; see {@link ReadView}.
   * @throws {EtcdError} `compacted`, `futureRevision`.
   */
  *rangeInSteps(
    request: RangeRequest,
    inlineBytes?: number,
    reserve?: ReserveMemory,
  ): Steps<StoreResult<RangeResponse>> {
    // One key is read from the state in which its row is available, so it pins nothing while it waits.
    const result = request.rangeEnd.length === 0 ? yield* reading(() => this.#readKey(request, reserve)) : undefined;
    if (result !== undefined) return result;
    const view = new ReadView(this.#core, inlineBytes, reserve);
    return yield* view.isolate(serveRange(view, request));
  }

  /** Reads a whole range synchronously, without deferred pairs. For tools, and for ranges that are known to be small. */
  range(request: RangeRequest): StoreResult<RangeResponse> {
    return this.#readKey(request) ?? runToCompletion(this.rangeInSteps(request, Infinity));
  }

  /** The fast path for one key. @returns a wait for its row, or undefined if the request needs {@link rangeInSteps}. */
  readKey(request: RangeRequest, reserve?: ReserveMemory): StoreResult<RangeResponse> | Wait | undefined {
    return attempt(() => this.#readKey(request, reserve));
  }

  #readKey(request: RangeRequest, reserve?: ReserveMemory): StoreResult<RangeResponse> | undefined {
    const core = this.#core;
    const response = readKey(core, request, core.readableRevision(request.revision, core.currentRevision), reserve);
    if (response === undefined) return undefined;
    core.counters.ranges++;
    return { revision: core.currentRevision, response };
  }

  /**
   * A range that is read at its client's pace, in key order regardless of the sort options. The caller must `close()`
   * it.
   *
   * @throws {EtcdError} like {@link range}.
   */
  *streamRange(request: RangeRequest): Steps<StreamedRange> {
    return yield* StreamedRange.open(this.#core, request);
  }

  /**
   * The stored pair of `key` as of `revision`: what prev_kv of an event at `revision + 1` shows. A view that is valid
   * until the next row is read; undefined when there is none or it is compacted.
   */
  keyValueAt(key: Uint8Array, revision: number): Uint8Array | undefined {
    if (revision < this.#core.compactRevision || revision <= 0) return undefined;
    return currentRow(this.#core, key, revision, "last");
  }

  /** The size of the key's current value, from the index; undefined if the key does not exist. */
  valueBytesOf(key: Uint8Array): number | undefined {
    return valueBytesOf(this.#core, key);
  }

  /**
   * The fast path of a put.
   *
   * @returns undefined, having written nothing, if it has to wait for the previous row; then call {@link finishPut}.
   * @throws {EtcdError} `leaseNotFound`, `keyNotFound`; nothing is written.
   */
  tryPut(request: PutRequest, isProposer: boolean): StoreResult<PutResponse> | undefined {
    return applyPut(this.#core, this.#write, request, isProposer);
  }

  finishPut(request: PutRequest, isProposer: boolean): Steps<StoreResult<PutResponse>> {
    return applyPutInSteps(this.#core, this.#write, request, isProposer);
  }

  /** A put with blocking reads, for tools and tests. @throws {EtcdError} like {@link tryPut}. */
  applyPut(request: PutRequest): StoreResult<PutResponse> {
    const result = this.tryPut(request, true);
    if (result !== undefined) return result;
    const prevKv = request.prevKv ? currentRow(this.#core, request.key, this.currentRevision) : undefined;
    return { revision: runToCompletion(this.finishPut(request, false)).revision, response: { prevKv } };
  }

  /** @param isProposer - whether a local client waits for the response; if not, prev_kv is ignored. */
  applyDeleteRange(request: DeleteRangeRequest, isProposer = true): Steps<StoreResult<DeleteRangeResponse>> {
    return applyDeleteRange(this.#core, this.#write, request, isProposer);
  }

  /**
   * Applies a transaction from the Raft log.
   *
   * @param isProposer - whether a local client waits for the response; if not, nothing is read for it.
   * @throws {EtcdError} `compacted`, `futureRevision`, `keyNotFound`, `leaseNotFound`.
   */
  applyTxn(
    request: TxnRequest,
    isProposer: boolean,
    rules: TxnRules = allRangesChecked,
  ): Steps<StoreResult<TxnResponse>> {
    return applyTxn(this.#core, this.#write, request, isProposer, rules);
  }

  /**
   * A transaction of top-level ranges only, served without a Raft proposal.
   *
   * @throws {EtcdError} `compacted`, `futureRevision`.
   */
  *readTxn(request: TxnRequest, reserve?: ReserveMemory): Steps<StoreResult<TxnResponse>> {
    const view = new ReadView(this.#core, undefined, reserve);
    return yield* view.isolate(readTxn(view, request));
  }

  /**
   * Makes revisions below `revision` unreadable immediately, makes that durable, and queues the deletion of their rows.
   *
   * @param whenDone - called when the deletion of the rows is durable.
   * @throws {EtcdError} `compacted`, `futureRevision`.
   */
  compact(revision: number, whenDone?: () => void): void {
    this.#compaction.schedule(revision, whenDone);
  }

  /** Calls back when all compactions scheduled so far are finished and durable. */
  whenCompacted(callback: () => void): void {
    this.#compaction.whenAllDone(callback);
  }

  /** Runs one slice of the queued compactions: about `maxUnits` keys or rows. @param needsHash - false lets the newest one replace all. */
  stepCompaction(maxUnits: number, needsHash = true): StepResult {
    return this.#compaction.step(maxUnits, needsHash);
  }

  /** True if the next slice processes the in-memory index, false if it processes database rows. */
  get isCompactingIndex(): boolean {
    return this.#compaction.isInIndexPhase;
  }

  /** Whether the wait that {@link stepCompaction} returned is pending. A step would block. */
  get isCompactionReading(): boolean {
    return this.#compaction.isReading;
  }

  /** Number of compactions that are scheduled and not finished. */
  get pendingCompactions(): number {
    return this.#compaction.pendingCount;
  }

  get compactionProgress(): Readonly<Pick<Compaction, "uncommittedBytes" | "workBytes">> {
    return this.#compaction;
  }

  /**
   * HashKV at `revision` (0: now), in slices. For the revision of one of the last 10 compactions it is the cached hash.
   *
   * @throws {EtcdError} `compacted`, `futureRevision`.
   */
  hashKv(revision: number, source?: HashSource): HashJob {
    return new HashJob(this.#core, revision, this.#hashes.find(revision), source);
  }

  /** Hashes cached from the last 10 compactions, oldest revision first. */
  get compactionHashes(): readonly KeyValueHash[] {
    return this.#hashes.all;
  }

  /** The changes from revision `from` on. The caller must release the result. @throws {EtcdError} `compacted`. */
  holdHistory(from: number): HistoryHold {
    return new HistoryHold(this.#core, from);
  }
}
