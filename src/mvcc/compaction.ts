/**
 * Runs compactions sequentially, in slices.
 *
 * Scheduling a compaction makes old revisions unreadable immediately and writes `scheduledCompactRev` durably; the
 * remaining work may be interrupted by a crash at any point and is repeated at the next startup. A job first compacts
 * the index slot by slot, then walks the rows up to its revision in batches, deletes those the index does not keep
 * (hashing them as it goes, see hash.ts), and with the last batch writes `finishedCompactRev`. Source: etcd
 * server/storage/mvcc/{kvstore,kvstore_compaction}.go.
 */
import { assert, isVerified, unreachable } from "../base/assert.ts";
import type { FailpointName } from "../base/failpoints.ts";
import { attempt, type Wait, type Waits } from "../base/waits.ts";
import { EtcdError } from "../wire/errors.ts";
import {
  readFinishedCompact,
  readScheduledCompact,
  writeFinishedCompact,
  writeScheduledCompact,
} from "../storage/backend/schema.ts";
import type { PinnedView, RowPosition, RowVisitor } from "../storage/backend/bucket.ts";
import { DeletionCost } from "../storage/backend/deletion-cost.ts";
import { type RowScan, scanRows } from "../storage/backend/scan-bucket.ts";
import type { Core } from "./core.ts";
import { type CompactionHashes, RowHasher } from "./hash.ts";
import { KeptRevisions } from "./index/kept-revisions.ts";
import { PairReader } from "./stored-pair.ts";

/** What to do after a step of background work. */
export type StepResult =
  /** There is no work, or the job waits for an open reader or a failpoint. Wait for `onWork`. */
  | "idle"
  /** A slice is done: call again in a later event loop iteration. */
  | "more"
  /** A batch is done and its commit requested: call again after the pause between batches (`--compaction-sleep-interval`). */
  | "pause"
  /** A slice needs the disk: call again when the wait is over. */
  | Wait;

interface Job {
  readonly revision: number;
  readonly previousRevision: number;
  /** The hash covers everything since the previous compaction only if that one finished. */
  readonly previousWasFinished: boolean;
  /** Called when the compaction is complete and durable. */
  readonly callbacks: (() => void)[];
}

/** The work for a row, apart from its size, equals that for this many bytes. */
export const rowWorkBytes = 128;

/** Moving one slab of keys costs as much as checking this many slots. */
const unitsPerSlab = 512;

/** A slice ends after this many bytes of rows; reading and hashing them takes half a millisecond. */
const sliceBytesMax = 256 << 10;
/**
 * A batch ends once its commit has to read and rewrite this many bytes of leaves. They stay in memory until the
 * commit ends, and client writes wait for the disk meanwhile.
 */
const batchBytesMax = 2 << 20;

const unpinnedAttemptsMax = 8;
const rowsCheckedMax = 1_000;

export class Compaction {
  /** Estimates the memory that the commits of the closed batches need for the leaves that they rewrite. */
  uncommittedBytes = 0;
  /** All work so far, as bytes scanned. */
  workBytes = 0;
  readonly #core: Core;
  readonly #hashes: CompactionHashes;
  readonly #batchRows: number;
  readonly #queue: Job[] = [];
  readonly #pair = new PairReader();
  #phase: "waiting" | "index" | "slabs" | "rows" | "finishing" | "finished" = "waiting";
  /** Number of failpoints that are pausing the job. */
  #holds = 0;
  /** Earlier jobs whose work the running one includes. */
  #skipped: Job[] = [];
  #nextSlot = 0;
  #slabsLeft = 0;
  /** Defined while a job runs. */
  #kept: KeptRevisions | undefined;
  #nextRow: RowPosition = { main: 0, sub: 0 };
  #batchRowsLeft = 0;
  #batchBytes = 0;
  #cost = new DeletionCost();
  #hasher = new RowHasher();
  /** The slice that is waiting for rows. */
  #slice: { readonly steps: Waits<StepResult>; readonly wait: Wait } | undefined;

  constructor(core: Core, hashes: CompactionHashes, batchRows: number) {
    this.#core = core;
    this.#hashes = hashes;
    this.#batchRows = batchRows;
  }

  get pendingCount(): number {
    return this.#queue.length;
  }

  /** True if the next slice processes the in-memory index, false if it processes rows. */
  get isInIndexPhase(): boolean {
    return this.#phase === "waiting" || this.#phase === "index" || this.#phase === "slabs";
  }

  get isReading(): boolean {
    return this.#slice?.wait.isDone === false;
  }

