/**
 * The request and response interfaces of an HTTP handler. node:http's objects satisfy them for HTTP/1.1;
 * http2-handlers.ts implements them for HTTP/2 streams.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { TlsIdentity } from "../platform/network.ts";

export type Handler = (request: HandlerRequest, response: HandlerResponse, url: URL, tls?: TlsIdentity) => void;

export interface HandlerRequest {
  /**
   * The HTTP/1 version. Undefined for an HTTP/2 stream, whose body is dropped unless the handler listens immediately.
   */
  readonly httpVersion?: string | undefined;
  readonly method?: string | undefined;
  /** The raw request target. */
  readonly url?: string | undefined;
  /** Names are in lower case. `host` is also set for HTTP/2. */
  readonly headers: IncomingHttpHeaders;
  readonly socket: {
    readonly remoteAddress?: string | undefined;
    readonly remotePort?: number | undefined;
    /** Only for HTTP/1, whose responses cannot be aborted separately. */
    destroy?(): unknown;
  };
  /** @param listener - receives and owns the chunks of the body; without one the body is dropped. */
  on(event: "data", listener: (chunk: Buffer) => void): unknown;
  on(event: "end", listener: () => void): unknown;
  /** Applies backpressure to the client. Data in flight may still be delivered. */
  pause(): unknown;
  resume(): unknown;
}

export interface HandlerResponse {
  setHeader(name: string, value: string): unknown;
  writeHead(status: number, headers?: Record<string, string | number>): unknown;
  /** @returns false under backpressure; `drain` follows. */
  write(body: string | Uint8Array): boolean;
  end(body?: string | Uint8Array): unknown;
  /** Aborts the response. */
  destroy(error?: Error): unknown;
  /** True for HTTP/1.1, where a body without a Content-Length is sent in chunks. */
  readonly useChunkedEncodingByDefault?: boolean;
  /** Whether `write` adds the framing of a chunk. */
  chunkedEncoding?: boolean;
  /** Set by a handler that charges {@link writableLength} to the client budget itself. */
  isCharged?: boolean;
  /** Bytes buffered for the client. */
  readonly writableLength: number;
  /** @param event - `close` is emitted once, when the response is complete or the client disconnects. */
  on(event: "drain" | "close", listener: () => void): unknown;
}
