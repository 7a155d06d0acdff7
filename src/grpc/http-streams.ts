/** The interface through which the gRPC server passes non-gRPC streams to HTTP handlers on the same connection. */
import type { HeaderList } from "../http2/hpack-decoder.ts";
import type { HeaderPair } from "../http2/hpack-encoder.ts";
import type { Http2Session } from "../http2/session.ts";
import type { Clock } from "../platform/clock.ts";

export interface HttpStreams {
  /** Handles a new stream; the implementation registers its stream object with the session. */
  open(start: HttpStreamStart): void;
}

/** The parsed request and the connection state that the new stream needs. */
export interface HttpStreamStart {
  readonly session: Http2Session;
  readonly id: number;
  readonly receivedEnd: boolean;
  readonly method: string;
  readonly path: string;
  /** Valid until `open` returns. */
  readonly list: HeaderList;
  readonly clock: Clock;
  /** Sends the response headers. @param fields - with lowercase names. */
  sendHeaders(status: number, fields: readonly HeaderPair[]): void;
}