  /** Releases all waiters after the database has been replaced. */
  abandon(): void {
    this.#slice?.steps.return("idle");
    for (const { callbacks } of [...this.#skipped.splice(0), ...this.#queue.splice(0)]) callAll(callbacks);
  }

  /** See `Store.compact`. */
  schedule(revision: number, whenDone: (() => void) | undefined): void {
    const core = this.#core;
    if (revision <= core.compactRevision) throw new EtcdError("compacted");
    if (revision > core.currentRevision) throw new EtcdError("futureRevision");
    const previousWasFinished = readScheduledCompact(core.rows) === readFinishedCompact(core.rows);
    const callbacks = whenDone === undefined ? [] : [whenDone];
    this.#queue.push({ revision, previousRevision: core.compactRevision, previousWasFinished, callbacks });
    core.compactRevision = revision;
    writeScheduledCompact(core.rows, revision);
    this.#passFailpoint("compactBeforeCommitScheduledCompact");
    core.commit(() => void this.#passFailpoint("compactAfterCommitScheduledCompact"));
    core.onWork?.();
  }

  /** See `Store.whenCompacted`. */
  whenAllDone(callback: () => void): void {
    const last = this.#queue.at(-1);
    if (last === undefined) this.#core.commit(callback);
    else last.callbacks.push(callback);
  }

  /** See `Store.stepCompaction`. */
  step(maxUnits: number, needsHash: boolean): StepResult {
    const job = this.#queue[0];
    if (job === undefined || this.#holds > 0) return "idle";
    switch (this.#phase) {
      case "waiting":
        if (this.#core.indexReaders.some((revision) => revision < job.revision)) return "idle";
        if (this.#detachSlowReaders(job)) this.#start(needsHash);
        return "more";
      case "index":
        this.#stepIndex(job, maxUnits);
        return "more";
      case "slabs":
        this.#stepSlabs(maxUnits);
        return "more";
      case "rows":
        return this.#continueRows(job, maxUnits);
      case "finishing":
        return this.#finish(job);
      case "finished":
        return this.#complete(job);
      default:
        return unreachable(this.#phase);
    }
  }

  /** Lets slow readers copy what they need from the index. @returns true when none remains. */
  #detachSlowReaders(job: Job): boolean {
    for (const reader of this.#core.slowReaders) {
      if (reader.readRevision < job.revision) return reader.detachFromIndex() && this.#detachSlowReaders(job);
    }
    return true;
  }

  /**
   * Skips to the newest job that no reader prevents, or frequent requests would each scan the whole database. A job that had to
   * queue stores no hash, so only the time of its deletions changes.
   */
  #skipQueued(needsHash: boolean): void {
    const { indexReaders, slowReaders } = this.#core;
    const queue = this.#queue;
    if (needsHash && queue[0].previousWasFinished) return;
    let oldestRead = indexReaders.reduce((oldest, revision) => Math.min(oldest, revision), Infinity);
    for (const { readRevision } of slowReaders) oldestRead = Math.min(oldestRead, readRevision);
    this.#skipped = queue.splice(
      0,
      queue.findLastIndex(({ revision }) => revision <= oldestRead),
    );
  }

  #start(needsHash: boolean): void {
    this.#skipQueued(needsHash);
    this.#phase = "index";
    this.#nextSlot = 0;
    this.#kept = new KeptRevisions(this.#core.index);
    this.#nextRow = { main: 0, sub: 0 };
    this.#batchRowsLeft = this.#batchRows;
    this.#cost = new DeletionCost();
    this.#hasher = new RowHasher();
    this.#core.rows.discardStaged?.();
  }

  /** Iterates by slot, not in key order: slots do not move when keys are added, and new slots need no compaction. */
  #stepIndex(job: Job, maxUnits: number): void {
    const { index } = this.#core;
    const end = Math.min(this.#nextSlot + maxUnits, index.slotCount);
    this.workBytes += (end - this.#nextSlot) * rowWorkBytes;
    for (; this.#nextSlot < end; this.#nextSlot++) {
      if (index.compactSlot(this.#nextSlot, job.revision)) this.#kept!.addOldest(this.#nextSlot);
    }
    if (end < index.slotCount) return;
    this.#slabsLeft = index.slabCount;
    this.#phase = "slabs";
  }

  #stepSlabs(maxUnits: number): void {
    for (let units = 0; units < maxUnits && this.#slabsLeft > 0; units += unitsPerSlab) {
      this.#core.index.evacuateSlab();
      this.#slabsLeft--;
    }
    if (this.#slabsLeft === 0) this.#phase = "rows";
  }

  #continueRows(job: Job, maxUnits: number): StepResult {
    const steps = this.#slice?.steps ?? this.#stepRows(job, maxUnits);
    this.#slice = undefined;
    const step = steps.next();
    if (step.done !== true) this.#slice = { steps, wait: step.value };
    return step.value;
  }

  *#stepRows(job: Job, maxUnits: number): Waits<StepResult> {
    const { rows } = this.#core;
    const rowsMax = Math.min(maxUnits, this.#batchRowsLeft);
    const dropped: { main: number; sub: number; isTombstone: boolean }[] = [];
    let visited = 0;
    let bytes = 0;
    let reachedEnd = true;
    let last = 0;
    let lastSub = 0;
    const visit: RowVisitor = (main, sub, isTombstone, value, leaf) => {
      if (visited === rowsMax || bytes >= sliceBytesMax) {
        reachedEnd = false;
        return false;
      }
      visited++;
      bytes += value.length;
      last = main;
      lastSub = sub;
      const isKept = this.#kept!.has(main, sub);
      this.#batchBytes += this.#cost.add(leaf, value.length, isKept);
      if (!isKept) dropped.push({ main, sub, isTombstone });
      if (this.#isHashed(job, main, isTombstone, isKept)) this.#hasher.add(main, sub, isTombstone, value);
      return true;
    };
    yield* this.#scan({ from: this.#nextRow, to: { main: job.revision + 1, sub: 0 }, mode: "uncached" }, visit);
    for (const { main, sub, isTombstone } of dropped) rows.deleteRow(main, sub, isTombstone);
    this.#core.counters.compactedRows += dropped.length;
    this.workBytes += bytes + visited * rowWorkBytes;
    if (reachedEnd) {
      this.#phase = "finishing";
      return this.#passFailpoint("compactBeforeSetFinishedCompact") ? this.#finish(job) : "idle";
    }
    this.#nextRow = { main: last, sub: lastSub + 1 };
    this.#batchRowsLeft -= visited;
    this.#batchBytes += dropped.length * rowWorkBytes;
    if (this.#batchRowsLeft > 0 && this.#batchBytes < batchBytesMax) return "more";
    this.#batchRowsLeft = this.#batchRows;
    const batchBytes = this.#batchBytes;
    this.#batchBytes = 0;
    this.#passFailpoint("compactBeforeCommitBatch");
    this.uncommittedBytes += batchBytes;
    this.#core.commit(() => {
      this.uncommittedBytes -= batchBytes;
      this.#passFailpoint("compactAfterCommitBatch");
      this.#core.onWork?.();
    });
    return "pause";
  }

  /** Each commit replaces the root pages, so on a slow disk a scan of the current state might never get past them. */
  *#scan(scan: RowScan, visit: RowVisitor): Waits<void> {
    const { rows } = this.#core;
    let attempts = 0;
    let view: PinnedView | undefined;
    try {
      yield* scanRows(() => (++attempts > unpinnedAttemptsMax ? (view ??= rows.pin()) : rows), scan, visit);
    } finally {
      view?.release();
    }
  }

  #isHashed(job: Job, main: number, isTombstone: boolean, isKept: boolean): boolean {
    if (isTombstone && main === job.previousRevision) return false;
    return main > job.previousRevision || isKept || this.#kept!.isEmpty;
  }

  #finish(job: Job): StepResult {
    writeFinishedCompact(this.#core.rows, job.revision);
    this.#phase = "finished";
    return this.#passFailpoint("compactAfterSetFinishedCompact") ? this.#complete(job) : "idle";
  }

  #complete(job: Job): StepResult {
    if (isVerified("assert")) attempt(() => this.#checkCompacted(job.revision));
    if (job.previousWasFinished) {
      const { revision, previousRevision } = job;
      this.#hashes.remember({ hash: this.#hasher.sum, revision, compactRevision: previousRevision });
    }
    this.#queue.shift();
    this.#kept = undefined;
    this.#phase = "waiting";
    const done = [...this.#skipped.splice(0), job];
    for (const { revision } of done) this.#core.onCompacted?.(revision);
    const callbacks = done.flatMap((each) => each.callbacks);
    if (callbacks.length > 0) this.#core.commit(() => callAll(callbacks));
    return this.#queue.length > 0 ? "more" : "idle";
  }

  /**
   * Asserts that each key has at most one row left up to the revision. Checks only the first rows, as there may be
   * millions, and only while they are in memory.
   */
  #checkCompacted(revision: number): void {
    const seen = new Set<string>();
    let left = rowsCheckedMax;
    this.#core.rows.scanRows(
      { main: 0, sub: 0 },
      { main: revision + 1, sub: 0 },
      (_main, _sub, _isTombstone, value) => {
        const key = Buffer.from(this.#pair.read(value).key).toString("latin1");
        assert(!seen.has(key), "compaction must leave at most one row per key");
        seen.add(key);
        return --left > 0;
      },
    );
  }

  /** @returns false if the failpoint sleeps; compaction resumes afterward. */
  #passFailpoint(point: FailpointName): boolean {
    const held = this.#core.failpoints[point]?.hold();
    if (held === undefined) return true;
    this.#holds++;
    void held.then(() => {
      this.#holds--;
      this.#core.onWork?.();
    });
    return false;
  }
}

function callAll(callbacks: readonly (() => void)[]): void {
  for (const callback of callbacks) callback();
}
