import type { Clock } from "../../platform/clock.ts";
import { asError } from "../../base/errors.ts";
import { EtcdError } from "../../wire/errors.ts";

/**
 * Sends an idempotent request again after each delay, in case its connection hangs. The earlier attempts continue, because the
 * peer may only be slow. Settles with the first response, which may be an {@link EtcdError}, or when no attempt is left in flight.
 */
export function hedged<T>(clock: Clock, delaysMs: readonly number[], attempt: () => Promise<T>): Promise<T> {
  let inFlight = 0;
  let start: () => void;
  const outcome = new Promise<T>((resolve, reject) => {
    start = () => {
      inFlight++;
      attempt().then(resolve, (error: unknown) => {
        if (--inFlight === 0 || error instanceof EtcdError) reject(asError(error));
      });
    };
    start();
  });
  const timers = delaysMs.map((ms) => clock.setTimer(() => start(), ms));
  return outcome.finally(() => timers.forEach((timer) => timer.cancel()));
}
