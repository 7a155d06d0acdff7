/**
 * Timeouts for a request that may be repeated. The first are short, because a hung connection must not use up a lease's TTL.
 * After consecutive timeouts the leader or the link is probably slow, and an attempt gets the whole request timeout.
 */
import { NetworkError } from "../../platform/network.ts";

const SHORT_TIMEOUTS_MS = [1_000, 2_000];

export class AttemptTimeouts {
  readonly #requestTimeoutMs: number;
  #timeouts = 0;

  constructor(requestTimeoutMs: number) {
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  async run<T>(attempt: (timeoutMs: number) => Promise<T>): Promise<T> {
    const timeouts = this.#timeouts;
    try {
      const result = await attempt(SHORT_TIMEOUTS_MS.at(timeouts) ?? this.#requestTimeoutMs);
      this.#timeouts = 0;
      return result;
    } catch (error) {
      if (error instanceof NetworkError && error.code === "ETIMEDOUT") this.#timeouts = timeouts + 1;
      throw error;
    }
  }
}
