/**
 * What a client's watches share: their number, the cluster's latest revision, and the pace at which their streams are canceled.
 * Only a reset ends a watch stream, and older versions of quorate close a connection that resets more than 5,000 streams in a
 * burst or 1,000 per second, which would fail the writes in flight.
 */
import type { ClientStream } from "../../grpc/client.ts";
import { RateMeter } from "../../http2/limits.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import type { Header } from "./responses.ts";

const resetRate = { burst: 2000, perSecond: 500 };
const flushMs = 100;
const observeIntervalMs = 1500;
/** Beyond this, losing the connection is preferable to keeping more streams open. */
const backlogMax = 50_000;

/** A member assigns ID 0 to the first watch of a stream. */
const cancelRequest = encodeFields(methods.watch.request, { cancelRequest: { watchId: 0n } });

export class WatchStreams {
  /** The number of open watches, maintained by `Watcher`. */
  watchCount = 0;
  /** The header of the last linearizable read of an idle watch, and the monotonic time at which that was sent. */
  observed: (Header & { readonly sentMs: number }) | undefined;
  /** Infinity while a read is in flight. */
  #observeAfterMs = 0;
  readonly #clock: Clock;
  readonly #meter = new RateMeter(resetRate);
  readonly #backlog: ClientStream[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Updates {@link observed} in the background, unless another watch has just done so. */
  observe(read: () => Promise<Header>): void {
    const sentMs = this.#clock.monotonic();
    if (sentMs < this.#observeAfterMs) return;
    this.#observeAfterMs = Infinity;
    void read()
      .then(
        ({ clusterId, revision }) => (this.observed = { clusterId, revision, sentMs }),
        // A watch continues although its permission was revoked.
        () => undefined,
      )
      .finally(() => (this.#observeAfterMs = sentMs + observeIntervalMs));
  }

  /** Stops the stream's events now, and resets it as soon as the rate allows. */
  cancel(stream: ClientStream): void {
    if (this.#meter.allow(this.#clock.monotonic()) || this.#backlog.length >= backlogMax) {
      stream.cancel();
      return;
    }
    send(stream, cancelRequest);
    this.#backlog.push(stream);
    this.#timer ??= this.#clock.setTicker(() => this.#flush(), flushMs);
  }

  /** Stops the timer. Closing the connections ends the remaining streams. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #flush(): void {
    while (this.#backlog.length > 0 && this.#meter.allow(this.#clock.monotonic())) this.#backlog.pop()?.cancel();
    if (this.#backlog.length === 0) this.stop();
  }
}

export function send(stream: ClientStream, message: Uint8Array): void {
  // Reading from the stream reports the same failure.
  stream.send(message).catch(() => undefined);
}
