/**
 * The HTTP/1.1 client. By default each request has its own connection, because most peer traffic uses long-lived
 * streams. Requests marked `isFrequent` reuse connections; see idle-connections.ts.
 */
import { asError } from "../base/errors.ts";
import type { Url } from "../base/url.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Address } from "../platform/address.ts";
import { NetworkError, type Connection } from "../platform/network.ts";
import type { Platform } from "../platform/platform.ts";
import { BodyReader, responseFraming } from "./body.ts";
import { encodeHead, HeadReader, HttpSyntaxError, type ResponseHead } from "./head.ts";
import { IdleConnections } from "./idle-connections.ts";

/** The User-Agent of all requests, including those to peers. */
export const userAgent = "quorate";

/** Opens a connection to the server at `url`, whose host and port are `address`. TLS supplies its own implementation. */
export type Dial = (url: Url, address: Address, timeoutMs: number) => Promise<Connection>;

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PUT";
  /** Scheme, host and port of a peer. */
  readonly base: Url;
  /** Path and query. If `base` is a proxy, the absolute URL. */
  readonly path: string;
  /** Defaults to the authority of `base`. */
  readonly host?: string | undefined;
  /** In addition to Host, User-Agent and the framing fields. */
  readonly fields: readonly (readonly [string, string])[];
  /** Sent with Content-Length. */
  readonly body?: Uint8Array | undefined;
  /** The caller writes a chunked body itself, starting in `connected`. */
  readonly streamsBody?: boolean | undefined;
  /**
   * The request may reuse a keep-alive connection, and its connection is kept for the next. Incompatible with
   * `streamsBody`.
   */
  readonly isFrequent?: boolean | undefined;
}

/** Callbacks for one request. Exactly one of `ended` and `failed` is called, as the last callback. */
export interface ResponseHandlers {
  /** The request headers are sent. With `streamsBody`, the caller may now write chunks to `connection`. */
  connected?(connection: Connection): void;
  head(head: ResponseHead): void;
  /** Borrowed until the call returns. */
  data(view: Uint8Array): void;
  ended(): void;
  failed(error: Error): void;
  /** The connection's write buffer has drained. */
  drained?(): void;
}

/** Opens connections and sends requests. */
export class HttpDialer {
  readonly clock: Clock;
  isClosed = false;
  readonly #dial: Dial;
  readonly #dialTimeoutMs: number;
  readonly #open = new Set<HttpExchange>();
  readonly #idle: IdleConnections;

  constructor(options: { platform: Platform; dialTimeoutMs: number; dial?: Dial | undefined }) {
    const { platform } = options;
    this.clock = platform.clock;
    this.#dialTimeoutMs = options.dialTimeoutMs;
    this.#idle = new IdleConnections(this.clock);
    this.#dial = options.dial ?? ((_url, address, timeoutMs) => platform.network.connect(address, { timeoutMs }));
  }

  send(request: HttpRequest, handlers: ResponseHandlers): HttpExchange {
    const exchange = new HttpExchange(request, handlers, this.clock, (self, reusable) => {
      this.#open.delete(self);
      if (reusable !== undefined) this.#idle.keep(request.base.toString(), reusable);
    });
    this.#open.add(exchange);
    const idle = request.isFrequent === true ? this.#idle.take(request.base.toString()) : undefined;
    if (idle !== undefined) {
      exchange.isReused = true;
      exchange.start(idle);
      return exchange;
    }
    this.#dial(request.base, addressOf(request.base), this.#dialTimeoutMs).then(
      (connection) => exchange.start(connection),
      (error: unknown) => exchange.fail(asError(error)),
    );
    return exchange;
  }

  /** Fails all in-flight requests, notifying their handlers, and stops keeping connections. */
  close(): void {
    this.isClosed = true;
    this.#idle.close();
    for (const exchange of this.#open) exchange.fail(new Error("stopped"));
  }
}

/**
 * From a peer, 403 and 410 mean that this member was removed and must stop. Unlike a proxy, a peer also sends its
 * cluster ID.
 */
function isDenialByProxy({ status, fields }: ResponseHead): boolean {
  return (status === 403 || status === 410) && !fields.has("x-etcd-cluster-id");
}

/** One request in flight. */
export class HttpExchange {
  /** Monotonic time of the last byte received, or of connecting if none was. */
  lastReceivedMs: number;
  /** The connection is reused, so it may have broken unnoticed. */
  isReused = false;
  readonly #request: HttpRequest;
  readonly #handlers: ResponseHandlers;
  readonly #clock: Clock;
  /** Called when the exchange ends, with the connection if it can be reused. */
  readonly #onFinished: (self: HttpExchange, reusable: Connection | undefined) => void;
  readonly #head = new HeadReader();
  #connection: Connection | undefined;
  #body: BodyReader | undefined;
  #timer: Timer | undefined;
  #isFinished = false;
  /** The connection can be reused after this response. */
  #isKeepAlive = false;

