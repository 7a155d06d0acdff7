/** Detects when background work stalls, reports it periodically and eventually times out. */
import type { Clock, Timer } from "../../platform/clock.ts";

/** Seconds without progress before the first report, and between reports. */
const reportSeconds = 10;
/** An upstream member serves no requests while it defragments a large database. */
export const stallSecondsMax = 600;

export interface StallEvents {
  /** There has been no progress for this long. */
  stalled(seconds: number): void;
  /** Called once, after {@link stallSecondsMax}. */
  timedOut(): void;
}

export class StallDetector {
  readonly #ticker: Timer;
  #seconds = 0;

  constructor(clock: Clock, events: StallEvents) {
    this.#ticker = clock.setTicker(() => {
      this.#seconds++;
      if (this.#seconds === stallSecondsMax) events.timedOut();
      else if (this.#seconds < stallSecondsMax && this.#seconds % reportSeconds === 0) events.stalled(this.#seconds);
    }, 1_000);
  }

  /** Call on progress. */
  recordProgress(): void {
    this.#seconds = 0;
  }

  stop(): void {
    this.#ticker.cancel();
  }
}
