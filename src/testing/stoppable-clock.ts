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

  nextIteration(callback: () => void): void {
    this.#clock.nextIteration(() => this.run(callback));
  }

  globalMs(): number {
    return this.#clock.monotonic();
  }

  setGlobalTimer(delayMs: number, callback: () => void): void {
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

export function waitForCrashPropagation(clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(() => clock.nextIteration(() => clock.nextIteration(resolve)), crashPropagationMs);
  });
}
