/**
 * Counts a client's watches and paces the cancellation of their streams. Only a reset ends a watch stream, and older versions of
 * quorate close a connection that resets more than 5,000 streams in a burst or 1,000 per second, which would fail the
 * writes in flight.
 */
import type { ClientStream } from "../../grpc/client.ts";
import { RateMeter } from "../../http2/limits.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";

const resetRate = { burst: 2000, perSecond: 500 };
const flushMs = 100;
/** Beyond this, losing the connection is preferable to keeping more streams open. */
const backlogMax = 50_000;

/** A member assigns ID 0 to the first watch of a stream. */
const cancelRequest = encodeFields(methods.watch.request, { cancelRequest: { watchId: 0n } });

export class WatchStreams {
  /** The number of open watches, maintained by `Watcher`. */
  watchCount = 0;
  readonly #clock: Clock;
  readonly #meter = new RateMeter(resetRate);
  readonly #backlog: ClientStream[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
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
