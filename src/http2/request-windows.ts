/**
 * The receive windows of a server connection's streams: how much of a request a client may send before its memory is
 * reserved. A large window saves a round trip, so it is reduced only when the server has many connections, or while
 * requests of this connection wait. A stream that does not wait then gets a full window of its own. A window grows again
 * only once a request has needed more, so idle connections get no SETTINGS when others come and go.
 *
 * Data may be in flight when a window is reduced, so only the full window is enforced.
 */
import type { ControlFrames } from "./control-frames.ts";
import { levels, smallBytesMax } from "../client-budget/holder.ts";

/** The receiving state of a stream; see `Http2Stream`. */
interface ReceivingStream {
  readonly id: number;
  readonly closed: boolean;
  readonly receivedEnd: boolean;
  readonly receivedBytes: number;
  extraWindow: number;
  isWithheld: boolean;
}

interface OpenStreams {
  all(): readonly ReceivingStream[];
}

/** grpcio and grpc-js start the next request when one is blocked, so thousands may each send this much. */
const waitingWindowBytes = 1024;
/** Further connections do not reduce the window. */
const sharingConnectionsMax = 1024;

/** The stream window with which one request on every connection takes an eighth of the budget. */
export function sharedStreamWindow(budgetBytes: number, connections: number): number {
  const bytes = (budgetBytes * levels.step) / Math.min(Math.max(connections, 1), sharingConnectionsMax);
  return Math.max(2 ** Math.floor(Math.log2(bytes)), smallBytesMax);
}

export class RequestWindows {
  readonly #control: ControlFrames;
  readonly #streams: OpenStreams;
  readonly #fullBytes: number;
  #bytes: number;
  #waitingCount = 0;
  #wasTooSmall = false;

  constructor(control: ControlFrames, streams: OpenStreams, fullBytes: number) {
    this.#control = control;
    this.#streams = streams;
    this.#fullBytes = this.#bytes = fullBytes;
  }

  /** Sets the window of streams, unless requests are waiting. */
  resize(bytes: number): void {
    if (this.#waitingCount > 0 || (bytes > this.#bytes && !this.#wasTooSmall)) return;
    this.#wasTooSmall = false;
    this.#announce(Math.min(bytes, this.#fullBytes));
  }

  /** The stream gets no window updates until {@link resume}. */
  withhold(stream: ReceivingStream): void {
    if (stream.isWithheld || stream.closed) return;
    stream.isWithheld = true;
    this.#waitingCount++;
    this.#wasTooSmall = true;
    this.#announce(Math.min(waitingWindowBytes, this.#fullBytes));
  }

  resume(stream: ReceivingStream): void {
    if (stream.isWithheld) this.#waitingCount--;
    stream.isWithheld = false;
  }

  /** Gives a stream its own window once it has used half of the reduced one. */
  extend(stream: ReceivingStream): void {
    if (this.#bytes === this.#fullBytes || 2 * stream.receivedBytes < this.#bytes) return;
    if (stream.extraWindow > 0 || stream.isWithheld || stream.receivedEnd) return;
    this.#wasTooSmall = true;
    stream.extraWindow = this.#fullBytes;
    this.#control.windowUpdate(stream.id, stream.extraWindow);
  }

  #announce(bytes: number): void {
    if (bytes === this.#bytes) return;
    const isReduced = bytes < this.#bytes;
    this.#bytes = bytes;
    this.#control.initialWindow(bytes);
    if (isReduced) for (const stream of this.#streams.all()) this.extend(stream);
  }
}
