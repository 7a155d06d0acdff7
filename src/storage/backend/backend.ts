/**
 * The database of a member: etcd's buckets in a bbolt file. Writes are buffered in memory and committed in batches.
 *
 *     write ──► current buffer ──(100 ms or 10,000 writes)──► sealed buffers ──merge in slices──► tree ──► fdatasync, meta, fdatasync
 *     read  ──► current buffer ─► sealed buffers ─► tree at its last commit
 *
 * Nothing here blocks: a commit runs concurrently with new writes, and its data stays readable from memory until it is
 * durable. Losing the buffers in a crash is safe, because the WAL has the entries. The pre-commit hook writes
 * `consistent_index` into the same batch as the effects of those entries, and replay resumes after that index.
 *
 * See etcd server/storage/backend.
 */
import { dirname } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import { assert } from "../../base/assert.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import { humanSize } from "../../base/human-size.ts";
import type { Wait } from "../../base/waits.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { DisplacedFileError } from "../../platform/file-location.ts";
import type { Logger } from "../../platform/logger.ts";
import { sleep } from "../../platform/sleep.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { BoltDb } from "../bbolt/db.ts";
import { BackendMetrics } from "./backend-metrics.ts";
import type { BackendOptions } from "./backend-options.ts";
import {
  buckets,
  type BackendReader,
  type Bucket,
  type PairVisitor,
  type PinnedView,
  type RowPosition,
  type RowUse,
  type RowVisitor,
  type ScanMode,
} from "./bucket.ts";
import { batchLimitDefault, Commits, sealedBuffersMax } from "./commits.ts";
import { snapshotImage, type SnapshotImage, uncommittedImage } from "./copy.ts";
import { type DatabaseLock, withoutLock } from "./database-lock.ts";
import { defragmentOnline } from "./defrag.ts";
import { hashBuckets } from "./file-hash.ts";
import { LayeredReader } from "./layered-reader.ts";
import { boltOptions, loadFile, openTree } from "./open-database.ts";
import { BackendView } from "./pinned-view.ts";
import type { RowsAtOpen } from "./rows-at-open.ts";
import type { WriteBuffer } from "./write-buffer.ts";
import { type ShrinkOptions, Shrinker, type ShrinkPlan, type ShrinkStep } from "./shrink.ts";
import { WriteBuffers } from "./write-buffers.ts";
import type { TreeReader } from "./tree-reader.ts";

export type { BackendOptions } from "./backend-options.ts";
export type { SnapshotImage } from "./copy.ts";
export type { ShrinkOptions, ShrinkPlan, ShrinkStep } from "./shrink.ts";

/** etcd's initial mmap size. With bbolt's growth rule, it determines how the file grows. */
const initialMmapSize = 10 * 2 ** 30;
const settledPollMs = 10;

export class Backend implements BackendReader {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #path: string;
  readonly #options: BackendOptions;
  readonly #lock: DatabaseLock;
  readonly #batchLimit: number;
  readonly #file: { db: BoltDb };
  readonly metrics = new BackendMetrics();
  readonly #buffers: WriteBuffers;
  readonly #commits: Commits;
  readonly #shrinker: Shrinker;
  /** The last requested defragmentation or replacement of the file; never rejects. */
  #fileChange: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  #pins = 0;

  private constructor(
    disk: Disk,
    clock: Clock,
    log: Logger,
    path: string,
    options: BackendOptions,
    [db, tree]: [BoltDb, TreeReader],
  ) {
    this.#disk = disk;
    this.#clock = clock;
    this.#log = log;
    this.#path = path;
    this.#options = options;
    this.#lock = options.lock ?? withoutLock(disk, path);
    this.#batchLimit = options.batchLimit ?? batchLimitDefault;
    this.#file = { db };
    this.#buffers = new WriteBuffers(tree);
    const { metrics } = this;
    const buffers = this.#buffers;
    this.#commits = new Commits({ file: this.#file, buffers, clock, log, path, options, metrics });
    this.#shrinker = new Shrinker(this.#file, this.#commits, clock);
  }

