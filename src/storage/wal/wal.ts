/**
 * The write-ahead log: Raft's durable state, in etcd's format (see record.ts and segment.ts).
 *
 * Saving never blocks the event loop. A save is encoded immediately and joins the current batch. One batch is written
 * and fsynced at a time; the next starts when it completes, with everything saved meanwhile (group commit):
 *
 * ```text
 * save ─► [records][records][records] ─► write ─► fdatasync ─► callbacks, in order of the saves
 *          the batch being filled          the batch in flight (the other buffer)
 * ```
 *
 * Segments are sparse files; zeros are written a little ahead of the records, together with them, because an fsync is
 * faster when the blocks are already allocated (docs/decisions/0002-wal-preallocation.md).
 *
 * Durability: a callback without error means that the records, and all before them, survive a crash. A save that need
 * not be fsynced (only the commit index changed) waits for the records before it, and is itself written with the next. A
 * failed write or fsync is final: every waiter and every later save gets the error, because the disk's contents are
 * unknown after a failed fdatasync.
 *
 * Source: etcd server/storage/wal/wal.go. A cut differs from etcd's in one way: the new segment may hold records
 * after its header before it gets its final name; none of them is acknowledged before the rename.
 */
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { bufferPool } from "../../base/buffer-pool.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { promised } from "../../base/promised.ts";
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";
import { DisplacedFileError, type FileLocation, isDisplacement } from "../../platform/file-location.ts";
import type { RemountableLock } from "../../platform/remountable-lock.ts";
import { type Entry, type HardState, NONE } from "../../wire/raft/types.ts";
import { isUnchanged, type WalContents, type ReadWal, readWal, type Skip } from "./wal-reader.ts";
import { makeFirstSegment } from "./first-segment.ts";
import { lockDirectory } from "./lock-directory.ts";
import { type PurgeResult, purgeSegments, removeSpareSegments } from "./purge.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { RecordType } from "./record.ts";
import { repairTornTail } from "./repair.ts";
import { SEGMENT_SIZE, type SegmentName, segmentName, walExists } from "./segment.ts";
import { SegmentWriter, type SegmentBatch } from "./segment-writer.ts";
import type { WalOptions } from "./wal-options.ts";
import { WalPositions } from "./wal-positions.ts";
import { encodeWalSnapshot, type WalSnapshot } from "./wal-snapshot.ts";

/** The initial size of a batch buffer. A buffer that grew beyond {@link BUFFER_KEPT_SIZE} is not reused. */
const BUFFER_SIZE = 256 << 10;
const BUFFER_KEPT_SIZE = 8 << 20;

export interface OpenedWal extends WalContents {
  readonly wal: Wal;
}

export type { WalObserver, WalOptions } from "./wal-options.ts";

type Done = (error?: Error) => void;

/** The records of one write, and the callbacks that wait for it. */
interface Batch extends SegmentBatch {
  bytes: Uint8Array;
  length: number;
  begins: SegmentName | undefined;
  isLast: boolean;
  waiters: Done[];
  /** The batch holds records that must be fsynced, or the header of a segment. */
  mustSync: boolean;
}

export class Wal {
  readonly positions = new WalPositions();
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #options: WalOptions;
  readonly #segmentSize: number;
  readonly #metadata: Uint8Array;
  readonly #encoder: RecordEncoder;
  /** Segments that must not be purged, oldest first; the last is being filled. */
  #held: SegmentName[];
  /** Holds the lock on the directory. */
  readonly #lock: RemountableLock | undefined;

  readonly #writer: SegmentWriter;
  /** Offset that the records encoded so far will reach in their segment. */
  #encodedOffset: number;
  #lastIndex: number;
  #hardState: HardState = { term: 0, vote: NONE, commit: 0 };

  #filling: Batch;
  /** Batches that are in flight or wait to be written. There are several only after a segment was cut. */
  #sealed: Batch[] = [];
  #spareBuffer: Uint8Array | undefined;
  #isFlushing = false;
  #isScheduled = false;
  #failure: Error | undefined;
  #isClosed = false;
  #idleWaiters: (() => void)[] = [];
  /** While suspended: the calls that wait, in order. Raft's limits on uncommitted entries bound them. */
  #deferred: (() => void)[] | undefined;

  /** Use {@link Wal.create} or {@link Wal.open}. */
  private constructor(disk: Disk, directory: string, metadata: Uint8Array, options: WalOptions, tail: Tail) {
    this.#disk = disk;
    this.#directory = directory;
    this.#metadata = metadata;
    this.#options = options;
    this.#segmentSize = options.segmentSize ?? SEGMENT_SIZE;
    this.#encoder = new RecordEncoder(bufferPool.take(BUFFER_SIZE), tail.crc, (buffer) => bufferPool.release(buffer));
    this.#filling = emptyBatch();
    this.#lock = tail.lock;
    const { file, offset } = tail;
    this.#writer = new SegmentWriter({ disk, directory, options, segmentSize: this.#segmentSize, file, offset });
    this.#held = [...tail.segments];
    this.#encodedOffset = tail.offset;
    this.#lastIndex = tail.lastIndex;
  }

