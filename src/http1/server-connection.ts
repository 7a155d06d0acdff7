/**
 * The HTTP/1.1 server side of one connection. It handles requests sequentially. Each becomes an {@link Exchange}, which
 * responds immediately, later, or with a stream that takes over the connection.
 *
 * Like etcd's peer listener, it closes a connection that sends nothing for five seconds while input is expected. It
 * also closes a connection whose headers or body arrive too slowly.
 */
import { emptyBytes } from "../base/bytes.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Connection } from "../platform/network.ts";
import { connectionTimeoutMs, headBytesMax, headTimeoutMs, lingerBytesMax, lingerMs } from "./limits.ts";
import { BodyReader, requestFraming } from "./body.ts";
import { DripDetector } from "./drip-detector.ts";
import { encodeHead, HeadReader, HttpSyntaxError, statusText, type RequestHead } from "./head.ts";

/** Callbacks for a request body. */
export interface BodyHandlers {
  /** Borrowed until the call returns. */
  data(view: Uint8Array): void;
  end(): void;
  /** The connection broke before the body was complete. */
  failed(error: Error): void;
}

export type ExchangeHandler = (exchange: Exchange) => void;

export type HeaderFields = readonly (readonly [string, string])[];

export class Http1Connection {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #handler: ExchangeHandler;
  readonly #closed: (self: Http1Connection) => void;
  readonly #head = new HeadReader();
  readonly #body = new DripDetector();
  #exchange: Exchange | undefined;
  /** Pipelined bytes received after the current request. */
  #pipelined: Uint8Array = emptyBytes;
  #lastActivityMs: number;
  /** When the current request's headers began to arrive; undefined unless they are incomplete. */
  #headSinceMs: number | undefined;
  #isEnding = false;
  #droppedBytes = 0;
  #timer: Timer | undefined;

