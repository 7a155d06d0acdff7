/**
 * The server's keepalive enforcement policy, as in grpc-go. A ping that arrives too soon is a strike, and the third
 * strike closes the connection with GOAWAY ENHANCE_YOUR_CALM "too_many_pings". Sending a HEADERS or DATA frame resets
 * the strikes.
 */

const maxStrikes = 2;
/** Without an open stream a client has no reason to ping more often than this. */
const idleMinTimeMs = 2 * 3_600_000;

export class PingPolicy {
  readonly #minTimeMs: number;
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;
  #framesSent = 0;

  constructor(minTimeMs: number) {
    this.#minTimeMs = minTimeMs;
  }

  /**
   * Counts one ping.
   *
   * @param nowMs - monotonic.
   * @param framesSent - HEADERS and DATA frames sent on the connection so far.
   * @returns false when the connection must end.
   */
  allow(nowMs: number, framesSent: number, openStreams: number): boolean {
    const sinceMs = nowMs - this.#lastPingMs;
    this.#lastPingMs = nowMs;
    if (framesSent !== this.#framesSent) {
      this.#framesSent = framesSent;
      this.#strikes = 0;
      return true;
    }
    if (sinceMs < (openStreams === 0 ? idleMinTimeMs : this.#minTimeMs)) this.#strikes++;
    return this.#strikes <= maxStrikes;
  }
}
