/**
 * A lease that is renewed in the background.
 *
 * The leader restarts the TTL when it handles a renewal, which is after the client sent it. Counting from the time of sending
 * therefore gives a local expiry that precedes the cluster's, however long the response is delayed.
 */
import type { Timer } from "../../platform/clock.ts";
import { onAbort } from "./abort-listeners.ts";
import { checkOptions } from "./arguments.ts";
import { LeaseLostError } from "./errors.ts";
import { requestGrant, requestRenewal, requestRevocation, type Validity } from "./lease-requests.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Lease } from "./types.ts";

/** The fraction of the TTL that the client relies on. The rest allows for clock drift and late timers. */
const validFraction = 0.9;
/** The fraction of the TTL after which a lease is renewed. */
const renewalFraction = 1 / 3;
/** The pause after a renewal that a member rejected. */
const rejectedPauseMs = 500;
/** An ended lease may still exist for this many TTLs, because a new leader restarts them. Until then, `close` revokes it. */
const lingeringTtls = 3;

export async function grantRenewedLease(
  transport: Transport,
  ttlSeconds: number,
  options: CallOptions,
): Promise<RenewedLease> {
  const deadline = transport.deadline(options);
  const granted = await requestGrant(transport, ttlSeconds, deadline());
  let { sentMs } = granted;
  if (transport.clock.monotonic() - sentMs > granted.ttlSeconds * 1000 * renewalFraction) {
    // The grant was slow, as during an election, and may have used up the local validity.
    const renewal = await requestRenewal(transport, granted.id, deadline());
    if (renewal.ttlSeconds <= 0) throw new LeaseLostError("the lease expired before its first renewal");
    ({ sentMs } = renewal);
  }
  transport.closing.throwIfAborted();
  return new RenewedLease(transport, { ...granted, sentMs });
}

export class RenewedLease implements Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly #transport: Transport;
  readonly #controller = new AbortController();
  readonly #removeListener: () => void;
  /** Monotonic time. */
  #validUntilMs = 0;
  /** Ends the lease, and afterwards the time in which `close` revokes it. */
  #expiry: Timer | undefined;
  #renewal: Timer | undefined;
  #lastFailure: unknown;
  #isRevoked = false;

  constructor(transport: Transport, granted: Validity) {
    this.#transport = transport;
    this.id = granted.id;
    this.ttlSeconds = granted.ttlSeconds;
    this.#removeListener = onAbort(transport.closing, () => {
      this.#expiry?.cancel();
      void this[Symbol.asyncDispose]();
    });
    this.#extend(granted);
  }

  /** Checks the clock too, because the expiry timer cannot fire while the event loop is blocked. */
  get signal(): AbortSignal {
    if (this.#transport.clock.monotonic() >= this.#validUntilMs) this.#expire();
    return this.#controller.signal;
  }

  async revoke(options: CallOptions = {}): Promise<void> {
    checkOptions(options);
    if (this.#isRevoked) return;
    // The holder must be notified before another client can observe the revocation.
    this.end(this.#transport.closing.aborted ? "the client was closed" : "the lease was released");
    await requestRevocation(this.#transport, this.id, options);
    this.#forget();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The lease is no longer renewed, so it expires if the revocation fails.
    await this.revoke().catch(() => undefined);
  }

  /** Stops renewing and aborts the signal. */
  end(message: string, cause?: unknown): void {
    if (this.#controller.signal.aborted) return;
    this.#expiry?.cancel();
    this.#renewal?.cancel();
    if (!this.#transport.closing.aborted) {
      this.#expiry = this.#transport.clock.setTimer(this.#removeListener, lingeringTtls * this.ttlSeconds * 1000);
    }
    this.#controller.abort(new LeaseLostError(message, cause === undefined ? undefined : { cause }));
  }

  /** The lease does not exist anymore. */
  #forget(): void {
    this.#isRevoked = true;
    this.#expiry?.cancel();
    this.#removeListener();
  }

  #extend({ sentMs, ttlSeconds }: Validity): void {
    const { clock } = this.#transport;
    // etcd's gRPC proxy may respond with the remaining time instead of renewing.
    const ttlMs = Math.min(ttlSeconds, this.ttlSeconds) * 1000;
    const nowMs = clock.monotonic();
    this.#validUntilMs = sentMs + ttlMs * validFraction;
    this.#lastFailure = undefined;
    this.#expiry?.cancel();
    this.#expiry = clock.setTimer(() => this.#expire(), Math.max(0, this.#validUntilMs - nowMs));
    this.#renewIn(Math.max(0, sentMs + ttlMs * renewalFraction - nowMs));
  }

  #renewIn(delayMs: number): void {
    this.#renewal = this.#transport.clock.setTimer(() => void this.#renew(), delayMs);
  }

  async #renew(): Promise<void> {
    const { signal } = this;
    const timeoutMs = this.#validUntilMs - this.#transport.clock.monotonic();
    try {
      const renewal = await requestRenewal(this.#transport, this.id, { signal, timeoutMs: Math.max(1, timeoutMs) });
      if (renewal.ttlSeconds <= 0) this.end("the lease has expired or was revoked");
      else if (!signal.aborted) this.#extend(renewal);
    } catch (error) {
      this.#lastFailure = error;
      if (!signal.aborted) this.#renewIn(rejectedPauseMs);
    }
  }

  #expire(): void {
    this.end("the lease could not be renewed in time", this.#lastFailure);
  }
}