  /**
   * Opens or creates `path`, with all buckets of a 3.6 database.
   *
   * @param rows - unused if the database is read-only.
   * @throws {CorruptionError} if the file is corrupt.
   * @throws {DiskError}
   */
  static async open(
    disk: Disk,
    clock: Clock,
    log: Logger,
    path: string,
    options: BackendOptions = {},
    rows?: RowsAtOpen,
  ): Promise<Backend> {
    const isReadOnly = options.readOnly === true;
    const bolt = boltOptions(options, initialMmapSize);
    // A member opens received files while it is serving, so that must not block. It opens its own file before serving.
    const opening = isReadOnly ? await loadFile(disk, path, bolt) : BoltDb.openInSteps(disk, path, bolt, rows);
    const db = await slicerOf(clock).run("database open", opening);
    const tree = await openTree(db, isReadOnly, slicerOf(clock).pace("database open"));
    return new Backend(disk, clock, log, path, options, [db, tree]);
  }

  /** Adds one row and takes ownership of `value`. Rows normally come in ascending order (fast path). */
  putRow(main: number, sub: number, tombstone: boolean, value: Uint8Array): void {
    if (!this.#buffers.current.appends(main, sub, tombstone)) this.#seal();
    const buffer = this.#buffers.current;
    buffer.appendRow(main, sub, tombstone, value);
    if (buffer.operations >= this.#batchLimit) this.#commits.schedule();
  }

  deleteRow(main: number, sub: number, tombstone: boolean): void {
    if (!this.#buffers.current.acceptsDelete(main, sub, tombstone)) this.#seal();
    const buffer = this.#writableBuffer();
    buffer.deleteRow(main, sub, tombstone);
    if (buffer.operations >= this.#batchLimit) this.#commits.schedule();
  }

  /** Takes ownership of `key` and `value`. */
  put(bucket: Bucket, key: Uint8Array, value: Uint8Array): void {
    this.#setPair(bucket, key, value);
  }

  delete(bucket: Bucket, key: Uint8Array): void {
    this.#setPair(bucket, key, undefined);
  }

  getRow(main: number, sub: number, tombstone?: boolean, use?: RowUse): Uint8Array | undefined {
    return this.#buffers.reader.getRow(main, sub, tombstone, use);
  }

  readAhead(wait: Wait, main: number, sub: number): boolean {
    return this.#buffers.reader.readAhead(wait, main, sub);
  }

  scanRows(from: RowPosition, to: RowPosition | undefined, visit: RowVisitor, mode?: ScanMode): void {
    this.#buffers.reader.scanRows(from, to, visit, mode);
  }

  discardStaged(): void {
    this.#buffers.reader.discardStaged();
  }

  lastRow(): RowPosition | undefined {
    return this.#buffers.reader.lastRow();
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    return this.#buffers.reader.get(bucket, key);
  }

  range(bucket: Bucket, start: Uint8Array, end: Uint8Array | undefined, limit: number, visit: PairVisitor): void {
    this.#buffers.reader.range(bucket, start, end, limit, visit);
  }

  /**
   * The hook is called right before a batch is closed, in its own event loop iteration or inside `commit()`: never
   * between the writes of one synchronous operation. It writes consistent_index, term and confState with `put`.
   */
  setPreCommitHook(hook: () => void): void {
    this.#commits.hook = hook;
  }

  /** The barrier is called when a batch has been closed. Nothing of that batch is written before it resolves. */
  setCommitBarrier(barrier: () => Promise<void> | undefined): void {
    this.#commits.barrier = barrier;
  }

  /** @see Commits.isLeader */
  setLeaderCheck(isLeader: () => boolean): void {
    this.#commits.isLeader = isLeader;
  }

  /**
   * Resolves when everything written so far is durable, together with what the pre-commit hook adds. If there is
   * nothing to write, it resolves without a commit. Call it between entries, not in the middle of one: the hook may run
   * inside this call.
   */
  commit(): Promise<void> {
    return this.#commits.commit();
  }

  /** Call while the buffer contains part of an entry: no commit starts before {@link resumeCommits}. */
  pauseCommits(): void {
    this.#commits.pause();
  }

  resumeCommits(): void {
    this.#commits.resume();
  }

  /** Call if the buffer contains part of a failed entry: nothing is committed again, not even by {@link close}. */
  abortCommits(error: Error): void {
    this.#commits.abort(error);
  }

  /**
   * Starts no commit until {@link unsuspend}, not even in {@link close}. Writes stay buffered, and {@link commit} rejects with
   * {@link DisplacedFileError}.
   */
  suspend(): void {
    this.#commits.suspend(new DisplacedFileError(this.#path));
  }

  unsuspend(): void {
    this.#commits.unsuspend();
  }

  /** For a shutdown: no batch is written before `decided` resolves. If commits are suspended by then, none is written again. */
  holdCommits(decided: Promise<void>): void {
    this.#commits.hold = decided;
  }

  /** @returns false if commits are suspended. */
  async #tryCommit(): Promise<boolean> {
    try {
      await this.commit();
      return true;
    } catch (error) {
      if (!(error instanceof DisplacedFileError) || this.#closing !== undefined) throw error;
      return false;
    }
  }

  /** Pins the current state, including buffered writes, without copying. The caller must release the view. */
  pin(): PinnedView {
    const layers = this.#buffers.pin();
    const tx = this.#file.db.begin(false);
    this.#pins++;
    return new BackendView(layers, this.#buffers.tree.forTx(tx), () => {
      this.#pins--;
      tx.rollback();
    });
  }

  /** Bytes of the database (high water mark), as etcd's `dbSize`. */
  get size(): number {
    return this.#file.db.meta.highWater * this.#file.db.meta.pageSize;
  }

  /** `size` without free pages, as etcd's `dbSizeInUse`. */
  get sizeInUse(): number {
    return this.size - this.#file.db.freePages * this.#file.db.meta.pageSize;
  }

  /** `sizeInUse` minus the pending pages, which an open reader or the running commit may still hold. */
  get sizeNeeded(): number {
    return this.sizeInUse - this.#file.db.pendingPages * this.#file.db.meta.pageSize;
  }

  /** Identifies the open file. It changes with a defragmentation and with a snapshot from the leader. */
  get file(): object {
    return this.#file.db;
  }

  /** Call when a row of the open file cannot be decoded. */
  noteCorruption(): void {
    this.#file.db.isCorrupt = true;
  }

  /** @see BoltDb.isUnreadable */
  isUnreadable(): Promise<boolean> {
    return this.#file.db.isUnreadable();
  }

  get isDefragmenting(): boolean {
    return this.#commits.missedByCopy !== undefined;
  }

  /** Number of pinned views, snapshots and other open readers. */
  get openReaders(): number {
    return this.#pins;
  }

  /** For how long the current commit has been running; 0 without one. */
  get commitAgeMs(): number {
    return this.#commits.ageMs;
  }

  /** Number of commits since the backend was opened. */
  get commits(): number {
    return this.#commits.count;
  }

  /** Bytes written and not yet durable. */
  get bufferedBytes(): number {
    return this.#buffers.bytes;
  }

  /** Remaining capacity of the write buffers in bytes; negative when they are over the limit. */
  get bufferCapacity(): number {
    return this.#commits.bufferCapacity;
  }

  /** The disk cannot keep up: stop accepting proposals until `drained` resolves. */
  get overloaded(): boolean {
    return this.#commits.bufferCapacity <= 0;
  }

  /** Resolves when no longer overloaded. */
  drained(): Promise<void> {
    return this.#commits.drained();
  }

  /** CRC-32C over all buckets after a commit, without the pairs that `ignore` names. @see hashBuckets */
  async hash(ignore: (bucket: string, key: Uint8Array) => boolean): Promise<number> {
    await this.commit();
    const tx = this.#file.db.begin(false);
    this.#pins++;
    try {
      tx.discardStaged();
      return await slicerOf(this.#clock).pace("database hash").run(hashBuckets(tx.uncached(), ignore));
    } finally {
      this.#pins--;
      tx.rollback();
    }
  }

  /** Pins an image with everything written so far, for copying. Writes continue meanwhile. */
  async snapshot(): Promise<SnapshotImage> {
    const image = await this.#image();
    this.#pins++;
    let open = true;
    return {
      size: image.size,
      read: (target, position) => image.read(target, position),
      get: (bucket, key) => image.get(bucket, key),
      range: (bucket, start, end, limit, visit) => image.range(bucket, start, end, limit, visit),
      lastRow: () => image.lastRow(),
      close: () => {
        if (open) this.#pins--;
        open = false;
        image.close();
      },
    };
  }

  async #image(): Promise<SnapshotImage> {
    while (!(await this.#tryCommit())) {
      if (this.#commits.isSettled) {
        this.#commits.hook();
        if (!this.#buffers.hasWrites) break;
        return uncommittedImage(this.#file.db, this.#buffers.freeze(), slicerOf(this.#clock).pace("database image"));
      }
      await sleep(this.#clock, settledPollMs);
    }
    return snapshotImage(this.#file.db, this.#buffers.tree);
  }

  /**
   * Online defragmentation: copies the data into a new file and switches to it. Rows that are put meanwhile must be the newest.
   *
   * @param signal - ends the copy with an error. The old file stays in use.
   */
  defragment(signal?: AbortSignal): Promise<void> {
    return this.#changeFile(() => this.#defragmentNow(signal));
  }

  /**
   * If the volume was mounted again, moves the file and its lock to the new mount. Commits wait meanwhile.
   *
   * @throws {DiskError} if the file there is not provably the same. The database then stays usable on the old mount.
   */
  followRemount(): Promise<void> {
    return this.#changeFile(async () => {
      await this.#commits.beginSwitch();
      const reopen = (): Promise<void> => this.#file.db.reopen(this.#disk, this.#clock, this.#path);
      await this.#lock.followRemount(reopen).finally(() => this.#commits.endFileChange());
    });
  }

  /** Serializes file changes: a copy of the old file must never be renamed over a file that has replaced it. */
  #changeFile(change: () => Promise<void>): Promise<void> {
    const done = this.#fileChange.then(change);
    this.#fileChange = done.catch(() => undefined);
    return done;
  }

  /** Estimates the space that {@link shrink} can reclaim and its write cost compared with defragmentation. Cheap. */
  planShrink(spareBytes?: number): ShrinkPlan {
    return this.#shrinker.plan(spareBytes);
  }

  /**
   * One step of shrinking the file in place. Pages at its end move to free pages nearer the front in the next commit,
   * which is at most `batchIntervalMs` away and adds no commit while there are writes. Repeat while it returns `more`;
   * pausing between steps reduces the load. The file is valid after each step, for upstream's tools too.
   *
   * Must not be called concurrently. Waits for a running defragmentation.
   */
  shrink(options?: ShrinkOptions): Promise<ShrinkStep> {
    return this.#shrinker.step(options);
  }

  /**
   * Replaces the database with a file received from the leader, by renaming it. Uncommitted writes are dropped, because
   * the new file holds a later state. The caller must not write meanwhile.
   *
   * Reads use the old file until the switch, and nothing more is committed to it.
   *
   * @param prepare - reads the new file before it is in use.
   * @param replaced - runs in the same event loop iteration in which reads switch to the new file.
   * @throws {CorruptionError} if the file is not a database, and whatever `prepare` throws. The old file
   *   then stays in use.
   */
  replaceBy<T>(
    path: string,
    prepare: (reader: BackendReader) => Promise<T>,
    replaced: (prepared: T) => void,
  ): Promise<void> {
    return this.#changeFile(() => this.#replaceNow(path, prepare, replaced));
  }

  async #replaceNow<T>(
    path: string,
    prepare: (reader: BackendReader) => Promise<T>,
    replaced: (prepared: T) => void,
  ): Promise<void> {
    // An entry that is being applied finishes first.
    if (this.#commits.isPaused) await this.commit();
    await this.#commits.beginSwitch();
    try {
      const options = boltOptions(this.#options, 0);
      const slicer = slicerOf(this.#clock);
      const next = await slicer.run("database open", await loadFile(this.#disk, path, options));
      const tree = await openTree(next, false, slicer.pace("database open"));
      let prepared: T;
      try {
        prepared = await prepare(new LayeredReader([], tree));
        await this.#lock.replace(path);
        await this.#disk.syncDirectory(dirname(this.#path));
        await this.#lock.releaseReplaced();
      } catch (error) {
        next.close();
        throw error;
      }
      const old = this.#file.db;
      this.#file.db = next;
      this.#buffers.restart(tree);
      old.retire();
      replaced(prepared);
    } finally {
      this.#commits.endFileChange();
    }
  }

  async #defragmentNow(signal: AbortSignal | undefined): Promise<void> {
    // Under load the next commit has already started. The copy catches up with it, as with any later one.
    // Without a commit, the writes stay buffered for the new file.
    await this.#tryCommit();
    const missed: WriteBuffer[] = [];
    this.#commits.missedByCopy = missed;
    const started = this.#clock.monotonic();
    const { size, sizeInUse } = this;
    this.#log.info("defragmenting", {
      path: this.#path,
      "current-db-size-bytes": size,
      "current-db-size": humanSize(size),
      "current-db-size-in-use-bytes": sizeInUse,
      "current-db-size-in-use": humanSize(sizeInUse),
    });
    try {
      const [copied, tree] = await defragmentOnline(this.#file.db, {
        disk: this.#disk,
        clock: this.#clock,
        log: this.#log,
        path: this.#path,
        lock: this.#lock,
        options: boltOptions(this.#options, 0),
        failpoints: this.#options.failpoints ?? failpointsOff,
        commits: this.#commits,
        missed,
        signal,
      });
      const old = this.#file.db;
      this.#file.db = copied;
      this.#buffers.changeTree(tree);
      // Views pinned earlier still read the old file, which is closed when the last of them is released.
      old.retire();
    } finally {
      this.#commits.endFileChange();
    }
    const seconds = (this.#clock.monotonic() - started) / 1000;
    this.metrics.defragmentSeconds.observe(seconds);
    this.#log.info("finished defragmenting directory", {
      path: this.#path,
      "current-db-size-bytes-diff": this.size - size,
      "current-db-size-bytes": this.size,
      "current-db-size": humanSize(this.size),
      "current-db-size-in-use-bytes-diff": this.sizeInUse - sizeInUse,
      "current-db-size-in-use-bytes": this.sizeInUse,
      "current-db-size-in-use": humanSize(this.sizeInUse),
      took: formatDuration(seconds * 1000),
    });
  }

  /** Commits what is buffered, unless suspended, and closes the file (once pinned views are released). */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    try {
      // Without the final commit, nothing else waits for the copy of a deleted file.
      if (this.#commits.isSuspended && this.isDefragmenting) await this.#fileChange;
      await this.#commits.stop();
    } finally {
      this.#file.db.close();
    }
  }

  #setPair(bucket: Bucket, key: Uint8Array, value: Uint8Array | undefined): void {
    assert(bucket !== buckets.key, "backend: the key bucket must be written with putRow and deleteRow");
    const buffer = this.#writableBuffer();
    buffer.setPair(bucket, key, value);
    if (buffer.operations >= this.#batchLimit) this.#commits.schedule();
  }

  /** The current write buffer. If a view has pinned it, it is sealed and a new one is returned. */
  #writableBuffer(): WriteBuffer {
    assert(this.#options.readOnly !== true, "backend: opened for reading only");
    if (this.#buffers.current.pinned) this.#seal();
    return this.#buffers.current;
  }

  #seal(): void {
    this.#buffers.seal();
    if (this.#buffers.sealedCount >= sealedBuffersMax) this.#commits.schedule();
  }
}
