/**
 * HTTP handlers over HTTP/2: adapts a non-gRPC stream to a handler's request and response. This applies only with TLS,
 * where ALPN also selects HTTP/2 for browsers, probes and load balancers. As in etcd, cleartext HTTP/2 is always gRPC.
 *
 * A connection carries many concurrent requests, so the memory of each is charged to its stream
 * (`Http2Session.hold`), with the same limits as gRPC calls.
 */
import type { IncomingHttpHeaders } from "node:http";
import { Buffer } from "node:buffer";
import { emptyBytes } from "../base/bytes.ts";
import type { HttpStreamStart, HttpStreams } from "../grpc/http-streams.ts";
import { ErrorCode } from "../http2/error-code.ts";
import type { HeaderList } from "../http2/hpack-decoder.ts";
import { Http2Stream } from "../http2/stream.ts";
import type { Timer } from "../platform/clock.ts";
import type { HandlerRequest, HandlerResponse } from "./handler.ts";
import type { HttpServer } from "./server.ts";

/** `write` returns false when more than this is queued on the stream. */
const highWaterMarkBytes = 64 * 1024;
/**
 * A response may complete before its request. The rest of the request has this long to arrive before the stream is
 * reset, because clients such as curl treat a reset that arrives with the response as a failure.
 */
const lingerMs = 1000;

/** @returns an adapter that routes a connection's streams to this server's handlers. */
export function http2Handlers(server: HttpServer): HttpStreams {
  return {
    open(start: HttpStreamStart): void {
      const stream = new HttpStream(start);
      start.session.register(stream);
      stream.updateHeldBytes();
      if (stream.closed) return;
      const expects = stream.request.headers.expect?.toLowerCase() === "100-continue";
      if (expects && !start.receivedEnd) start.sendHeaders(100, []);
      server.serve(stream.request, stream, start.session.connection.tls);
      if (start.receivedEnd) stream.onHeaders();
    },
  };
}

/** A request's headers and the listeners for its body. */
class Http2Request implements HandlerRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: HandlerRequest["socket"];
  #onData: ((chunk: Buffer) => void) | undefined;
  #onEnd: (() => void) | undefined;
  readonly #stream: HttpStream;
  #isPaused = false;
  /** Bytes received while paused, for which the client has not been granted new window. */
  #withheldBytes = 0;

  constructor({ list, method, path, session }: HttpStreamStart, stream: HttpStream) {
    this.#stream = stream;
    const { remote } = session.connection;
    this.method = method;
    this.url = path;
    this.headers = headersOf(list);
    this.socket = "host" in remote ? { remoteAddress: remote.host, remotePort: remote.port } : {};
  }

  on(event: "data" | "end", listener: ((chunk: Buffer) => void) | (() => void)): void {
    if (event === "data") this.#onData = listener;
    else this.#onEnd = listener as () => void;
  }

  get withheldBytes(): number {
    return this.#withheldBytes;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.consumed(this.#withheldBytes);
    this.#withheldBytes = 0;
    this.#stream.updateHeldBytes();
  }

  consumed(size: number): void {
    if (this.#isPaused) this.#withheldBytes += size;
    else this.#stream.session.consumed(this.#stream, size);
  }

  /** Passes a copy of the bytes to the `data` listener. */
  receive(bytes: Uint8Array, start: number, end: number): void {
    this.#onData?.(Buffer.from(bytes.subarray(start, end)));
  }

  finish(): void {
    this.#onEnd?.();
  }
}

/** An HTTP/2 stream that carries a response. */
class HttpStream extends Http2Stream implements HandlerResponse {
  readonly request: Http2Request;
  readonly #start: HttpStreamStart;
  readonly #isHead: boolean;
  /** Names in lower case. */
  readonly #headers = new Map<string, string>();
  #areHeadersSent = false;
  /** The handler has ended its response. */
  #isEnded = false;
  /** The response is complete or aborted. */
  #isClosed = false;
  #needsDrain = false;
  #lingerTimer: Timer | undefined;
  readonly #headerBytes: number;
  #onDrain: (() => void) | undefined;
  readonly #onClose: (() => void)[] = [];

