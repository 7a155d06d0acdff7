/**
 * HashKV: CRC-32C over the bucket name `key` and the rows (row key, then value) that are visible at a revision,
 * whatever the progress of a compaction, so that members can be compared. etcd server/storage/mvcc/hash.go; the rules:
 *
 *   - rows above the hashed revision do not count;
 *   - a row at or below the compact revision counts only if it is its key's current revision at the hashed
 *     revision. If no key exists at the hashed revision, etcd counts every row it finds, so its result depends on the
 *     compaction's progress. quorate counts the rows that a finished compaction leaves, which is etcd's final result;
 *   - a tombstone exactly at the compact revision does not count, because etcd before 3.5.16 deleted it.
 *
 * A compaction computes a hash as it runs (the second rule, with the rows it keeps). The last ten such hashes are
 * cached and returned for exactly those revisions.
 */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { combineCrc32c, updateCrc32c } from "../base/crc32c.ts";
import { runToCompletion, type Steps, type WorkMeter } from "../base/steps.ts";
import type { Waits } from "../base/waits.ts";
import type { PinnedView, RowPosition, RowVisitor, ScanMode } from "../storage/backend/bucket.ts";
import { tombstoneKeySize, writeRowKey } from "../storage/backend/row-key.ts";
import { scanRows } from "../storage/backend/scan-bucket.ts";
import type { Core } from "./core.ts";
import { PairReader } from "./stored-pair.ts";

export interface KeyValueHash {
  readonly hash: number;
  readonly revision: number;
  /** -1 when nothing was ever compacted. */
  readonly compactRevision: number;
}

/** `file` reads committed rows from disk. `cache` prefers cached rows and pages, as a range request does. */
export type HashSource = "file" | "cache";

/** Number of cached compaction hashes, as in etcd. */
const cachedHashesMax = 10;
/** A step ends after this many bytes, which take a millisecond or two. */
const stepBytesMax = 1 << 20;
const pendingBytesMax = 64 << 10;
const bucketName = new Uint8Array(Buffer.from("key", "latin1"));

/** Hashes the rows that it is given; the caller decides which rows count. */
export class RowHasher {
  /** Rows that are not in the sum yet. The checksum of a long input is several times as fast. */
  #pending: Uint8Array | undefined;
  #pendingBytes = 0;
  #sum = updateCrc32c(0, bucketName);
  /** The length of the rows in the sum. */
  #summedBytes = 0;