  /**
   * Creates a WAL with its first records: checksum 0, `metadata`, the snapshot of index 0. Creation is atomic: the
   * segment gets its final name only when it is complete. Durable on return.
   *
   * An existing directory is used as it is, with its other contents. It may be a mount point that cannot be renamed or
   * removed, below a directory that this process cannot write.
   *
   * @param metadata - repeated at the start of every segment. The WAL retains the array.
   * @throws {DiskError} `EEXIST` if a WAL already exists.
   */
  static async create(disk: Disk, directory: string, metadata: Uint8Array, options: WalOptions): Promise<Wal> {
    if (walExists(disk, directory)) throw new DiskError("EEXIST", directory, `${directory}: a WAL already exists`);
    // etcd builds the directory under this name; an interrupted start leaves it.
    const leftover = `${directory}.tmp`;
    if (disk.exists(leftover)) disk.remove(leftover, { recursive: true });
    if (!disk.exists(directory)) disk.makeDirectory(directory);
    const lock = options.isLocked === true ? undefined : await lockDirectory(disk, directory);
    try {
      const segmentSize = options.segmentSize ?? SEGMENT_SIZE;
      const { segment, ...first } = await makeFirstSegment(disk, directory, metadata, segmentSize);
      return new Wal(disk, directory, metadata, options, { ...first, lock, segments: [segment], lastIndex: 0 });
    } catch (error) {
      lock?.release();
      throw error;
    }
  }

  /**
   * Opens the WAL for writing and reads everything after the snapshot `from`, which must be recorded in it. A torn tail
   * is truncated first (the old segment is kept as `.broken`), and stale bytes after the last record are removed.
   *
   * @param before - the result of an earlier read; reused unless its tail was torn, the WAL has changed or
   *   either read skips entries.
   * @throws {CorruptionError} if the WAL is corrupt; nothing is changed then. {DiskError} `EWOULDBLOCK` if another
   *   process has it open.
   */
  static async open(
    disk: Disk,
    directory: string,
    from: WalSnapshot,
    options: WalOptions & { readonly skip?: Skip | undefined },
    before?: ReadWal,
  ): Promise<OpenedWal> {
    const lock = options.isLocked === true ? undefined : await lockDirectory(disk, directory);
    try {
      const isComplete =
        options.skip === undefined && before?.tail.ending === "end" && before.contents.skipped.sizes.length === 0;
      const canReuse = isComplete && before.from.index === from.index && isUnchanged(disk, directory, before);
      const { contents, tail } = canReuse ? before : readWal(disk, directory, from, options.log, options.skip);
      const last = tail.segments[tail.segments.length - 1];
      await removeSpareSegments(disk, directory, options.log);
      if (tail.ending === "torn") await repairTornTail(disk, tail, options.log);
      const file = disk.open(join(directory, last.name), "write");
      const size = Math.max(file.size(), options.segmentSize ?? SEGMENT_SIZE);
      // Truncating and extending zeroes the bytes after the last record: stale bytes must never follow new records.
      file.truncate(tail.offset);
      file.truncate(size);
      const { metadata, hardState, entries, skipped } = contents;
      const wal = new Wal(disk, directory, metadata, options, { ...tail, lock, file });
      wal.#hardState = hardState;
      return { wal, metadata, hardState, entries, skipped };
    } catch (error) {
      lock?.release();
      throw error;
    }
  }

  get segmentSize(): number {
    return this.#segmentSize;
  }

