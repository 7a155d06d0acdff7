/**
 * A client that keeps the test process alive while it has work pending. Test members use unreferenced handles, and
 * Node.js exits when no referenced handle is left, even if a promise is being awaited. Each call therefore holds the
 * process until it completes. In virtual time no hold is needed, because calls progress only while the test advances
 * the clock.
 *
 * A watch or stream must not hold the process indefinitely, or a test that forgets to close it would never exit. It
 * holds the process only while events caused by the test can still arrive: briefly after each call, and until short
 * leases expire.
 */
import type { ChannelOptions } from "../client/channel.ts";
import {
  type CallOptions,
  Client,
  type Fields,
  type MessageStream,
  type StreamOpener,
} from "../client/tools/client.ts";
import type { Method } from "../client/methods.ts";
import type { ProcessHold } from "../platform/node/index.ts";

/** Upper bound on the duration of a call; see the timeouts of `TestClient`. */
const callMsMax = 12_000;
/** Time allowed for a new stream to open and deliver its initial messages. */
const openMs = 1_000;
/** Time allowed for the events caused by a call to reach all listeners. */
const eventDelayMs = 300;
/** Maximum delay between a lease's expiry and its revocation. */
const leaseSlackMs = 1_500;
/** The process is not held for the expiry of leases with a longer TTL. */
const leaseMsMax = 5_000;

export class HeldClient extends Client {
  readonly #hold: ProcessHold | undefined;
  /** Lease ID → monotonic time by which that short lease will have been revoked. */
  readonly #leases = new Map<bigint, number>();
  #listeners = 0;
  #crashPropagation: Promise<void> | undefined;

  /** @param hold - undefined in virtual time. */
  constructor(options: ChannelOptions, hold: ProcessHold | undefined) {
    super(options);
    this.#hold = hold;
  }

  /** Opens streams without holding the process. For watches and lease keep-alives, which reconnect indefinitely. */
  get background(): StreamOpener {
    return {
      channel: this.channel,
      hasCredentials: this.hasCredentials,
      open: (method, options) => super.open(method, options),
    };
  }

  override call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options?: CallOptions,
  ): Promise<Response> {
    const response = this.#call(method, fields, options);
    return this.#hold?.during(response, callMsMax) ?? response;
  }

  override async open<Request, Response>(
    method: Method<Request, Response>,
    options?: CallOptions,
  ): Promise<MessageStream<Request, Response>> {
    this.#hold?.keepFor(openMs);
    const stream = await super.open(method, options);
    return { ...stream, [Symbol.asyncIterator]: () => this.#listen(stream) };
  }

  override close(): void {
    super.close();
    this.#hold?.release();
  }

  /** Records that a lease expires `ttlSeconds` from now. */
  trackLeaseExpiry(id: bigint, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1_000;
    if (ttlMs > leaseMsMax) return;
    this.#leases.set(id, this.channel.clock.monotonic() + ttlMs + leaseSlackMs);
    this.#holdForEvents();
  }

  /** Stops tracking a lease that was revoked or is being kept alive. */
  forgetLease(id: bigint): void {
    if (this.#leases.delete(id)) this.#holdForEvents();
  }

  /** Registers a listener that waits for events, until the returned function is called. */
  addListener(): () => void {
    this.#listeners++;
    this.#holdForEvents(openMs);
    let isReleased = false;
    return () => {
      if (isReleased) return;
      isReleased = true;
      if (--this.#listeners === 0) this.#hold?.release();
    };
  }

  /** Delays calls until `propagation` resolves, by which time the connections to a crashed member are closed. */
  delayCallsUntil(propagation: Promise<void>): void {
    this.#crashPropagation = propagation;
    void propagation.then(() => {
      if (this.#crashPropagation === propagation) this.#crashPropagation = undefined;
    });
  }

  async #call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options?: CallOptions,
  ): Promise<Response> {
    if (this.#crashPropagation !== undefined) await this.#crashPropagation;
    try {
      return await super.call(method, fields, options);
    } finally {
      this.#holdForEvents();
    }
  }

  async *#listen<Response>(stream: AsyncIterable<Response>): AsyncGenerator<Response> {
    const release = this.addListener();
    try {
      yield* stream;
    } finally {
      release();
    }
  }

  #holdForEvents(minMs = eventDelayMs): void {
    if (this.#listeners === 0) return;
    const nowMs = this.channel.clock.monotonic();
    let untilMs = nowMs + minMs;
    for (const [id, endMs] of this.#leases) {
      if (endMs < nowMs) this.#leases.delete(id);
      else untilMs = Math.max(untilMs, endMs);
    }
    this.#hold?.keepFor(untilMs - nowMs);
  }
}
