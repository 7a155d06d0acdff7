/**
 * The clock and event loop of one simulated process. All of its callbacks run through {@link VirtualClock.run}, so a
 * test can kill the process, pause it (like SIGSTOP), slow it down, or make its clocks drift and jump.
 */
import type { Timer } from "../clock.ts";
import { CrashedError } from "./drive.ts";
import type { ProcessClock } from "./network.ts";
import type { Scheduler } from "./scheduler.ts";

const EPOCH_MS = 1_700_000_000_000;

export class VirtualClock implements ProcessClock {
  readonly scheduler: Scheduler;
  /** Added to the wall clock. Change it to make the clock jump. */
  wallOffsetMs = 0;
  /** Simulated duration of each event loop iteration. 0 means an infinitely fast process. */
  iterationCostMs = 0;
  /**
   * Simulated cost of reading the monotonic clock, so that sliced work, which polls the clock, reaches its deadline.
   */
  clockReadCostMs = 0;
  /** Receives uncaught errors, which would crash a real process. If unset, the scheduler throws them. */
  onError: ((error: unknown) => void) | undefined;
  readonly #epochMs: number;
  #isStopped = false;
  #isPaused = false;
  /** Callbacks that are queued while the process is paused or busy, in order. */
  readonly #queued: (() => void)[] = [];
  #busyUntilMs = 0;
  /** Accumulated cost of clock reads since the scheduler time {@link #lastReadMs}. */
  #readCostMs = 0;
  #lastReadMs = 0;
  #isDraining = false;
  /**
   * Local milliseconds per scheduler millisecond since {@link #rateSinceMs}, when the monotonic clock read
   * {@link #monotonicMs}.
   */
  #rate = 1;
  #rateSinceMs = 0;
  #monotonicMs = 0;

  /** @param epochMs - wall-clock time at virtual time 0. */
  constructor(scheduler: Scheduler, epochMs = EPOCH_MS) {
    this.scheduler = scheduler;
    this.#epochMs = epochMs;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** The clock's speed: 1.01 gains one second per hundred. Existing timers keep their deadlines. */
  get rate(): number {
    return this.#rate;
  }

  set rate(rate: number) {
    this.#monotonicMs = this.#monotonicWithoutReadCost();
    this.#rateSinceMs = this.scheduler.nowMs;
    this.#rate = rate;
  }

  now(): number {
    return this.#epochMs + Math.floor(this.#monotonicWithoutReadCost() + this.wallOffsetMs);
  }

  monotonic(): number {
    const { nowMs } = this.scheduler;
    if (this.clockReadCostMs === 0 && this.#lastReadMs !== nowMs) return this.#monotonicWithoutReadCost();
    if (this.#lastReadMs !== nowMs) this.#readCostMs = 0;
    this.#lastReadMs = nowMs;
    this.#readCostMs += this.clockReadCostMs;
    // The process is busy until then, so that its clock never goes backward.
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs + this.#readCostMs / this.#rate);
    return this.#monotonicWithoutReadCost() + this.#readCostMs;
  }

  #monotonicWithoutReadCost(): number {
    return this.#monotonicMs + (this.scheduler.nowMs - this.#rateSinceMs) * this.#rate;
  }

  setTimer(callback: () => void, delayMs: number): Timer {
    return this.scheduler.after(delayMs / this.#rate, () => this.run(callback));
  }

  setTicker(callback: () => void, periodMs: number): Timer {
    let timer: Timer;
    let isCancelled = false;
    // As in Node.js, a late ticker fires once, not once per missed period.
    const tick = (): void => {
      if (isCancelled) return;
      timer = this.setTimer(tick, periodMs);
      callback();
    };
    timer = this.setTimer(tick, periodMs);
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  nextIteration(callback: () => void): void {
    this.scheduler.after(0, () => this.run(callback));
  }

  globalMs(): number {
    return this.scheduler.nowMs;
  }

  setGlobalTimer(delayMs: number, callback: () => void): void {
    this.scheduler.after(delayMs, callback);
  }

  /** Kills the process: no callback on this clock runs again. */
  stop(): void {
    this.#isStopped = true;
    this.#queued.length = 0;
  }

  /** Pauses the process. Its callbacks are queued while its clocks keep running. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#drainLater();
  }

  /** Runs a callback as one event loop iteration: immediately, or later if the process is paused or busy. */
  run(callback: () => void): void {
    if (this.#isStopped) return;
    if (this.#isPaused || this.#queued.length > 0 || this.scheduler.nowMs < this.#busyUntilMs) {
      this.#queued.push(callback);
      this.#drainLater();
      return;
    }
    this.#runIteration(callback);
  }

  #runIteration(callback: () => void): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.scheduler.nowMs + this.iterationCostMs);
    try {
      callback();
    } catch (error) {
      // A simulated power failure inside a callback stops the process.
      if (error instanceof CrashedError) this.stop();
      else if (this.onError === undefined) throw error;
      else this.onError(error);
    }
  }

  /** Runs one callback per scheduler event, so that its promise reactions run before the next callback. */
  #drainLater(): void {
    if (this.#isDraining || this.#isPaused || this.#queued.length === 0) return;
    this.#isDraining = true;
    this.scheduler.at(this.#busyUntilMs, () => {
      this.#isDraining = false;
      if (this.#isPaused || this.#isStopped) return;
      const next = this.#queued.shift();
      if (next !== undefined) this.#runIteration(next);
      this.#drainLater();
    });
  }
}
