/** One turn of the raft loop for all who asked for it since the last one, after the I/O that is ready now. */
import type { Clock } from "../../platform/clock.ts";

export class ReadyScheduler {
  /** Set by the loop. */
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

  /** One at once, for something that would only wait for the I/O. Not from within a turn. */
  now(): void {
    if (!this.#isOver) this.run();
  }

  /** There is no other turn. */
  end(): void {
    this.#isOver = true;
  }

  readonly #turn = (): void => {
    this.#isAsked = false;
    if (!this.#isOver) this.run();
  };
}
