/** A wait with a timeout. */
import { Wait } from "../base/waits.ts";
import type { Clock, Timer } from "./clock.ts";

/** Completes when another wait completes or the timeout expires. Releasing it does not release the other wait. */
export class TimedWait extends Wait {
  readonly error = undefined;
  isDone = false;
  readonly #clock: Clock;
  readonly #wait: Wait;
  readonly #timeoutMs: number;
  #timer: Timer | undefined;
  #resume: (() => void) | undefined;

  constructor(clock: Clock, wait: Wait, timeoutMs: number) {
    super();
    this.#clock = clock;
    this.#wait = wait;
    this.#timeoutMs = timeoutMs;
  }

  begin(resume: () => void): void {
    this.#resume = resume;
    this.#timer ??= this.#clock.setTimer(this.#end, this.#timeoutMs);
    this.#wait.begin(this.#end);
  }

  release(): void {
    this.#timer?.cancel();
    this.#resume = undefined;
  }

  readonly #end = (): void => {
    const resume = this.#resume;
    this.isDone = true;
    this.release();
    resume?.();
  };
}
