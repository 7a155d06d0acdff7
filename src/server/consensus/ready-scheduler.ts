/** Coalesces requests for a cycle of the Raft loop into one run, after the I/O of the current event loop iteration. */
import type { Clock } from "../../platform/clock.ts";

export class ReadyScheduler {
  readonly #clock: Clock;
  readonly #runCycle: () => void;
  #isScheduled = false;
  #isStopped = false;

  /** @param runCycle - never called synchronously. */
  constructor(clock: Clock, runCycle: () => void) {
    this.#clock = clock;
    this.#runCycle = runCycle;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.#clock.nextIteration(this.#run);
  }

  /** Prevents all further cycles. */
  stop(): void {
    this.#isStopped = true;
  }

  readonly #run = (): void => {
    this.#isScheduled = false;
    if (!this.#isStopped) this.#runCycle();
  };
}
