/** Backs off an expensive step without pausing the waiting member, which may meanwhile join a cluster. */
import { Backoff, type BackoffRange } from "../base/backoff.ts";
import type { Clock } from "../platform/clock.ts";

export class RetryBackoff {
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  #failure: { readonly error: unknown; readonly dueMs: number } | undefined;

  constructor(clock: Clock, range: BackoffRange) {
    this.#clock = clock;
    this.#backoff = new Backoff(range);
  }

  /** @throws the last error until the next attempt is due. */
  requireDue(): void {
    const failure = this.#failure;
    if (failure !== undefined && this.#clock.monotonic() < failure.dueMs) throw failure.error;
  }

  async attempt<T>(step: () => Promise<T>): Promise<T> {
    this.requireDue();
    try {
      const result = await step();
      this.#failure = undefined;
      this.#backoff.reset();
      return result;
    } catch (error) {
      this.#failure = { error, dueMs: this.#clock.monotonic() + this.#backoff.nextMs() };
      throw error;
    }
  }
}