  constructor(start: HttpStreamStart) {
    super(start.session, start.id, start.receivedEnd);
    this.#start = start;
    this.#isHead = start.method === "HEAD";
    this.request = new Http2Request(start, this);
    this.#headerBytes = sizeOf(start.list);
  }

  override get path(): string {
    return this.request.url.split("?")[0];
  }

  // ---- Called by the handler ------------------------------------------------------------------------------------

  setHeader(name: string, value: string): void {
    this.#headers.set(name.toLowerCase(), value);
  }

  writeHead(status: number, headers: Record<string, string | number> = {}): void {
    if (this.#areHeadersSent || this.#isClosed) return;
    this.#areHeadersSent = true;
    for (const [name, value] of Object.entries(headers)) this.setHeader(name, String(value));
    if (!this.#headers.has("date")) this.setHeader("date", new Date(this.#start.clock.now()).toUTCString());
    this.#start.sendHeaders(status, [...this.#headers]);
  }

  write(body: string | Uint8Array): boolean {
    if (this.#isClosed || this.#isEnded) return true;
    this.writeHead(200);
    if (this.#isHead) return true;
    this.session.enqueue(this, typeof body === "string" ? Buffer.from(body) : body);
    this.session.pumpStream(this);
    this.#needsDrain = this.queuedBytes > highWaterMarkBytes;
    return !this.#needsDrain;
  }

  end(body: string | Uint8Array = emptyBytes): void {
    if (this.#isClosed || this.#isEnded) return;
    if (body.length > 0) this.write(body);
    else this.writeHead(200);
    if (this.#isClosed) return; // the write detected a broken connection
    this.#isEnded = true;
    if (this.queuedBytes === 0) this.#finish();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.session.resetStream(this, ErrorCode.internalError);
    this.#close();
  }

  get writableLength(): number {
    return this.queuedBytes;
  }

  on(event: "drain" | "close", listener: () => void): void {
    if (event === "drain") this.#onDrain = listener;
    else this.#onClose.push(listener);
  }

  updateHeldBytes(): void {
    const heldBytes = this.#isClosed ? 0 : this.#headerBytes + this.request.withheldBytes;
    this.session.hold(this, heldBytes - this.heldBytes);
  }

  // ---- Called by the session ------------------------------------------------------------------------------------

  onData(bytes: Uint8Array, start: number, end: number, endStream: boolean): void {
    this.request.consumed(end - start);
    this.updateHeldBytes();
    if (end > start && !this.#isEnded) this.request.receive(bytes, start, end);
    if (endStream) this.onHeaders();
  }

  /** The request is complete; trailers are ignored. */
  onHeaders(): void {
    this.#lingerTimer?.cancel();
    if (!this.#isClosed) this.request.finish();
  }

  onQueueEmpty(): void {
    if (this.#isClosed) return;
    if (this.#isEnded) {
      this.#finish();
    } else if (this.#needsDrain) {
      this.#needsDrain = false;
      this.#onDrain?.();
    }
  }

  onAborted(): void {
    this.#lingerTimer?.cancel();
    this.#close();
  }

  #finish(): void {
    const { session } = this;
    session.beginData(this, 0, true);
    if (this.receivedEnd) session.finished(this);
    else this.#lingerTimer = this.#start.clock.setTimer(() => session.finished(this), lingerMs);
    this.#close();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.updateHeldBytes();
    for (const listener of this.#onClose.splice(0)) listener();
  }
}

/** Converts headers as node:http does: repeated fields are joined, and `:authority` becomes `host`. */
function headersOf(list: HeaderList): IncomingHttpHeaders {
  const headers: Record<string, string> = {};
  for (let index = 0; index < list.count; index++) {
    const { name, value } = list.fields[index];
    if (name === ":authority") headers["host"] = value;
    if (name.startsWith(":")) continue;
    const earlier = headers[name];
    if (earlier === undefined) headers[name] = value;
    else if (!singletonHeaders.has(name)) headers[name] = `${earlier}${name === "cookie" ? "; " : ", "}${value}`;
  }
  return headers;
}

function sizeOf(list: HeaderList): number {
  let size = 0;
  for (let index = 0; index < list.count; index++) size += list.fields[index].size;
  return size;
}

/** As in node:http, repeats of these headers are dropped. */
const singletonHeaders = new Set(["authorization", "content-length", "content-type", "host", "origin", "user-agent"]);
