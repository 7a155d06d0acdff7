/** Backs off an expensive step without pausing the waiting member, which may meanwhile join a cluster. */
import type { Clock } from "../platform/clock.ts";

export class RetryBackoff {
  readonly #clock: Clock;
  readonly #delayMs: { readonly first: number; readonly max: number };
  #failure: { readonly error: unknown; readonly atMs: number; readonly delayMs: number } | undefined;

  constructor(clock: Clock, delayMs: { readonly first: number; readonly max: number }) {
    this.#clock = clock;
    this.#delayMs = delayMs;
  }

  /** @throws the last error until the next attempt is due. */
  requireDue(): void {
    const failure = this.#failure;
    if (failure !== undefined && this.#clock.monotonic() < failure.atMs + failure.delayMs) throw failure.error;
  }

  async attempt<T>(step: () => Promise<T>): Promise<T> {
    this.requireDue();
    try {
      const result = await step();
      this.#failure = undefined;
      return result;
    } catch (error) {
      const { first, max } = this.#delayMs;
      const delayMs = this.#failure === undefined ? first : Math.min(2 * this.#failure.delayMs, max);
      this.#failure = { error, atMs: this.#clock.monotonic(), delayMs };
      throw error;
    }
  }
}
