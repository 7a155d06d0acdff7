/**
 * Limits TLS connection attempts to a peer that does not complete them.
 *
 * Streams, probes and the pipeline dial independently. When a proxy accepts connections for a member that is down, or a
 * certificate is rejected, they would together start dozens of handshakes a second. After one interval without a success,
 * one attempt per URL therefore goes first, and the dials made meanwhile wait for its outcome:
 *
 *     it succeeds     they all proceed
 *     it fails        they fail with its error; the next attempt waits for the end of the interval
 *     it is refused   they fail with its error; no handshake was spent, so pacing ends
 *     it hangs        one of them proceeds at the end of the interval
 */
import type { Url } from "../base/url.ts";
import type { Dial } from "../http1/client.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import { type Connection, NetworkError } from "../platform/network.ts";
import { handshakeRetryMs } from "./limits.ts";

interface PendingDial {
  readonly connect: () => Promise<Connection>;
  readonly resolve: (connection: Connection) => void;
  readonly reject: (error: unknown) => void;
}

/** The time after an attempt during which further dials wait. */
interface Interval {
  readonly timer: Timer;
  /** Emptied whenever an attempt ends, which the dial timeout guarantees. */
  readonly waiting: PendingDial[];
}

export class DialPacer {
  readonly #clock: Clock;
  readonly #intervals = new Map<string, Interval>();
  /** By origin: the time of the first dial since the last success or refusal. */
  readonly #dialingSinceMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  pace(dial: Dial): Dial {
    return (url, address, timeoutMs) => {
      if (url.scheme !== "https") return dial(url, address, timeoutMs);
      const connect = (): Promise<Connection> => this.#observe(url, dial(url, address, timeoutMs));
      const nowMs = this.#clock.monotonic();
      const sinceMs = this.#dialingSinceMs.get(url.origin) ?? nowMs;
      this.#dialingSinceMs.set(url.origin, sinceMs);
      if (nowMs - sinceMs < handshakeRetryMs) return connect();
      return new Promise((resolve, reject) => {
        const interval = this.#intervals.get(url.origin);
        if (interval === undefined) this.#attemptFirst(url, [{ connect, resolve, reject }]);
        else interval.waiting.push({ connect, resolve, reject });
      });
    };
  }

  /** The peer at `url` is known to be up: waiting dials proceed immediately. */
  release(url: Url): void {
    this.#dialingSinceMs.delete(url.origin);
    for (const { connect, resolve, reject } of this.#endInterval(url.origin)) connect().then(resolve, reject);
  }

  stop(): void {
    for (const origin of this.#intervals.keys()) {
      for (const { reject } of this.#endInterval(origin)) reject(new Error("stopped"));
    }
  }

  #attemptFirst(url: Url, waiting: PendingDial[]): void {
    const first = waiting.shift();
    if (first === undefined) return;
    const timer = this.#clock.setTimer(() => this.#attemptFirst(url, this.#endInterval(url.origin)), handshakeRetryMs);
    this.#intervals.set(url.origin, { timer, waiting });
    first.connect().then(first.resolve, first.reject);
  }

  async #observe(url: Url, attempt: Promise<Connection>): Promise<Connection> {
    try {
      const connection = await attempt;
      this.release(url);
      return connection;
    } catch (error) {
      for (const { reject } of this.#intervals.get(url.origin)?.waiting.splice(0) ?? []) reject(error);
      if (error instanceof NetworkError && error.code === "ECONNREFUSED") this.release(url);
      throw error;
    }
  }

  /** @returns the dials that were waiting. */
  #endInterval(origin: string): PendingDial[] {
    const interval = this.#intervals.get(origin);
    this.#intervals.delete(origin);
    interval?.timer.cancel();
    return interval?.waiting ?? [];
  }
}
