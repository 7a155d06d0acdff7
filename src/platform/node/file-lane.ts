/**
 * Runs file operations one at a time, so that a stalled volume occupies one thread of libuv's pool however many callers need
 * it. Callers that can do without a result stop waiting when the running operation stalls.
 */

/** An operation that takes longer counts as stalled. Probes and dials commonly time out after a second. */
const stalledAfterMs = 500;

export class FileLane {
  #last: Promise<unknown> = Promise.resolve();
  #isStalled = false;
  readonly #waiters = new Set<() => void>();

  get isStalled(): boolean {
    return this.#isStalled;
  }

  /** The caller limits how many operations it queues. */
  run<Result>(operation: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(() => this.#runNow(operation));
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** @param work - waits for operations of this lane. @returns its result, or undefined as soon as the lane is stalled. */
  unlessStalled<Result>(work: Promise<Result>): Promise<Result | undefined> {
    if (this.#isStalled) return Promise.resolve(undefined);
    return new Promise((resolve, reject) => {
      const stopWaiting = (): void => resolve(undefined);
      this.#waiters.add(stopWaiting);
      void work.then(resolve, reject).finally(() => this.#waiters.delete(stopWaiting));
    });
  }

  async #runNow<Result>(operation: () => Promise<Result>): Promise<Result> {
    // Uses two periods, so that a blocked event loop, which fires timers before it polls for completions, is not
    // mistaken for a stall.
    let periods = 0;
    const timer = setInterval(() => {
      if (++periods < 2) return;
      clearInterval(timer);
      this.#isStalled = true;
      for (const stopWaiting of this.#waiters) stopWaiting();
      this.#waiters.clear();
    }, stalledAfterMs / 2);
    try {
      return await operation();
    } finally {
      clearInterval(timer);
      this.#isStalled = false;
    }
  }
}

/** For certificates, keys and revocation lists. */
export const certificateLane: FileLane = new FileLane();
