/**
 * Schedules database commits. A batch is closed on a timer, when it is large or on request, and is merged into the tree
 * concurrently with new writes. Only one activity runs on the file at a time; others wait for it.
 *
 * During a defragmentation, writes stay buffered for the new file. They are committed to the old file only if the buffer
 * is half full, and the copy then has to catch up. A leader slows writes to half the rate of the copy, so that it does.
 */
import { assert, isVerified } from "../../base/assert.ts";
import { asError } from "../../base/errors.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { BoltDb } from "../bbolt/db.ts";
import type { BackendMetrics } from "./backend-metrics.ts";
import type { BackendOptions } from "./backend-options.ts";
import type { Tx } from "../bbolt/tx.ts";
import { type Pace, slicerOf } from "../../platform/slicer.ts";
import { mergeBuffer } from "./merge.ts";
import type { WriteBuffer } from "./write-buffer.ts";
import type { WriteBuffers } from "./write-buffers.ts";
import { TreeReader } from "./tree-reader.ts";

const batchIntervalMsDefault = 100;
export const batchLimitDefault = 10_000;
const bufferBytesMaxDefault = 64 << 20;
/** Writes stop waiting for a copy that has made no progress for this long. */
const copyStallMs = 2_000;
/** A tick that is later than this follows a pause of the process. */
const pauseMsMin = 1_000;
/** Number of sealed buffers that triggers a commit, because every read must search each of them. */
export const sealedBuffersMax = 8;

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Additional work on the file that runs within a commit. */
interface CommitTask extends Waiter {
  readonly work: (tx: Tx, pace: Pace) => Promise<void>;
}

/** The current activity on the file. Activities are mutually exclusive. */
type Activity =
  | { readonly kind: "idle" }
  /** A failpoint before the pre-commit hook is sleeping. */
  | { readonly kind: "held"; readonly ended: Promise<void>; readonly startedMs: number }
  /** `ended` never rejects. */
  | { readonly kind: "commit"; readonly ended: Promise<void>; readonly startedMs: number }
  /** A defragmented copy or another member's database is replacing the file. */
  | { readonly kind: "switch" }
  /** A write or fsync failed; no further writes happen. */
  | { readonly kind: "failure"; readonly error: Error };

const idle: Activity = { kind: "idle" };

export interface CommitsParts {
  /** The current file; defragmentation or a snapshot replaces it. */
  readonly file: { readonly db: BoltDb };
  readonly buffers: WriteBuffers;
  readonly clock: Clock;
  readonly log: Logger;
  readonly path: string;
  readonly options: BackendOptions;
  readonly metrics: BackendMetrics;
}

export class Commits {
  /** @see Backend.setPreCommitHook */
  hook: () => void = () => undefined;
  /** @see Backend.setCommitBarrier */
  barrier = (): Promise<void> | undefined => undefined;
  /** @see Backend.holdCommits */
  hold: Promise<void> | undefined;
  /** Only a leader can slow the writers. A follower that applied more slowly would lag until it needs a snapshot. */
  isLeader = (): boolean => false;
  /** Number of commits since the backend was opened. */
  count = 0;
  /**
   * Defined during a defragmentation: the writes that were committed to the old file and are not yet in the copy,
   * oldest first. New rows are omitted, because they can be read from the end of the old file.
   */
  missedByCopy: WriteBuffer[] | undefined;
  readonly #parts: CommitsParts;
  readonly #failpoints: NonNullable<BackendOptions["failpoints"]>;
  readonly #batchLimit: number;
  readonly #bufferBytesMax: number;
  readonly #ticker: Timer | undefined;
  #activity: Activity = idle;
  #waiters: Waiter[] = [];
  #drainWaiters: Waiter[] = [];
  #task: CommitTask | undefined;
  /** The bytes committed during this defragmentation, less half of the bytes that it has copied. */
  #aheadOfCopyBytes = 0;
  #copiedAtMs = -Infinity;
  #isDue = false;
  #isStopped = false;
  #isSwitchPending = false;
  #isPaused = false;
  /** The batch interval elapsed during a pause. */
  #isOverdue = false;
  /** Why commits are suspended. */
  #suspension: Error | undefined;
  /** Ends the running defragmentation. */
  #copyError: Error | undefined;