  constructor(options: {
    connection: Connection;
    clock: Clock;
    handler: ExchangeHandler;
    closed: (self: Http1Connection) => void;
  }) {
    this.#connection = options.connection;
    this.#clock = options.clock;
    this.#handler = options.handler;
    this.#closed = options.closed;
    this.#lastActivityMs = this.#clock.monotonic();
    this.#timer = this.#clock.setTicker(this.#checkTimeouts, connectionTimeoutMs / 5);
    this.#connection.setHandlers({
      data: (chunk) => this.receive(chunk),
      end: () => this.#onEnd(),
      drained: () => undefined,
      closed: () => this.#onClosed(),
    });
  }

  /** Handles received bytes, which are borrowed. */
  receive(chunk: Uint8Array): void {
    this.#lastActivityMs = this.#clock.monotonic();
    this.#body.received(chunk.length, this.#lastActivityMs);
    if (this.#isEnding) return this.#drop(chunk.length);
    try {
      if (this.#pipelined.length > 0) this.#bufferPipelined(chunk);
      else this.#consume(chunk);
    } catch (error) {
      if (!(error instanceof HttpSyntaxError)) throw error;
      this.#exchange?.abort(error);
      this.#reject(error);
    }
  }

  destroy(): void {
    this.#connection.destroy();
  }

  #consume(chunk: Uint8Array): void {
    let position = 0;
    while (position < chunk.length && !this.#isEnding) {
      if (this.#exchange === undefined) {
        this.#headSinceMs ??= this.#lastActivityMs;
        position = this.#head.push(chunk, position);
        if (position < 0) return;
        this.#headSinceMs = undefined;
        this.#begin(this.#head.request());
      }
      const exchange = this.#exchange;
      if (exchange === undefined) continue; // already responded to
      position = exchange.receive(chunk, position);
      if (position < chunk.length && this.#exchange === exchange)
        return this.#bufferPipelined(chunk.subarray(position));
    }
  }

  /** Buffers a pipelined request that arrived before the current response was sent. */
  #bufferPipelined(rest: Uint8Array): void {
    if (this.#pipelined.length + rest.length > headBytesMax) throw new HttpSyntaxError("too many requests ahead", 431);
    this.#pipelined = Buffer.concat([this.#pipelined, rest]);
  }

  #begin(head: RequestHead): void {
    if (head.minor > 0 && !head.fields.has("host")) throw new HttpSyntaxError("missing required Host header");
    const exchange = new Exchange(head, new BodyReader(requestFraming(head.fields)), this.#connection, {
      date: () => new Date(this.#clock.now()).toUTCString(),
      responded: (keepAlive) => this.#onResponded(keepAlive),
      detached: () => this.#detach(),
    });
    this.#exchange = exchange;
    this.#body.reset(this.#lastActivityMs);
    this.#handler(exchange);
  }

  #onResponded(keepAlive: boolean): void {
    this.#exchange = undefined;
    this.#lastActivityMs = this.#clock.monotonic();
    if (!keepAlive) return this.#end();
    if (this.#pipelined.length > 0) this.#clock.nextIteration(this.#handlePipelined); // not reentrantly from the handler's call to respond
  }

  readonly #handlePipelined = (): void => {
    const pipelined = this.#pipelined;
    this.#pipelined = emptyBytes;
    this.receive(pipelined);
  };

  /** A stream takes over the connection and its timeouts. */
  #detach(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#closed(this);
  }

  /** Responds to a malformed request as Go's net/http does. */
  #reject(error: HttpSyntaxError): void {
    const status = `${error.status} ${statusText(error.status)}`;
    const fields: HeaderFields = [
      ["Content-Type", "text/plain; charset=utf-8"],
      ["Connection", "close"],
    ];
    this.#connection.write(encodeHead(`HTTP/1.1 ${status}`, fields));
    this.#connection.write(Buffer.from(`${status}: ${error.message}`, "latin1"));
    this.#end();
  }

  #end(): void {
    this.#isEnding = true;
    this.#connection.end();
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(() => this.#connection.destroy(), lingerMs);
  }

  /** The client keeps sending after its response, or before reading it. */
  #drop(count: number): void {
    this.#droppedBytes += count;
    if (this.#droppedBytes > lingerBytesMax) this.#connection.pause();
  }

  #onEnd(): void {
    const exchange = this.#exchange;
    if (exchange === undefined || !exchange.isComplete) {
      exchange?.abort(new Error("unexpected EOF"));
      this.#connection.destroy();
    }
    // Otherwise the client has sent everything and waits for the response.
  }

  #onClosed(): void {
    this.#timer?.cancel();
    this.#exchange?.abort(new Error("connection closed"));
    this.#exchange = undefined;
    this.#closed(this);
  }

  /** Idle time counts while the server is waiting for input, and while the client is not reading the response. */
  readonly #checkTimeouts = (): void => {
    const exchange = this.#exchange;
    const isWaitingForServer = exchange !== undefined && (exchange.isComplete || exchange.isPaused);
    const nowMs = this.#clock.monotonic();
    if (isWaitingForServer && this.#connection.waitingBytes === 0) this.#lastActivityMs = nowMs;
    const isIdle = nowMs - this.#lastActivityMs > connectionTimeoutMs;
    const isDripping = this.#headSinceMs !== undefined && nowMs - this.#headSinceMs > headTimeoutMs;
    if (exchange === undefined || isWaitingForServer) this.#body.reset(nowMs);
    if (isIdle || isDripping || this.#body.isDripping(nowMs)) this.#connection.destroy();
  };
}

interface ExchangeOwner {
  date(): string;
  responded(keepAlive: boolean): void;
  detached(): void;
}

/** One request and its response. Respond exactly once, with {@link respond} or {@link stream}. */
export class Exchange {
  readonly method: string;
  /** Without the query; always starts with `/`. */
  readonly path: string;
  /** With its `?`; empty without one. */
  readonly query: string;
  /** HTTP/1.0, which has no chunked encoding and no persistent connections. */
  readonly isHttp10: boolean;
  isPaused = false;
  readonly #head: RequestHead;
  readonly #reader: BodyReader;
  readonly #connection: Connection;
  readonly #owner: ExchangeOwner;
  #body: BodyHandlers | undefined;
  #aborted: Error | undefined;
  #hasResponded = false;

