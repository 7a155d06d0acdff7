/** The real clock: wall time, monotonic time and event loop timers. */
import type { Clock, Timer } from "../clock.ts";

/** The longest delay that Node's timers support. A longer one would fire immediately, so it is split. */
const DELAY_MS_MAX = 0x7fff_ffff;

export class NodeClock implements Clock {
  readonly #isBackground: boolean;

  /** @param isBackground - if true, timers do not keep the process alive. */
  constructor(isBackground = false) {
    this.#isBackground = isBackground;
  }

  now(): number {
    return Date.now();
  }

  monotonic(): number {
    return performance.now();
  }

  setTimer(callback: () => void, delayMs: number): Timer {
    return new OneShot(callback, delayMs, this.#isBackground);
  }

  setTicker(callback: () => void, periodMs: number): Timer {
    const handle = setInterval(callback, Math.min(periodMs, DELAY_MS_MAX));
    if (this.#isBackground) handle.unref();
    return { cancel: () => clearInterval(handle) };
  }

  /**
   * Keeps the process alive for this iteration even in the background; otherwise the event loop would sleep through it.
   */
  nextIteration(callback: () => void): void {
    setImmediate(callback);
  }
}

class OneShot implements Timer {
  readonly #callback: () => void;
  readonly #isBackground: boolean;
  #handle: ReturnType<typeof setTimeout> | undefined;

  constructor(callback: () => void, delayMs: number, isBackground: boolean) {
    this.#callback = callback;
    this.#isBackground = isBackground;
    this.#arm(delayMs);
  }

  cancel(): void {
    clearTimeout(this.#handle);
    this.#handle = undefined;
  }

  #arm(delayMs: number): void {
    if (delayMs > DELAY_MS_MAX) this.#handle = setTimeout(() => this.#arm(delayMs - DELAY_MS_MAX), DELAY_MS_MAX);
    else this.#handle = setTimeout(this.#callback, delayMs);
    if (this.#isBackground) this.#handle.unref();
  }
}