  get sum(): number {
    return updateCrc32c(this.#sum, this.#pending ?? emptyBytes, 0, this.#pendingBytes);
  }

  /** The sum as if the rows of another hasher, whose sum is `earlier`, had been added first. */
  sumAfter(earlier: number): number {
    // Both sums begin with the bucket name. The checksum is linear, so the xor cancels it in the second.
    return combineCrc32c(earlier ^ updateCrc32c(0, bucketName), this.sum, this.#summedBytes + this.#pendingBytes);
  }

  add(main: number, sub: number, isTombstone: boolean, value: Uint8Array): void {
    const pending = (this.#pending ??= new Uint8Array(pendingBytesMax));
    const end = (this.#pendingBytes = writeRowKey(pending, this.#pendingBytes, main, sub, isTombstone));
    if (end + value.length + tombstoneKeySize <= pending.length) {
      pending.set(value, end);
      this.#pendingBytes += value.length;
    } else {
      this.#sum = updateCrc32c(this.sum, value);
      this.#summedBytes += end + value.length;
      this.#pendingBytes = 0;
    }
  }
}

/** Hashes cached from compactions, oldest revision first. */
export class CompactionHashes {
  #hashes: KeyValueHash[] = [];

  get all(): readonly KeyValueHash[] {
    return this.#hashes;
  }

  find(revision: number): KeyValueHash | undefined {
    return this.#hashes.find((hash) => hash.revision === revision);
  }

  remember(hash: KeyValueHash): void {
    this.#hashes.push(hash);
    this.#hashes.sort((a, b) => a.revision - b.revision);
    this.#hashes = this.#hashes.slice(-cachedHashesMax);
  }
}

/** Whether any key exists at `revision`. Like etcd, it ignores a key that this revision deleted and then put again. */
function* keepsAnyKey({ index, ranges }: Core, revision: number): Steps<boolean> {
  let isFound = false;
  yield* ranges.scan({ key: emptyBytes, rangeEnd: new Uint8Array(1) }, revision, (slot, main) => {
    isFound = main < revision || !index.wasDeletedIn(slot, main);
    return !isFound;
  });
  return isFound;
}

/** HashKV in slices, over the state at its start. */
export class HashJob {
  readonly #core: Core;
  readonly #revision: number;
  readonly #compactRevision: number;
  /** A row that may be compacted counts only if it is current at this revision. */
  #keptRevision: number;
  /** Finds out whether any key exists at the revision, before the first row is hashed. */
  #keySearch: Steps<boolean> | undefined;
  readonly #scanMode: ScanMode;
  readonly #hasher = new RowHasher();
  readonly #pair = new PairReader();
  #view: PinnedView | undefined;
  #next: RowPosition = { main: 0, sub: 0 };
  #result: KeyValueHash | undefined;

  /**
   * @param cached - a cached hash, which completes the job immediately.
   * @throws {EtcdError} `compacted`, `futureRevision`.
   */
  constructor(core: Core, revision: number, cached: KeyValueHash | undefined, source: HashSource = "file") {
    this.#core = core;
    this.#scanMode = source === "file" ? "uncached" : "transient";
    this.#compactRevision = core.compactRevision;
    this.#result = cached;
    // A negative revision (only 0 means now) is accepted by etcd, and lies below every row.
    this.#revision =
      cached?.revision ?? (revision < 0 ? revision : core.readableRevision(revision, core.currentRevision));
    this.#keptRevision = Math.min(this.#revision, this.#compactRevision);
    if (cached !== undefined) return;
    this.#keySearch = keepsAnyKey(core, this.#revision);
    this.#view = core.rows.pin();
    if (source === "file") this.#view.discardStaged?.();
    core.addIndexReader(this.#keptRevision);
  }

  /** Only after {@link step} has returned true. */
  get result(): KeyValueHash {
    assert(this.#result !== undefined, "hash result read before the job finished");
    return this.#result;
  }

  /** Hashes the rows of a copy of this database instead. Call it before the first step. The job releases `view`. */
  readFrom(view: PinnedView): void {
    if (this.#view === undefined) return view.release();
    this.#view.release();
    this.#view = view;
  }

  /** Like {@link advance}, with blocking reads. */
  step(maxRows: number): boolean {
    return runToCompletion(this.advance(maxRows));
  }

  /** Hashes up to `maxRows` more rows, or fewer if they are large. Returns true when the hash is complete. */
  advance(maxRows: number): Waits<boolean> {
    let rows = 0;
    let bytes = 0;
    return this.#scan((length) => ++rows >= maxRows || (bytes += length) >= stepBytesMax);
  }

  /** Runs the job to its end and closes it. @throws {CorruptionError} when a page or row cannot be decoded. */
  *run(meter: WorkMeter): Steps<KeyValueHash> {
    try {
      while (!(yield* this.#scan((length) => meter.spendBytes(length)))) yield;
      return this.result;
    } finally {
      this.close();
    }
  }

  /** @param spend - called with the size of each row; returns true to end the step after that row. */
  *#scan(spend: (length: number) => boolean): Waits<boolean> {
    if (this.#result !== undefined) return true;
    const view = this.#view;
    assert(view !== undefined, "step of a closed hash job");
    if (!this.#resolveKeptRevision()) return false;
    let isSpent = false;
    let stopped = false;
    const visit: RowVisitor = (main, sub, isTombstone, value) => {
      if (isSpent) {
        this.#next = { main, sub };
        stopped = true;
        return false;
      }
      isSpent = spend(value.length);
      if (this.#isHashed(main, sub, isTombstone, value))
        this.#hasher.add(main, sub, isTombstone, this.#cachedRow(main, sub, value) ?? value);
      return true;
    };
    yield* scanRows(
      () => view,
      { from: this.#next, to: { main: this.#revision + 1, sub: 0 }, mode: this.#scanMode },
      visit,
    );
    if (stopped) return false;
    this.#result = { hash: this.#hasher.sum, revision: this.#revision, compactRevision: this.#compactRevision };
    this.close();
    return true;
  }

  /** @returns false if it needs another step. */
  #resolveKeptRevision(): boolean {
    const found = this.#keySearch?.next();
    if (found?.done === false) return false;
    this.#keySearch = undefined;
    if (found?.value === true) {
      this.#core.addIndexReader(this.#revision);
      this.#core.removeIndexReader(this.#keptRevision);
      this.#keptRevision = this.#revision;
    }
    return true;
  }

  /** Releases what the job pins. Idempotent; a {@link step} that returned true has done it. */
  close(): void {
    if (this.#view === undefined) return;
    this.#view.release();
    this.#view = undefined;
    this.#core.removeIndexReader(this.#keptRevision);
  }

  #cachedRow(main: number, sub: number, value: Uint8Array): Uint8Array | undefined {
    const { index, rowCache } = this.#core;
    if (this.#scanMode === "uncached" || rowCache.allocatedBytes === 0) return undefined;
    const slot = index.find(this.#pair.read(value).key);
    return slot < 0 ? undefined : rowCache.get(slot, main, sub);
  }

  #isHashed(main: number, sub: number, isTombstone: boolean, value: Uint8Array): boolean {
    if (main > this.#compactRevision) return true;
    if (isTombstone) return false;
    const { index } = this.#core;
    const slot = index.find(this.#pair.read(value).key);
    if (slot < 0 || !index.findAt(slot, this.#keptRevision)) return false;
    return index.foundMain === main && index.foundSub === sub;
  }
}
