/** A delay for asynchronous code. */
import type { Clock } from "./clock.ts";

/** Resolves after `delayMs`. It cannot be canceled; for that, use {@link Clock.setTimer}. */
export function sleep(clock: Pick<Clock, "setTimer">, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(resolve, delayMs));
}
