/** Watches over work that goes on by itself: tells when it stands still, and gives it up when that lasts. */
import type { Clock, Timer } from "../platform/clock.ts";

/** How long nothing may happen until it is told, and after how long again. */
const toldSeconds = 10;
/** A member that defragments a large database answers nobody meanwhile. */
export const stallSecondsMax = 600;

export interface StallEvents {
  /** Nothing has happened for so long. */
  quiet(seconds: number): void;
  /** Called once, after {@link stallSecondsMax}. */
  givenUp(): void;
}

export class StallDetector {
  readonly #ticker: Timer;
  #seconds = 0;

  constructor(clock: Clock, events: StallEvents) {
    this.#ticker = clock.setTicker(() => {
      this.#seconds++;
      if (this.#seconds === stallSecondsMax) events.givenUp();
      else if (this.#seconds < stallSecondsMax && this.#seconds % toldSeconds === 0) events.quiet(this.#seconds);
    }, 1_000);
  }

  /** Something has happened. */
  moved(): void {
    this.#seconds = 0;
  }

  stop(): void {
    this.#ticker.cancel();
  }
}
