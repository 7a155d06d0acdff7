/**
 * A lease that is renewed in the background.
 *
 * The leader restarts the TTL when it handles a renewal, which is after the client sent it. Counting from the time of sending
 * therefore gives a local expiry that precedes the cluster's, however long the response is delayed.
 */
import type { Timer } from "../../platform/clock.ts";
import { reasons } from "../../wire/errors.ts";
import type { Fields } from "../message-stream.ts";
import { type Method, methods } from "../methods.ts";
import { onAbort } from "./abort-listeners.ts";
import { checkOptions, integerOf } from "./arguments.ts";
import { EtcdError, LeaseLostError } from "./errors.ts";
import { repeatableRpc, type Rpc } from "./request.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Lease } from "./types.ts";

/** The fraction of the TTL that the client relies on. The rest allows for clock drift and late timers. */
const validFraction = 0.9;
/** The fraction of the TTL after which a lease is renewed. */
const renewalFraction = 1 / 3;
/** The pause after a renewal that a member rejected. */
const rejectedPauseMs = 500;

export async function grantLease(
  transport: Transport,
  ttlSeconds: number,
  options: CallOptions,
): Promise<RenewedLease> {
  const TTL = BigInt(integerOf(ttlSeconds, "ttlSeconds", 1));
  // A repeated grant leaves at most an unused lease without keys, which expires.
  const { response, sentMs } = await transport.call(leaseRpc(methods.leaseGrant, { TTL }), options);
  transport.closing.throwIfAborted();
  const granted = { id: response.ID, ttlSeconds: Number(response.TTL), sentMs };
  if (transport.clock.monotonic() - sentMs > granted.ttlSeconds * 1000 * renewalFraction) {
    // The grant was slow, as during an election, and may have used up the local validity.
    const renewal = await transport.call(leaseRpc(methods.leaseKeepAlive, { ID: granted.id }), options);
    if (renewal.response.TTL <= 0n) throw new LeaseLostError("the lease expired before its first renewal");
    transport.closing.throwIfAborted();
    granted.sentMs = renewal.sentMs;
  }
  return new RenewedLease(transport, granted);
}

export class RenewedLease implements Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly #transport: Transport;
  readonly #controller = new AbortController();
  readonly #removeListener: () => void;
  /** Monotonic time. */
  #validUntilMs = 0;
  #expiry: Timer | undefined;
  #renewal: Timer | undefined;
  #lastFailure: unknown;
  #isRevoked = false;

  constructor(transport: Transport, granted: { id: bigint; ttlSeconds: number; sentMs: number }) {
    this.#transport = transport;
    this.id = granted.id;
    this.ttlSeconds = granted.ttlSeconds;
    this.#removeListener = onAbort(transport.closing, () => void this[Symbol.asyncDispose]());
    this.#extend(granted.sentMs);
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
    try {
      await this.#transport.call(leaseRpc(methods.leaseRevoke, { ID: this.id }), options);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.message !== reasons.leaseNotFound.message) throw error;
    }
    this.#isRevoked = true;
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
    this.#removeListener();
    this.#controller.abort(new LeaseLostError(message, cause === undefined ? undefined : { cause }));
  }

  #extend(sentMs: number): void {
    const { clock } = this.#transport;
    const ttlMs = this.ttlSeconds * 1000;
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
      // A stream with a single message behaves like a unary call, and so gets the same failover and token refresh.
      const rpc = leaseRpc(methods.leaseKeepAlive, { ID: this.id });
      const { response, sentMs } = await this.#transport.call(rpc, { signal, timeoutMs: Math.max(1, timeoutMs) });
      if (response.TTL <= 0n) this.end("the lease has expired or was revoked");
      else if (!signal.aborted) this.#extend(sentMs);
    } catch (error) {
      this.#lastFailure = error;
      if (!signal.aborted) this.#renewIn(rejectedPauseMs);
    }
  }

  #expire(): void {
    this.end("the lease could not be renewed in time", this.#lastFailure);
  }
}

function leaseRpc<Request, Response>(
  method: Method<Request, Response>,
  fields: Fields<Request>,
): Rpc<{ response: Response; sentMs: number }> {
  const rpc = repeatableRpc(method, fields);
  return { ...rpc, decode: (bytes, sentMs) => ({ response: rpc.decode(bytes, sentMs), sentMs }) };
}
