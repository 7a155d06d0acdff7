/**
 * Interruptible work: a generator that yields after a bounded amount of work. Between two steps any state that the work
 * does not own may change. `platform/slicer.ts` runs the steps on the event loop. A step that ends with a {@link Wait} is
 * followed by the next step when the wait completes.
 */
import type { Wait } from "./waits.ts";

export type Steps<T> = Generator<Wait | undefined, T, undefined>;

/** Runs all steps without a pause, so reads block: for tools, tests, and work that is known to be small and in memory. */
export function runToCompletion<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

/** Units between two readings of the clock. Shorter work never reads it. */
const unitsPerReading = 32;
const stepMsMax = 2;

/**
 * Counts work and decides where a step ends: `if (meter.spend()) yield;`. A unit is one key, row, watcher or comparison, or
 * one KiB copied: a few microseconds at most. Counting keeps algorithms free of clocks and lets tests assert exact bounds.
 *
 * With a clock, a step also ends when it takes too long: a unit may miss the CPU's cache, or pay for incremental marking of a
 * large heap.
 */
export class WorkMeter {
  /** The simulator lowers this to interrupt small operations too. */
  unitsPerStep: number;
  #total = 0;
  #stepStart = 0;
  readonly #monotonic: (() => number) | undefined;
  #nextReading = unitsPerReading;
  /** Set by the first reading in a step. */
  #deadlineMs = Infinity;

  constructor(unitsPerStep = 512, monotonic?: () => number) {
    this.unitsPerStep = unitsPerStep;
    this.#monotonic = monotonic;
  }

  /** All units spent so far. */
  get total(): number {
    return this.#total;
  }

  /** How many bytes one step may copy. */
  get bytesPerStep(): number {
    return this.unitsPerStep * 1024;
  }

  /** Whether the step has used its units. */
  get isDue(): boolean {
    return this.#total - this.#stepStart >= this.unitsPerStep;
  }

  /** Counts work where the caller cannot yield. */
  charge(units: number): void {
    this.#total += units;
  }

  /** As {@link charge}, for one item of `length` bytes. */
  chargeBytes(length: number): void {
    this.#total += 1 + (length >>> 10);
  }

  /** Starts a step with a full allowance. */
  beginStep(): void {
    this.#stepStart = this.#total;
    this.#nextReading = this.#total + unitsPerReading;
    this.#deadlineMs = Infinity;
  }

  /** @returns whether the step is over and the caller must yield. */
  spend(units = 1): boolean {
    this.#total += units;
    if (!this.isDue && (this.#total < this.#nextReading || !this.#isLate())) return false;
    this.beginStep();
    return true;
  }

  /** As {@link spend}, for one item of `length` bytes. */
  spendBytes(length: number): boolean {
    return this.spend(1 + (length >>> 10));
  }

  #isLate(): boolean {
    this.#nextReading = this.#total + unitsPerReading;
    const nowMs = this.#monotonic?.() ?? 0;
    this.#deadlineMs = Math.min(this.#deadlineMs, nowMs + stepMsMax);
    return nowMs >= this.#deadlineMs;
  }
}
