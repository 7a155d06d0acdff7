/** Coalesces requests for a turn of the Raft loop into one run, after the I/O of the current event loop iteration. */
import type { Clock } from "../../platform/clock.ts";

export class ReadyScheduler {
  readonly #clock: Clock;
  readonly #runTurn: () => void;
  #isScheduled = false;
  #isStopped = false;

  /** @param runTurn - never called synchronously. */
  constructor(clock: Clock, runTurn: () => void) {
    this.#clock = clock;
    this.#runTurn = runTurn;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.#clock.nextIteration(this.#run);
  }

  /** Prevents all further turns. */
  stop(): void {
    this.#isStopped = true;
  }

  readonly #run = (): void => {
    this.#isScheduled = false;
    if (!this.#isStopped) this.#runTurn();
  };
}