  constructor(head: RequestHead, reader: BodyReader, connection: Connection, owner: ExchangeOwner) {
    this.#head = head;
    this.method = head.method;
    const [path, query] = splitTarget(head.target);
    this.path = path;
    this.query = query;
    this.isHttp10 = head.minor === 0;
    this.#reader = reader;
    this.#connection = connection;
    this.#owner = owner;
  }

  /** The body has arrived. */
  get isComplete(): boolean {
    return this.#reader.done;
  }

  /** @param name - lowercase. */
  field(name: string): string | undefined {
    return this.#head.fields.get(name);
  }

  /** Starts reading the body. Call it synchronously in the handler, or the body is discarded. */
  readBody(handlers: BodyHandlers): void {
    this.#body = handlers;
    if (!this.#reader.done && this.field("expect")?.toLowerCase() === "100-continue") {
      this.#connection.write(encodeHead("HTTP/1.1 100 Continue", []));
    }
    if (this.#reader.done) handlers.end();
  }

  /** Pauses the connection when the body arrives faster than it can be stored. */
  pause(): void {
    this.isPaused = true;
    this.#connection.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.#connection.resume();
  }

  /** Responds with a complete body. Ignored if the client has disconnected. */
  respond(status: number, fields: HeaderFields, body: Uint8Array = emptyBytes): void {
    if (this.#hasResponded || this.#aborted !== undefined) return;
    this.#hasResponded = true;
    // If the request body has not been read completely, the connection is closed.
    const keepAlive = this.#reader.done && !this.isHttp10 && this.field("connection")?.toLowerCase() !== "close";
    const all: (readonly [string, string])[] = [...fields, ["Date", this.#owner.date()]];
    if (status !== 204) all.push(["Content-Length", String(body.length)]);
    if (!keepAlive) all.push(["Connection", "close"]);
    const head = encodeHead(`HTTP/1.1 ${status} ${statusText(status)}`, all);
    this.#connection.write(this.method === "HEAD" ? head : Buffer.concat([head, body]));
    if (this.isPaused) this.resume();
    this.#owner.responded(keepAlive);
  }

  /**
   * Responds with 200 and an open-ended chunked body. The caller takes ownership of the connection and must limit the
   * number of such connections.
   */
  stream(fields: HeaderFields): Connection {
    this.#hasResponded = true;
    const all = [...fields, ["Date", this.#owner.date()], ["Transfer-Encoding", "chunked"]] as const;
    this.#owner.detached();
    if (this.#connection.slot !== undefined) this.#connection.slot.isExempt = true;
    this.#connection.write(encodeHead("HTTP/1.1 200 OK", all as HeaderFields));
    return this.#connection;
  }

  /** Called by the connection with body bytes from `position` on. Returns the offset after the bytes consumed. */
  receive(chunk: Uint8Array, position: number): number {
    if (this.#reader.done) return position;
    const end = this.#reader.push(chunk, position, this.#sink);
    if (this.#reader.done && !this.#hasResponded) this.#body?.end();
    return end;
  }

  readonly #sink = (view: Uint8Array): void => {
    if (!this.#hasResponded) this.#body?.data(view);
  };

  /** Called by the connection when the client has disconnected. */
  abort(error: Error): void {
    if (this.#hasResponded || this.#aborted !== undefined) return;
    this.#aborted = error;
    if (!this.#reader.done) this.#body?.failed(error);
  }
}

/** Path and query. */
function splitTarget(target: string): [string, string] {
  const path = target.startsWith("/") ? target : target.replace(/^[a-z]+:\/\/[^/]*/i, "");
  const query = path.indexOf("?");
  const bare = query < 0 ? path : path.slice(0, query);
  return [bare === "" ? "/" : bare, query < 0 ? "" : path.slice(query)];
}
