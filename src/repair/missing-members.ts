/**
 * Keeps a dead member from costing a timeout at every inspection of a cluster. Each inspection still sends it a request, but
 * waits only briefly if the previous request has just failed. The request continues, so a slow member's return is noticed too.
 */
import type { Clock } from "../platform/clock.ts";

const briefWaitMs = 500;

export class MissingMembers {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #failedAtMs = new Map<bigint, number>();

  /** A failure counts for one request timeout, so an inspection after a pause, such as a prompt, waits in full. */
  constructor({ clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number }) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** @param request - resolves with undefined if the member does not respond. */
  waitFor<T>(id: bigint, request: Promise<T | undefined>): Promise<T | undefined> {
    const clock = this.#clock;
    const recorded = request.then((response) => {
      if (response === undefined) this.#failedAtMs.set(id, clock.monotonic());
      else this.#failedAtMs.delete(id);
      return response;
    });
    if (clock.monotonic() - (this.#failedAtMs.get(id) ?? -Infinity) >= this.#timeoutMs) return recorded;
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(() => resolve(undefined), briefWaitMs);
      recorded.finally(() => timer.cancel()).then(resolve, reject);
    });
  }

  /** Makes the next inspection wait in full for every member. */
  clear(): void {
    this.#failedAtMs.clear();
  }
}
