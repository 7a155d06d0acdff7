/**
 * Runs the store's compactions in the background, one slice per event loop iteration. It pauses after each batch
 * (`--compaction-sleep-interval`), so that requests and commits can run, unless it is behind the writes (compaction-debt.ts).
 */
import { slicerOf } from "../../platform/slicer.ts";
import { formatDuration } from "../../base/duration.ts";
import { humanSize } from "../../base/human-size.ts";
import { Wait } from "../../base/waits.ts";
import type { StepResult } from "../../mvcc/compaction.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { CompactionMetrics } from "../contract/compaction-metrics.ts";
import type { CompactionDebt } from "./compaction-debt.ts";

/** Target duration of a slice, and the longest of one of its steps. The step size adapts to it. */
const SLICE_MS = 1;
/** In debt, a slice may take as long as the other work since the last one, up to this. */
const SLICE_IN_DEBT_MS_MAX = 8;
/** Also bounds a slice in virtual time, where work takes no time. */
const STEPS_PER_MS_MAX = 4;
const UNITS_PER_SLICE_MIN = 32;
const UNITS_PER_SLICE_MAX = 2_000;
/** If other work took longer than this since the last slice, the compaction pauses before the next slice. */
const OTHER_WORK_MS = 0.1;
/** The pause, as a multiple of the slice's duration. */
const PAUSE_FACTOR = 2;
/** A compaction does not pause until it has worked for this long. */
const UNPAUSED_WORK_MS = 5;
const BACKEND_POLL_MS = 20;
/** A deletion takes a few bytes of the write buffer, but its commit holds the whole leaf in memory, as read and as rewritten. */
const UNCOMMITTED_BYTES_MAX = 6 << 20;

export interface CompactionLoopOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly backend: Pick<Backend, "size" | "sizeInUse" | "isDefragmenting">;
  /** `--compaction-sleep-interval`. */
  readonly pauseMs: number;
  readonly debt: CompactionDebt;
  /** In debt, a commit may rewrite as much as the writes in it add. */
  readonly writeBufferBytes: number;
}

export class CompactionLoop {
  readonly metrics = new CompactionMetrics();
  readonly #store: Store;
  readonly #backend: CompactionLoopOptions["backend"];
  readonly #clock: Clock;
  readonly #pauseMs: number;
  readonly #debt: CompactionDebt;
  readonly #uncommittedInDebtBytesMax: number;
  #unitsPerSlice = 256;
  #isScheduled = false;
  #isStopped = false;
  #timer: Timer | undefined;
  /** Duration of the last slice. */
  #tookMs = 0;
  /** Total duration of this compaction's slices. */
  #workedMs = 0;
  /** Monotonic time at which the next slice began waiting. */
  #scheduledAtMs = 0;
  /** Monotonic time at which the last slice ended. */
  #sliceEndMs = 0;
  /** Time yielded to other work since the last pause between batches. */
  #pausedMs = 0;
  /** Monotonic time of the first slice; undefined while there is nothing to do. */
  #startedMs: number | undefined;
  /** The store's count of compacted rows at the end of the previous compaction. */
  #rowsBefore = 0;