  constructor(
    request: HttpRequest,
    handlers: ResponseHandlers,
    clock: Clock,
    onFinished: (self: HttpExchange, reusable: Connection | undefined) => void,
  ) {
    this.#request = request;
    this.#handlers = handlers;
    this.#clock = clock;
    this.#onFinished = onFinished;
    this.lastReceivedMs = clock.monotonic();
  }

  /** The connection is not established yet. Dialing has its own timeout. */
  get isDialing(): boolean {
    return this.#connection === undefined;
  }

  start(connection: Connection): void {
    if (this.#isFinished) {
      connection.setHandlers({ data() {}, end() {}, drained() {}, closed() {} });
      connection.destroy();
      return;
    }
    this.#connection = connection;
    this.lastReceivedMs = this.#clock.monotonic();
    connection.setHandlers({
      data: this.#onData,
      end: this.#onEnd,
      drained: () => this.#handlers.drained?.(),
      closed: (error) => this.#onClosed(error),
    });
    connection.write(this.#requestBytes());
    this.#handlers.connected?.(connection);
  }

  /** Fails the request unless it ends within `ms` from now. Replaces an earlier timeout. */
  expireIn(ms: number, message: string): void {
    this.#timer?.cancel();
    this.#timer = this.#isFinished ? undefined : this.#clock.setTimer(() => this.fail(timedOut(message)), ms);
  }

  /** Aborts the request and calls the `failed` handler. */
  fail(error: Error): void {
    if (!this.cancel()) return;
    this.#handlers.failed(error);
  }

  /** Aborts the request without calling a handler. Returns false if it had already ended. */
  cancel(): boolean {
    if (this.#isFinished) return false;
    this.#finish(undefined);
    this.#connection?.destroy();
    return true;
  }

  #requestBytes(): Uint8Array {
    const { method, base, path, host = base.authority, fields, body, streamsBody } = this.#request;
    const all: (readonly [string, string])[] = [["Host", host], ["User-Agent", userAgent], ...fields];
    if (streamsBody === true) all.push(["Transfer-Encoding", "chunked"]);
    else if (body !== undefined || method === "POST") all.push(["Content-Length", String(body?.length ?? 0)]);
    const proxyFields = this.#connection?.proxyFields;
    const target = proxyFields === undefined ? path : `http://${base.authority}${path}`;
    const head = encodeHead(`${method} ${target} HTTP/1.1`, [...all, ...(proxyFields ?? [])]);
    return body === undefined ? head : Buffer.concat([head, body]);
  }

  readonly #onData = (chunk: Uint8Array): void => {
    if (this.#isFinished) return;
    this.lastReceivedMs = this.#clock.monotonic();
    try {
      let position = 0;
      while (this.#body === undefined) {
        position = this.#head.push(chunk, position);
        if (position < 0) return;
        this.#receiveHead(this.#head.response());
        if (this.#isFinished) return;
      }
      position = this.#body.push(chunk, position, this.#sink);
      if (!this.#body.done) return;
      if (this.#isKeepAlive && position === chunk.length) this.#endAndKeepAlive();
      else this.#end();
    } catch (error) {
      if (!(error instanceof HttpSyntaxError)) throw error; // a local bug, not a malformed response
      this.fail(error);
    }
  };

  readonly #sink = (view: Uint8Array): void => {
    if (!this.#isFinished) this.#handlers.data(view);
  };

  #receiveHead(head: ResponseHead): void {
    if (head.status < 200) return; // interim (1xx) response; the final response follows
    if (this.#connection?.proxyFields !== undefined && isDenialByProxy(head)) {
      this.fail(new NetworkError("EPROXY", `the proxy responded with status ${head.status}`));
      return;
    }
    this.#body = new BodyReader(responseFraming(head.status, head.fields));
    this.#isKeepAlive = this.#request.isFrequent === true && head.fields.get("connection")?.toLowerCase() !== "close";
    this.#handlers.head(head);
  }

  readonly #onEnd = (): void => {
    if (this.#body?.endsWithConnection === true) this.#end();
    else this.fail(new NetworkError("EOF", this.#body === undefined ? "EOF" : "unexpected EOF"));
  };

  #onClosed(error: NetworkError | undefined): void {
    if (this.#isFinished) return;
    if (error === undefined) this.#onEnd();
    else this.fail(error);
  }

  #end(): void {
    if (this.cancel()) this.#handlers.ended();
  }

  #endAndKeepAlive(): void {
    if (this.#isFinished) return;
    this.#finish(this.#connection);
    this.#handlers.ended();
  }

  #finish(reusable: Connection | undefined): void {
    this.#isFinished = true;
    this.#timer?.cancel();
    this.#onFinished(this, reusable);
  }
}

function timedOut(message: string): NetworkError {
  return new NetworkError("ETIMEDOUT", message);
}

/** The socket address of a peer URL. */
export function addressOf({ scheme, opaque, host, path, hostname, port }: Url): Address {
  if (scheme === "unix" || scheme === "unixs") return { path: opaque || host + path };
  return { host: hostname, port: port === "" ? (scheme === "https" ? 443 : 80) : Number(port) };
}
