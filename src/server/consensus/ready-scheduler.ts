/** Coalesces requests for a turn of the Raft loop into one run, after the I/O of the current event loop iteration. */
import type { Clock } from "../../platform/clock.ts";

export class ReadyScheduler {
  /** Set by the Raft loop. */
  run: () => void = () => undefined;
  readonly #clock: Clock;
  #isAsked = false;
  #isOver = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  ask(): void {
    if (this.#isAsked || this.#isOver) return;
    this.#isAsked = true;
    this.#clock.nextTurn(this.#turn);
  }

  /** Prevents all further turns. */
  end(): void {
    this.#isOver = true;
  }

  readonly #turn = (): void => {
    this.#isAsked = false;
    if (!this.#isOver) this.run();
  };
}
