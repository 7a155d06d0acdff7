/**
 * Interruptible work: a generator that yields after a bounded amount of work. Between two steps any state that the work
 * does not own may change. `platform/slicer.ts` runs the steps on the event loop.
 */
export type Steps<T> = Generator<undefined, T, undefined>;

/** Runs all steps without a pause: for tools, tests, and work that is known to be small. */
export function runAtOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

/**
 * Counts work and decides where a step ends: `if (meter.spend()) yield;`. A unit is one key, row, watcher or comparison, or
 * one KiB copied: a few microseconds at most. Counting keeps algorithms free of clocks and lets tests assert exact bounds.
 */
export class WorkMeter {
  /** The simulator lowers this to interrupt small operations too. */
  unitsPerStep: number;
  #total = 0;
  #stepStart = 0;

  constructor(unitsPerStep = 512) {
    this.unitsPerStep = unitsPerStep;
  }

  /** All units spent so far. */
  get total(): number {
    return this.#total;
  }

  /** How many bytes one step may copy. */
  get bytesPerStep(): number {
    return this.unitsPerStep * 1024;
  }

  /** Whether the next {@link spend} ends the step. */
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
  }

  /** @returns whether the step is over and the caller must yield. */
  spend(units = 1): boolean {
    this.#total += units;
    if (!this.isDue) return false;
    this.beginStep();
    return true;
  }

  /** As {@link spend}, for one item of `length` bytes. */
  spendBytes(length: number): boolean {
    return this.spend(1 + (length >>> 10));
  }
}