  constructor({ store, clock, log: logger, backend, pauseMs, debt, writeBufferBytes }: CompactionLoopOptions) {
    const log = logger.withCaller("server/background/compaction-loop.ts");
    this.#store = store;
    this.#backend = backend;
    this.#clock = clock;
    this.#pauseMs = pauseMs;
    this.#debt = debt;
    this.#uncommittedInDebtBytesMax = Math.max(writeBufferBytes / 2, UNCOMMITTED_BYTES_MAX);
    store.onWork = () => this.#schedule();
    store.onCompacted = (revision) => {
      store.counters.lastCompactionSeconds = clock.now() / 1000;
      // Tools wait for this line.
      const { size, sizeInUse } = backend;
      const rows = store.counters.compactedRows - this.#rowsBefore;
      this.#rowsBefore = store.counters.compactedRows;
      const hash = store.compactionHashes.find((candidate) => candidate.revision === revision);
      log.info("finished scheduled compaction", {
        "compact-revision": revision,
        took: formatDuration(clock.monotonic() - (this.#startedMs ?? clock.monotonic())),
        "number-of-keys-compacted": rows,
        ...(hash === undefined ? {} : { hash: hash.hash }),
        "current-db-size-bytes": size,
        "current-db-size": humanSize(size),
        "current-db-size-in-use-bytes": sizeInUse,
        "current-db-size-in-use": humanSize(sizeInUse),
      });
      if (hash === undefined) log.info("previous compaction was interrupted, skip storing compaction hash value");
      else
        log.info("storing new hash", {
          hash: hash.hash,
          revision,
          "compact-revision": hash.compactRevision,
        });
    };
    if (store.pendingCompactions > 0) {
      log.info("resume scheduled compaction", { "scheduled-compact-revision": store.compactRevision });
    }
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#debt.clear();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.#scheduledAtMs = this.#clock.monotonic();
    this.#clock.nextIteration(this.#resume);
  }

  readonly #resume = (): void => {
    const otherWorkMs = this.#clock.monotonic() - this.#scheduledAtMs;
    if (otherWorkMs < OTHER_WORK_MS || this.#workedMs < UNPAUSED_WORK_MS || this.#debt.isBehind) this.#step();
    else this.#pause(this.#tookMs * PAUSE_FACTOR);
  };

  #pause(ms: number): void {
    this.#pausedMs += ms;
    this.#timer = this.#clock.setTimer(this.#step, ms);
  }

  readonly #step = (): void => {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    if (this.#store.pendingCompactions > 0 && this.#backend.isDefragmenting) {
      this.#debt.clear();
      this.#isScheduled = true;
      this.#timer = this.#clock.setTimer(this.#step, BACKEND_POLL_MS);
      return;
    }
    if (this.#store.isCompactionReading || this.#isAheadOfCommits) return;
    const result = this.#slice();
    if (result === "idle") return this.#debt.clear();
    if (result instanceof Wait) return result.begin(() => this.#schedule());
    if (result === "more" || this.#pausedMs >= this.#pauseMs || this.#debt.isBehind) this.#schedule();
    else {
      this.#isScheduled = true;
      this.#pause(this.#pauseMs - this.#pausedMs);
    }
    if (result === "pause") this.#pausedMs = 0;
  };

  /** The store reports work when a commit ends. */
  get #isAheadOfCommits(): boolean {
    const bytesMax = this.#debt.isBehind ? this.#uncommittedInDebtBytesMax : UNCOMMITTED_BYTES_MAX;
    return this.#store.compactionProgress.uncommittedBytes >= bytesMax;
  }

  #slice(): StepResult {
    const { isBehind } = this.#debt;
    const otherWorkMs = this.#clock.monotonic() - this.#sliceEndMs;
    const budgetMs = isBehind ? Math.min(Math.max(otherWorkMs, SLICE_MS), SLICE_IN_DEBT_MS_MAX) : SLICE_MS;
    this.#tookMs = 0;
    for (let steps = 1; ; steps++) {
      const result = this.#measuredStep();
      const canContinue = result === "more" || (result === "pause" && isBehind && !this.#isAheadOfCommits);
      if (!canContinue || this.#tookMs >= budgetMs || steps >= budgetMs * STEPS_PER_MS_MAX) return result;
    }
  }

  #measuredStep(): StepResult {
    const { isCompactingIndex, pendingCompactions, compactionProgress } = this.#store;
    const { workBytes } = compactionProgress;
    const startedMs = this.#clock.monotonic();
    if (pendingCompactions > 0) this.#startedMs ??= startedMs;
    const result = this.#store.stepCompaction(this.#unitsPerSlice);
    if (pendingCompactions === 0) return result;
    const endedMs = this.#clock.monotonic();
    const tookMs = endedMs - startedMs;
    this.#sliceEndMs = endedMs;
    this.#tookMs += tookMs;
    this.#workedMs += tookMs;
    slicerOf(this.#clock).charge("compaction", tookMs);
    this.#debt.repay(compactionProgress.workBytes - workBytes);
    this.#adapt(tookMs);
    (isCompactingIndex ? this.metrics.indexPauseMs : this.metrics.rowsPauseMs).observe(tookMs);
    if (this.#store.pendingCompactions === 0) {
      this.metrics.totalMs.observe(endedMs - (this.#startedMs ?? startedMs));
      this.#startedMs = undefined;
      this.#workedMs = 0;
    }
    return result;
  }

  /** Adapts the slice size, because rows vary in size and may have to be read from disk. */
  #adapt(tookMs: number): void {
    if (tookMs > SLICE_MS) this.#unitsPerSlice = Math.max(this.#unitsPerSlice >>> 1, UNITS_PER_SLICE_MIN);
    else if (tookMs < SLICE_MS / 2) this.#unitsPerSlice = Math.min(this.#unitsPerSlice * 2, UNITS_PER_SLICE_MAX);
  }
}
