/** A time limit for asynchronous code. */
import type { Clock, Timer } from "./clock.ts";

/** Settles like `work`, or after `limitMs` like `otherwise`, which may throw. The work is not canceled. */
export function orTimeout<T>(
  clock: Pick<Clock, "setTimer">,
  work: Promise<T>,
  limitMs: number,
  otherwise: () => T,
): Promise<T> {
  let timer: Timer | undefined;
  const timeout = new Promise<void>((resolve) => (timer = clock.setTimer(resolve, limitMs))).then(otherwise);
  return Promise.race([work, timeout]).finally(() => timer?.cancel());
}
