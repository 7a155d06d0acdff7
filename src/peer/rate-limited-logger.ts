/** Suppresses repeated log lines: an error that a peer causes ten times a second is logged once a minute. */
import type { Clock } from "../platform/clock.ts";

/** The same cause is logged again after this long. */
const repeatMs = 60_000;
/** Maximum number of tracked causes. Beyond it the oldest is evicted, and at worst logged again early. */
const causesMax = 256;

export class RateLimitedLogger {
  readonly #clock: Clock;
  readonly #loggedMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether `cause` should be logged now. If so, it is suppressed for the next minute. */
  shouldLog(cause: string): boolean {
    const nowMs = this.#clock.monotonic();
    const loggedMs = this.#loggedMs.get(cause);
    if (loggedMs !== undefined && nowMs - loggedMs < repeatMs) return false;
    this.#loggedMs.delete(cause);
    this.#loggedMs.set(cause, nowMs);
    if (this.#loggedMs.size > causesMax) {
      for (const oldest of this.#loggedMs.keys()) {
        this.#loggedMs.delete(oldest);
        break;
      }
    }
    return true;
  }

  /** Call on recovery, so that the next error is logged immediately. */
  clear(): void {
    this.#loggedMs.clear();
  }
}
