/** A delay for asynchronous code. */
import type { Clock } from "./clock.ts";

/** Resolves after `delayMs`, or as soon as `signal` is aborted. It never rejects. */
export function sleep(clock: Pick<Clock, "setTimer">, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const end = (): void => {
      timer.cancel();
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = clock.setTimer(end, delayMs);
    signal?.addEventListener("abort", end);
  });
}
