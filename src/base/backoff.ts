/** Exponential backoff: a delay that doubles with each consecutive failure. Callers add jitter if they need it. */

/** In milliseconds. */
export interface BackoffRange {
  readonly first: number;
  readonly max: number;
}

/** The delay after a failure, for callers that count failures themselves. */
export function backoffMs({ first, max }: BackoffRange, earlierFailures: number): number {
  return Math.min(first * 2 ** earlierFailures, max);
}

export class Backoff {
  readonly #range: BackoffRange;
  #delayMs: number;

  constructor(range: BackoffRange) {
    this.#range = range;
    this.#delayMs = range.first;
  }

  /** Counts a failure. @returns the delay before the next attempt. */
  nextMs(max = this.#range.max): number {
    const delayMs = Math.min(this.#delayMs, max);
    this.#delayMs = 2 * delayMs;
    return delayMs;
  }

  reset(): void {
    this.#delayMs = this.#range.first;
  }
}