  constructor(parts: CommitsParts) {
    const { options, clock } = parts;
    this.#parts = parts;
    this.#failpoints = options.failpoints ?? failpointsOff;
    this.#batchLimit = options.batchLimit ?? batchLimitDefault;
    this.#bufferBytesMax = options.bufferBytesMax ?? bufferBytesMaxDefault;
    if (options.readOnly !== true) {
      const intervalMs = options.batchIntervalMs ?? batchIntervalMsDefault;
      let tickedMs = clock.monotonic();
      this.#ticker = clock.setTicker(() => {
        const lateMs = clock.monotonic() - tickedMs - intervalMs;
        tickedMs = clock.monotonic();
        // A signal that arrived during the pause must be handled first: the file may be another process's by now.
        if (lateMs < pauseMsMin) this.#tick();
      }, intervalMs);
    }
  }

  /** @see Backend.commitAgeMs */
  get ageMs(): number {
    return "startedMs" in this.#activity ? this.#parts.clock.monotonic() - this.#activity.startedMs : 0;
  }

  /** Remaining capacity of the write buffers in bytes; negative when they are over the limit. */
  get bufferCapacity(): number {
    const missedBytes = this.missedByCopy?.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
    return this.#bufferBytesMax - this.#parts.buffers.bytes - Math.max(missedBytes, this.#aheadOfCopyBytes);
  }

  /**
   * Resolves when everything written so far is durable, together with what the pre-commit hook adds. If there is
   * nothing to write, it resolves without a commit. Call it between entries, not in the middle of one: the hook may run
   * inside this call.
   */
  commit(): Promise<void> {
    if (this.#activity.kind === "failure") return Promise.reject(this.#activity.error);
    if (this.#suspension !== undefined) return Promise.reject(this.#suspension);
    const startsNow = this.#mayCommit();
    if (startsNow) {
      this.#runHook();
      if (!this.#hasWork) return Promise.resolve();
    }
    const durable = new Promise<void>((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
    });
    if (startsNow) this.#startCommit();
    return durable;
  }

  /**
   * Adds work to the next commit, which runs even if there are no writes. Resolves when it is durable. A no-op after
   * {@link stop}.
   */
  addToNextCommit(work: CommitTask["work"]): Promise<void> {
    assert(this.#task === undefined, "backend: one commit task at a time");
    if (this.#activity.kind === "failure") return Promise.reject(this.#activity.error);
    if (this.#isStopped) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#task = { work, resolve, reject };
    });
  }

  /** Commits regardless of the interval, and resolves once {@link bufferCapacity} is positive. */
  drained(): Promise<void> {
    if (this.bufferCapacity > 0) return Promise.resolve();
    if (this.#activity.kind === "failure") return Promise.reject(this.#activity.error);
    this.schedule();
    return new Promise((resolve, reject) => {
      this.#drainWaiters.push({ resolve, reject });
    });
  }

  /** Reports the progress of a defragmentation. @throws if commits were suspended since it began. */
  copied(bytes: number): void {
    if (this.#copyError !== undefined) throw this.#copyError;
    this.#aheadOfCopyBytes -= bytes / 2;
    this.#copiedAtMs = this.#parts.clock.monotonic();
    if (this.#drainWaiters.length > 0) this.#continue();
  }

  /** @see Backend.suspend */
  suspend(error: Error): void {
    // A defragmentation that began during the suspension recreates a deleted file, and must continue.
    if (this.isSuspended) return;
    this.#suspension = error;
    if (this.missedByCopy !== undefined) this.#copyError = error;
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  unsuspend(): void {
    this.#suspension = undefined;
    this.#continue();
  }

  get isSuspended(): boolean {
    return this.#suspension !== undefined;
  }

  /** Whether the buffers hold only whole entries, and the file is not being changed. */
  get isSettled(): boolean {
    return this.#activity.kind === "idle" && !this.#isPaused;
  }

  /** Commits a final time, unless suspended, and stops automatic commits. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#ticker?.cancel();
    if (this.#suspension !== undefined) {
      // The directory must stay locked until a running commit has ended.
      while ("ended" in this.#activity) await this.#activity.ended;
      this.abort(this.#suspension);
    } else if (this.#activity.kind !== "failure" && this.#parts.options.readOnly !== true) await this.commit();
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Starts a commit that is due immediately, because the next entry may pause commits again. */
  resume(): void {
    this.#isPaused = false;
    this.#continue();
  }

  get #hasWork(): boolean {
    return this.#parts.buffers.hasWrites || this.#task !== undefined;
  }

  #tick(): void {
    if (this.#aheadOfCopyBytes > 0 && this.#parts.clock.monotonic() - this.#copiedAtMs > copyStallMs) {
      this.#aheadOfCopyBytes = 0;
      this.#continue();
    }
    this.#isOverdue ||= this.#isPaused;
    if (this.#hasWork) this.#startWithHook();
  }

  /**
   * Commits in a later event loop iteration, because the caller may be inside an entry whose effects belong in one
   * batch.
   */
  schedule(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#parts.clock.nextIteration(() => {
      this.#isDue = false;
      this.#startWithHook();
    });
  }

  #startWithHook(): void {
    if (this.#isStopped || !this.#mayCommit()) return;
    this.#runHook();
    this.#startCommit();
  }

  #mayCommit(): boolean {
    if (!this.isSettled || this.#isSwitchPending || this.isSuspended) return false;
    if (this.missedByCopy !== undefined && this.#parts.buffers.bytes < this.#bufferBytesMax / 2) return false;
    if (this.#failpoints === failpointsOff) return true;
    const { commitBeforePreCommitHook: before, commitAfterPreCommitHook: after } = this.#failpoints;
    const held = [before?.prepare(), after?.prepare()].filter((delay) => delay !== undefined);
    if (held.length === 0) return true;
    const ended = Promise.all(held).then(() => this.end("held"));
    this.#activity = { kind: "held", ended, startedMs: this.#parts.clock.monotonic() };
    return false;
  }

  /** Waits until the file is idle, and keeps it so until {@link endFileChange}. @throws the error of a failed commit. */
  async beginSwitch(): Promise<void> {
    this.#isSwitchPending = true;
    while (this.#activity.kind === "commit" || this.#activity.kind === "held") await this.#activity.ended;
    this.#isSwitchPending = false;
    if (this.#activity.kind === "failure") throw this.#activity.error;
    this.#activity = { kind: "switch" };
  }

  endFileChange(): void {
    this.#aheadOfCopyBytes = 0;
    this.missedByCopy = undefined;
    this.#copyError = undefined;
    if (this.#activity.kind === "switch") this.#activity = idle;
    if (this.#activity.kind !== "failure") this.#continue();
  }

  /** Ends an activity and resumes the work that waited for it, unless a failure has occurred. */
  end(kind: Activity["kind"]): void {
    if (this.#activity.kind !== kind) return;
    this.#activity = idle;
    this.#continue();
  }

  #runHook(): void {
    this.#isOverdue = false;
    this.#failpoints.commitBeforePreCommitHook?.hit();
    this.hook();
    this.#failpoints.commitAfterPreCommitHook?.hit();
  }

  /** Closes the batch, and merges it concurrently with new writes. */
  #startCommit(): void {
    assert(this.#activity.kind === "idle", "backend: one commit at a time");
    const buffers = this.#parts.buffers.beginMerge();
    const task = this.#task;
    this.#task = undefined;
    const waiters = task === undefined ? this.#waiters : [...this.#waiters, task];
    this.#waiters = [];
    const ended = this.#commitBuffers(buffers, task).then(
      (tree) => this.#committed(buffers, tree, waiters),
      (error: unknown) =>
        error === this.#suspension ? this.abort(asError(error), waiters) : this.fail(error, waiters),
    );
    this.#activity = { kind: "commit", ended, startedMs: this.#parts.clock.monotonic() };
  }

  async #commitBuffers(buffers: readonly WriteBuffer[], task: CommitTask | undefined): Promise<TreeReader> {
    const barrier = this.barrier();
    if (barrier !== undefined) await barrier;
    const started = this.#parts.clock.monotonic();
    const pace = slicerOf(this.#parts.clock).pace("backend commit");
    // Let the event loop iteration that closed the batch end first.
    await pace.nextSlice();
    const { beforeStartDBTxn, afterStartDBTxn } = this.#failpoints;
    if (beforeStartDBTxn !== undefined) await beforeStartDBTxn.pass();
    const tx = this.#parts.file.db.begin(true);
    if (afterStartDBTxn !== undefined) await afterStartDBTxn.pass();
    for (const buffer of buffers) await pace.run(mergeBuffer(tx, buffer));
    if (task !== undefined) await task.work(tx, pace);
    const merged = this.#parts.clock.monotonic();
    const { beforeCommit, afterCommit } = this.#failpoints;
    if (beforeCommit !== undefined) await beforeCommit.pass();
    if (this.hold !== undefined) await this.hold;
    if (this.hold !== undefined && this.#suspension !== undefined) {
      tx.rollback();
      throw this.#suspension;
    }
    await tx.commit(pace);
    const tree = await pace.run(TreeReader.load(this.#parts.file.db.peek(), this.#parts.buffers.tree));
    if (afterCommit !== undefined) await afterCommit.pass();
    const ended = this.#parts.clock.monotonic();
    this.#parts.metrics.mergeSeconds.observe((merged - started) / 1000);
    this.#parts.metrics.writeSeconds.observe((ended - merged) / 1000);
    this.#parts.metrics.commitSeconds.observe((ended - started) / 1000);
    return tree;
  }

  #committed(buffers: readonly WriteBuffer[], tree: TreeReader, waiters: readonly Waiter[]): void {
    this.count++;
    this.missedByCopy?.push(...buffers.map((buffer) => buffer.withoutPuts()));
    if (this.missedByCopy !== undefined && this.isLeader()) {
      for (const { bytes } of buffers) this.#aheadOfCopyBytes += bytes;
    }
    this.#parts.buffers.merged(tree);
    if (isVerified("assert") && !this.#hasWork && this.missedByCopy === undefined) {
      assert(this.bufferCapacity === this.#bufferBytesMax, "backend: empty write buffers must hold no bytes");
    }
    for (const { resolve } of waiters) resolve();
    this.end("commit");
  }

  #continue(): void {
    if (this.bufferCapacity > 0) {
      for (const { resolve } of this.#drainWaiters) resolve();
      this.#drainWaiters = [];
    }
    if (!this.#mayCommit()) return;
    const isRequested = this.#isOverdue || this.#waiters.length > 0 || this.#drainWaiters.length > 0;
    const { current, sealedCount } = this.#parts.buffers;
    if (!isRequested && current.operations < this.#batchLimit && sealedCount < sealedBuffersMax) return;
    this.#runHook();
    if (this.#hasWork) this.#startCommit();
    else {
      for (const { resolve } of this.#waiters) resolve();
      this.#waiters = [];
    }
  }

  /** Handles a fatal write error. */
  fail(thrown: unknown, waiters: readonly Waiter[] = []): void {
    const error = asError(thrown);
    this.abort(error, waiters);
    this.#parts.log.error("failed to commit tx", { path: this.#parts.path, error });
    this.#parts.options.onFatal?.(error);
  }

  /** Rejects all waiting and future commits. */
  abort(error: Error, waiters: readonly Waiter[] = []): void {
    this.#activity = { kind: "failure", error };
    for (const { reject } of [...waiters, ...this.#waiters, ...this.#drainWaiters]) reject(error);
    this.#task?.reject(error);
    this.#task = undefined;
    this.#waiters = [];
    this.#drainWaiters = [];
  }
}
