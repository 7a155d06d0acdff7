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
  #failures = 0;

  constructor(range: BackoffRange) {
    this.#range = range;
  }

  /** Counts a failure. @returns the delay before the next attempt. */
  nextMs(): number {
    return backoffMs(this.#range, this.#failures++);
  }

  reset(): void {
    this.#failures = 0;
  }
}
