/**
 * Bounds the work that received bytes cause in one event-loop iteration. A socket can deliver 2 MiB per iteration: 100,000
 * small requests, or gigabytes after decompression. When the budget is spent, the connection is paused and the slicer
 * handles the remaining bytes.
 */
import { copyBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import type { Clock } from "../platform/clock.ts";
import type { Pausable } from "../platform/job-queue.ts";
import { type Job, type Slicer, slicerOf } from "../platform/slicer.ts";

/** For all connections of a server together: about a thousand unary calls. */
const unitsPerIteration = 4096;
/** Allowed per chunk even when the budget is spent, so that a client with few requests never waits for a busy one. */
const unitsPerChunk = 32;
/** Time counts as work, so that slow requests get the same share of an iteration as fast ones. */
const unitsPerMs = 256;

/** The work units that the connections of one server have spent in this iteration. */
export class InputBudget {
  readonly #clock: Clock;
  #spent = 0;
  #isResetScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get remaining(): number {
    return unitsPerIteration - this.#spent;
  }

  spend(units: number): void {
    this.#spent += units;
    // Under light load, one reset serves many iterations.
    if (this.#isResetScheduled || this.#spent < unitsPerIteration / 8) return;
    this.#isResetScheduled = true;
    this.#clock.nextIteration(() => {
      this.#isResetScheduled = false;
      this.#spent = 0;
    });
  }
}

export class Input {
  readonly #source: Pausable;
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #budget: InputBudget | undefined;
  readonly #read: (chunk: Uint8Array) => number;
  readonly #chunks: Uint8Array[] = [];
  readonly #deferred: Steps<void>[] = [];
  #job: Job | undefined;
  #allowance = 0;
  #spent = 0;
  /** The clock is read after every {@link unitsPerChunk} units of one chunk. */
  #nextReading = 0;
  #firstReadingMs = Infinity;

  /**
   * @param budget - undefined: no limit.
   * @param read - handles frames until {@link mustWait}; returns the number of bytes consumed.
   */
  constructor(source: Pausable, clock: Clock, budget: InputBudget | undefined, read: (chunk: Uint8Array) => number) {
    this.#source = source;
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.#budget = budget;
    this.#read = read;
  }

  /** Whether further work for the current frame must go through {@link defer}. */
  get mustWait(): boolean {
    return this.#spent >= this.#allowance || this.hasDeferred;
  }

  get hasDeferred(): boolean {
    return this.#deferred.length > 0;
  }

  spend(units: number): void {
    this.#spent += units;
    if (this.#spent < this.#nextReading) return;
    const nowMs = this.#clock.monotonic();
    this.#firstReadingMs = Math.min(this.#firstReadingMs, nowMs);
    this.#spent = Math.max(this.#spent, (nowMs - this.#firstReadingMs) * unitsPerMs);
    this.#nextReading = this.#spent + unitsPerChunk;
  }

  /** For deferred work: charges the slicer for what was spent. @returns whether the caller must yield. */
  endsStep(): boolean {
    const units = this.#spent;
    this.#spent = 0;
    return this.#slicer.meter.spend(units);
  }

  /** Queues work for the current frame. It runs in order, before the next frame is read. */
  defer(steps: Steps<void>): void {
    this.#deferred.push(steps);
  }

  /** @param chunk - borrowed. */
  receive(chunk: Uint8Array): void {
    if (this.#job !== undefined) return void this.#chunks.push(copyBytes(chunk));
    const consumed = this.#readWithin(chunk, Math.max(this.#budget?.remaining ?? Infinity, unitsPerChunk));
    this.#budget?.spend(this.#spent);
    if (consumed < chunk.length) this.#chunks.push(copyBytes(chunk.subarray(consumed)));
    else if (!this.hasDeferred) return;
    this.#source.pause();
    this.#job = this.#slicer.defer("request decoding", this.#drain(), () => this.#resume());
  }

  /** Drops what has not been handled. */
  close(): void {
    this.#chunks.length = 0;
    this.#deferred.length = 0;
    if (this.#job === undefined) return;
    this.#job.cancel();
    this.#resume();
  }

  #resume(): void {
    this.#job = undefined;
    this.#source.resume();
  }

  #readWithin(chunk: Uint8Array, allowance: number): number {
    this.#allowance = allowance;
    this.#spent = 0;
    this.#nextReading = unitsPerChunk;
    this.#firstReadingMs = Infinity;
    const consumed = this.#read(chunk);
    // Deferred work is timed by the slicer.
    this.#nextReading = Infinity;
    return consumed;
  }

  *#drain(): Steps<void> {
    const { meter } = this.#slicer;
    for (;;) {
      for (const steps of this.#deferred.splice(0)) {
        this.#spent = 0;
        yield* steps;
        if (this.endsStep()) yield;
      }
      const chunk = this.#chunks.shift();
      if (chunk === undefined) return;
      const consumed = this.#readWithin(chunk, meter.unitsPerStep);
      if (consumed < chunk.length) this.#chunks.unshift(chunk.subarray(consumed));
      if (this.endsStep()) yield;
    }
  }
}
