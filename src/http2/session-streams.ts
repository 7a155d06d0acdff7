/**
 * The stream states of a connection: open, recently closed, or idle (RFC 9113 section 5.1.1). Clients open odd
 * identifiers in increasing order. Even identifiers are never used, because there is no server push.
 */
import { createCounter } from "../base/counter.ts";
import { maxStreamId } from "./frame.ts";
import { ClosedStreams } from "./closed-streams.ts";
import type { Http2Stream } from "./stream.ts";
import { StreamTable } from "./stream-table.ts";

export class SessionStreams {
  readonly open = new StreamTable();
  readonly closed = new ClosedStreams();
  /** The highest stream identifier that the peer has opened. */
  lastPeerId = 0;
  /** The number of streams that either side has opened so far. */
  openedCount = 0;
  /** The last stream identifier of the GOAWAY that was sent. Higher streams are ignored. */
  acceptUpTo = maxStreamId;
  readonly #isServer: boolean;
  readonly #ids = createCounter("streamId", 1);

  constructor({ isServer }: { isServer: boolean }) {
    this.#isServer = isServer;
  }

  /** False when a client has used up its identifiers. */
  get hasIds(): boolean {
    return this.#ids.next < maxStreamId;
  }

  /** The identifier for a client's next stream. */
  takeId(): number {
    const id = this.#ids.next;
    this.#ids.next += 2;
    this.openedCount++;
    return id;
  }

  /** Whether the stream is in the "idle" state: it has not been opened. */
  isIdle(id: number): boolean {
    const isClientInitiated = id % 2 === 1;
    if (this.#isServer) return isClientInitiated ? id > this.lastPeerId : true;
    return isClientInitiated ? id >= this.#ids.next : id > this.lastPeerId;
  }

  /** @param reset - this endpoint reset the stream, so frames in flight for it are ignored. */
  close(stream: Http2Stream, reset: boolean): void {
    stream.closed = true;
    this.open.delete(stream);
    this.closed.add(stream.id, reset);
  }
}
