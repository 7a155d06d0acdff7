/** Time and event loop scheduling. */
export interface Clock {
  /** Wall clock, in whole milliseconds since 1970. It may jump, so never use it to measure a duration. */
  now(): number;
  /** Monotonic, milliseconds with fraction, arbitrary origin. */
  monotonic(): number;
  /** Calls back once after `delayMs`; with 0, in a later event loop iteration. */
  setTimer(callback: () => void, delayMs: number): Timer;
  /** Calls back every `periodMs`, first after one period. */
  setTicker(callback: () => void, periodMs: number): Timer;
  /** Calls back in the next event loop iteration, after the I/O that is ready now. */
  nextIteration(callback: () => void): void;
}

/** Owned by the caller that set it; `cancel` is idempotent and safe after it fired. */
export interface Timer {
  cancel(): void;
}
