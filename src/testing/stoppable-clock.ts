/** The clock of a member that can crash while the real process continues. Once it is stopped, none of its timers fire. */
import type { Clock, Timer } from "../platform/clock.ts";
import { CrashedError, type ProcessClock } from "../platform/virtual/index.ts";

export class StoppableClock implements ProcessClock {
  readonly #clock: Clock;
  #isStopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  setTimer(callback: () => void, delayMs: number): Timer {
    return this.#clock.setTimer(() => this.run(callback), delayMs);
  }

  setTicker(callback: () => void, periodMs: number): Timer {
    const timer = this.#clock.setTicker(() => {
      if (this.#isStopped) timer.cancel();
      this.run(callback);
    }, periodMs);
    return timer;
  }

  nextTurn(callback: () => void): void {
    this.#clock.nextTurn(() => this.run(callback));
  }

  worldMs(): number {
    return this.#clock.monotonic();
  }

  afterInWorld(delayMs: number, callback: () => void): void {
    this.#clock.setTimer(callback, delayMs);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Runs a callback unless the clock is stopped. A simulated disk crash aborts the callback and stops the clock. */
  run(callback: () => void): void {
    if (this.#isStopped) return;
    try {
      callback();
    } catch (error) {
      if (!(error instanceof CrashedError)) throw error;
      this.#isStopped = true;
    }
  }
}

/** Time for a crashed member's in-flight messages and connection resets to arrive. */
const crashPropagationMs = 2;

export function newsOfCrash(clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(() => clock.nextTurn(() => clock.nextTurn(resolve)), crashPropagationMs);
  });
}