  /** Bytes encoded and not yet durable. Raft's limits on uncommitted and in-flight entries bound it. */
  get waitingBytes(): number {
    let bytes = this.#encoder.length;
    for (const batch of this.#sealed) bytes += batch.length;
    return bytes;
  }

  /**
   * Appends `entries`, then `hardState` unless it is absent or empty. Both are encoded before the call returns, unless the
   * WAL is suspended.
   *
   * @param mustSync - false when only the commit index changed: the records are then written with the next fsynced
   * save.
   * @param done - called later, once, in the order of the saves.
   */
  save(hardState: HardState | undefined, entries: readonly Entry[], mustSync: boolean, done: Done): void {
    if (this.#deferred !== undefined)
      return void this.#deferred.push(() => this.save(hardState, entries, mustSync, done));
    if (this.#rejectIfUnusable(done)) return;
    assert(mustSync || entries.length === 0, "entries are fsynced");
    this.#checkEntries(entries);
    for (const entry of entries) {
      this.#encoder.addEntry(entry);
      this.#lastIndex = entry.index;
    }
    if (hardState !== undefined && !isEmpty(hardState)) {
      this.#checkHardState(hardState, mustSync);
      const { term, vote, commit } = hardState;
      this.#hardState = { term, vote, commit };
      this.#encoder.addHardState(hardState);
    }
    this.#finishSave(mustSync, done);
  }

  /** Resolves when the entries of all earlier saves are durable, also after {@link close}. @throws the error of a failed write. */
  synced(): Promise<void> {
    return promised((done) => this.#whenSynced(done));
  }

  #whenSynced(done: Done): void {
    if (this.#deferred?.length) this.#deferred.push(() => this.#whenSynced(done));
    else if (this.#failure !== undefined || this.#isIdle()) done(this.#failure);
    else this.#filling.waiters.push(done);
  }

  /** Records that the state up to `snapshot.index` is in a `.snap` file, which must be durable already. Always fsynced. */
  saveSnapshot(snapshot: WalSnapshot, done: Done): void {
    assert(snapshot.index === 0 || snapshot.confState !== undefined, "a snapshot record carries its configuration");
    if (this.#deferred !== undefined) return void this.#deferred.push(() => this.saveSnapshot(snapshot, done));
    if (this.#rejectIfUnusable(done)) return;
    this.#encoder.add(RecordType.Snapshot, encodeWalSnapshot(snapshot));
    this.#lastIndex = Math.max(this.#lastIndex, snapshot.index);
    this.#finishSave(true, done);
  }

  /**
   * Ends the current segment and begins the next with its header. Records saved in the same event loop iteration become
   * durable atomically with the new segment.
   */
  cut(): void {
    this.#seal().isLast = true;
    this.#encodedOffset = 0;
    const { sequence } = this.#held[this.#held.length - 1];
    const next = segmentName(sequence + 1, this.#lastIndex + 1);
    this.#held.push(next);
    this.#filling.begins = next;
    this.#filling.mustSync = true;
    this.#encoder.addCrc();
    this.#encoder.add(RecordType.Metadata, this.#metadata);
    if (!isEmpty(this.#hardState)) this.#encoder.addHardState(this.#hardState);
  }

  /**
   * Allows {@link purge} to delete the segments that a start from a snapshot at `index` does not need: all before the
   * last one that begins below it.
   */
  releaseTo(index: number): void {
    const next = this.#held.findIndex((segment) => segment.firstIndex >= index);
    const keepFrom = next === -1 ? this.#held.length - 1 : next - 1;
    if (keepFrom > 0) this.#held = this.#held.slice(keepFrom);
  }

  /** Later saves wait until {@link unsuspend}. Earlier ones complete. */
  suspend(): void {
    this.#deferred ??= [];
  }

  unsuspend(): void {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const call of deferred) call();
  }

  /** Ends a suspension without writing: waiting and later saves fail, and {@link close} drops the buffered records. */
  async abandon(): Promise<void> {
    await this.#whenIdle();
    this.#failure ??= new DisplacedFileError(this.#directory);
    this.unsuspend();
  }

  /** Whether the open segment is still in the directory. A failed disk call yields `unknown`. */
  locate(reportsRemount = false): Promise<FileLocation> {
    return this.#writer.locate(reportsRemount);
  }

  /**
   * If the volume was mounted again, moves the open segment and the lock to the new mount. Saves wait meanwhile.
   *
   * @throws {DiskError} if the segment there is not provably the same. The WAL then stays usable on the old mount.
   */
  async followRemount(): Promise<void> {
    while (!this.#isIdle()) await this.#whenIdle();
    if (this.#isClosed) return;
    if (this.#failure !== undefined) throw this.#failure;
    this.#isFlushing = true;
    try {
      const reopen = (): Promise<void> => this.#writer.reopen();
      if ((await this.locate(true)) === "remounted") await (this.#lock?.extend(reopen) ?? reopen());
    } finally {
      this.#isFlushing = false;
      this.#schedule();
    }
  }

  /** Deletes the oldest released segments while there are more than `keepCount`, but no entry after `heldIndex`. */
  purge(keepCount: number, heldIndex = Infinity): Promise<PurgeResult> {
    const keep = { count: keepCount, fromSequence: this.#held[0].sequence, afterIndex: heldIndex };
    return purgeSegments(this.#disk, this.#directory, keep, this.#options.log);
  }

  /** Makes everything saved so far durable, unless suspended, then closes the files. Later saves fail. Never rejects after a failed save. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#deferred !== undefined) await this.abandon();
    this.#filling.mustSync ||= this.#encoder.length > 0;
    this.#schedule();
    await this.#whenIdle();
    await this.#writer.close();
    this.#lock?.release();
  }

  #checkEntries(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    assert(entries[0].index <= this.#lastIndex + 1, "the log has no gap");
    for (let at = 1; at < entries.length; at++) {
      assert(entries[at].index === entries[at - 1].index + 1, "the entries of a save are consecutive");
      assert(entries[at].term >= entries[at - 1].term, "entry terms never decrease");
    }
  }

  #checkHardState({ term, vote, commit }: HardState, mustSync: boolean): void {
    const saved = this.#hardState;
    assert(term >= saved.term, "the term never decreases");
    assert(term > saved.term || saved.vote === NONE || vote === saved.vote, "a member votes once per term");
    assert(mustSync || (term === saved.term && vote === saved.vote), "a new term or vote is fsynced");
    assert(commit >= saved.commit, "the commit index never decreases");
    assert(commit <= this.#lastIndex, "the commit index is within the log");
  }

  #rejectIfUnusable(done: Done): boolean {
    const error =
      this.#failure ?? (this.#isClosed ? new DiskError("EBADF", this.#directory, "the WAL is closed") : undefined);
    if (error === undefined) return false;
    queueMicrotask(() => done(error));
    return true;
  }

  #finishSave(mustSync: boolean, done: Done): void {
    const filling = this.#filling;
    filling.waiters.push(done);
    filling.mustSync ||= mustSync;
    if (this.#encodedOffset + this.#encoder.length >= this.#segmentSize) this.cut();
    this.#schedule();
  }

  /** Closes the batch being filled and begins another, in a buffer of its own. */
  #seal(): Batch {
    const batch = this.#filling;
    batch.bytes = this.#encoder.buffer;
    batch.length = this.#encoder.length;
    batch.mustSync = true;
    this.#encodedOffset += batch.length;
    this.positions.note(this.#held[this.#held.length - 1], this.#encodedOffset, this.#encoder.crc, this.#lastIndex);
    this.#sealed.push(batch);
    this.#filling = emptyBatch();
    this.#encoder.useBuffer(this.#spareBuffer ?? bufferPool.take(BUFFER_SIZE));
    this.#spareBuffer = undefined;
    return batch;
  }

  /** Starts the flush in a microtask, so that consecutive saves share an fsync. */
  #schedule(): void {
    if (this.#isFlushing || this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      void this.#flush();
    });
  }

  #isIdle(): boolean {
    return !this.#isFlushing && !this.#isScheduled;
  }

  #whenIdle(): Promise<void> {
    return this.#isIdle() ? Promise.resolve() : new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  async #flush(): Promise<void> {
    this.#isFlushing = true;
    while (this.#failure === undefined) {
      if (this.#sealed.length === 0) {
        if (this.#filling.mustSync) this.#seal();
        else if (!this.#releaseUnsynced()) break;
        else continue;
      }
      const batch = this.#sealed[0];
      try {
        await this.#writer.write(batch);
      } catch (error) {
        this.#fail(error as Error);
        break;
      }
      this.#sealed.shift();
      this.#reuse(batch.bytes);
      for (const done of batch.waiters) done();
    }
    this.#isFlushing = false;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  /** Completes the saves that need no fsync when no write is pending. Their records stay in the buffer. */
  #releaseUnsynced(): boolean {
    const waiters = this.#filling.waiters;
    if (waiters.length === 0) return false;
    this.#filling.waiters = [];
    for (const done of waiters) done();
    return true;
  }

  #reuse(buffer: Uint8Array): void {
    if (buffer.length <= BUFFER_KEPT_SIZE && this.#spareBuffer === undefined) this.#spareBuffer = buffer;
    else bufferPool.release(buffer);
  }

  #fail(error: Error): void {
    this.#failure = error;
    const message = isDisplacement(error) ? "failed to write the WAL" : "failed to write the WAL; stopping the member";
    this.#options.log.error(message, { path: this.#writer.path, error });
    const waiters = [...this.#sealed.flatMap((batch) => batch.waiters), ...this.#filling.waiters];
    this.#sealed = [];
    this.#filling = emptyBatch();
    for (const done of waiters) done(error);
  }
}

interface Tail {
  readonly lock: RemountableLock | undefined;
  readonly file: DiskFile;
  readonly segments: readonly SegmentName[];
  readonly offset: number;
  readonly crc: number;
  readonly lastIndex: number;
}

function emptyBatch(): Batch {
  return { bytes: emptyBytes, length: 0, waiters: [], mustSync: false, begins: undefined, isLast: false };
}

function isEmpty(state: HardState): boolean {
  return state.term === 0 && state.vote === NONE && state.commit === 0;
}
