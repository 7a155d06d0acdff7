/** A gRPC client over one HTTP/2 connection, with promises and async iterables. Used by the CLIs and the client library. */
import { Http2Client, PreparedHeaders, type Retirement } from "../http2/client.ts";
import type { HeaderPair } from "../http2/hpack-encoder.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Connection, NetworkError } from "../platform/network.ts";
import { Code } from "../wire/errors.ts";
import { CallStream, type ClientStream } from "./call-stream.ts";
import { ClientCall, type ClientCallEvents } from "./client-call.ts";
import { GrpcError } from "./status.ts";
import { formatTimeout } from "./timeout.ts";

export interface GrpcClientOptions {
  readonly clock: Clock;
  /** `:authority`, such as `127.0.0.1:2379`. */
  readonly authority: string;
  /** The connection uses TLS. */
  readonly isSecure?: boolean;
  /** Default `quorate`. */
  readonly userAgent?: string;
  /** Largest message accepted; default 2147483647 as in etcd's client. */
  readonly maxReceiveBytes?: number;
  /** Largest message sent; default 2 MiB as in etcd's client. */
  readonly maxSendBytes?: number;
  /** Ping an idle connection after this long; default 0 = never. */
  readonly keepaliveTimeMs?: number;
  /** Close the connection if a ping is not acknowledged within this time; default 20000. */
  readonly keepaliveTimeoutMs?: number;
  /** Also ping while no call is open, which servers may treat as abuse. Default false. */
  readonly pingsWithoutCalls?: boolean;
  /**
   * A unary call that ends with REFUSED_STREAM counts as unsent only if the peer is a quorate server. HAProxy in HTTP/2 mode also
   * refuses a request that it has forwarded, if it loses the member before the response. GOAWAY is reliable there.
   * Default false, as in grpc-go.
   */
  readonly distrustsRefusals?: boolean;
}

/** Custom request headers. Names are lowercase and values are byte strings. */
export type Metadata = Readonly<Record<string, string>>;

export interface CallOptions {
  readonly metadata?: Metadata;
  readonly signal?: AbortSignal;
  /** Sent as `grpc-timeout` and also enforced by the client. */
  readonly timeoutMs?: number;
  /** Sent as `grpc-timeout`, but left to the caller to enforce. Calls with the same value share their header block. */
  readonly advertisedTimeoutMs?: number | undefined;
  /** Replaces the connection's limit. */
  readonly maxReceiveBytes?: number | undefined;
  /** The call changes no data, so it is exempt from {@link GrpcClientOptions.distrustsRefusals}. */
  readonly changesNothing?: boolean;
}

export interface StartedCall {
  /** False while the call waits for the server's stream limit. */
  readonly isSent: boolean;
  /** Whether a part of a response has arrived. */
  isReceiving(): boolean;
  /** Fails the call with Canceled, unless it has ended. */
  cancel(): void;
}

export type { ClientStream };

const defaultMaxBytes = 0x7fff_ffff;
const defaultMaxSendBytes = 2 * 1024 * 1024;
const defaultKeepaliveTimeoutMs = 20_000;
/** grpc-go's lower bound for a client's keepalive time. */
const minKeepaliveTimeMs = 10_000;
/** The number of paths whose headers are cached. */
const maxPreparedPaths = 256;

export class GrpcClient {
  /**
   * Resolves when the server's first SETTINGS frame arrives: it speaks HTTP/2 and, with TLS, has accepted the client
   * certificate.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves when the open connection stops taking calls: after GOAWAY, a refused stream, the last stream identifier, or
   * {@link retire}. Its calls continue, and it closes after the last. The holder must open a new connection.
   */
  readonly retired: Promise<Retirement>;
  /** Resolves when the connection has closed, with the network error if there was one. */
  readonly closed: Promise<NetworkError | undefined>;
  readonly #client: Http2Client;
  readonly #options: GrpcClientOptions;
  readonly #userAgent: string;
  readonly #maxReceiveBytes: number;
  readonly #maxSendBytes: number;
  /** The headers of the last call, by path. They are reused for the same metadata object. */
  readonly #prepared = new Map<
    string,
    { metadata: Metadata | undefined; timeoutMs: number | undefined; headers: PreparedHeaders }
  >();
  /** Calls that wait for the server's stream limit. */
  readonly #waiting: (() => void)[] = [];
  #isStartingWaiting = false;
  #keepalive: Timer | undefined = undefined;
  #pingSentMs = 0;
  #onReady: () => void = () => undefined;
  #onRetired: (retirement: Retirement) => void = () => undefined;
  #onClosed: (error: NetworkError | undefined) => void = () => undefined;

  /** Takes ownership of `connection` and sets its handlers. */
  constructor(connection: Connection, options: GrpcClientOptions) {
    this.#options = options;
    this.#userAgent = options.userAgent ?? "quorate";
    this.#maxReceiveBytes = options.maxReceiveBytes ?? defaultMaxBytes;
    this.#maxSendBytes = options.maxSendBytes ?? defaultMaxSendBytes;
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    this.ready = new Promise((resolve) => {
      this.#onReady = resolve;
    });
    this.retired = new Promise((resolve) => {
      this.#onRetired = resolve;
    });
    this.#client = new Http2Client(connection, {
      clock: options.clock,
      onSettings: () => {
        this.#onReady();
        this.#startWaiting();
      },
      onPong: () => {
        this.#pingSentMs = 0;
      },
      onRetired: (retirement) => {
        this.#onRetired(retirement);
        this.#startWaiting();
      },
      onClosed: (error) => this.#connectionClosed(error),
    });
    const keepaliveMs = options.keepaliveTimeMs ?? 0;
    if (keepaliveMs > 0) {
      const periodMs = Math.max(keepaliveMs, minKeepaliveTimeMs);
      this.#keepalive = options.clock.setTicker(() => this.#checkAlive(periodMs), 1000);
    }
  }

  /** False once the connection is closed or {@link retired}. */
  get usable(): boolean {
    return this.#client.usable;
  }

  /** The monotonic time at which the last bytes arrived. */
  get lastReceivedMs(): number {
    return this.#client.session.lastReceivedMs;
  }

  /** Closes the connection after its last call. New calls, and calls that wait for the stream limit, fail as unsent. */
  retire(reason: string): void {
    this.#client.retire({ reason, isRoutine: false });
  }

  /** Closes the connection immediately. In-flight calls fail with Unavailable. */
  close(): void {
    this.#client.session.destroy();
  }

  /** One request, one owned response. Rejects with `GrpcError`. */
  unary(path: string, request: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    return new Promise((resolve, reject) => void this.startUnary(path, request, options, resolve, reject));
  }

  /** Like {@link unary}, with callbacks. Exactly one of them is called, possibly before this returns. */
  startUnary(
    path: string,
    request: Uint8Array,
    options: CallOptions,
    resolve: (response: Uint8Array) => void,
    reject: (error: GrpcError) => void,
  ): StartedCall {
    let response: Uint8Array | undefined;
    let open: ClientCall | undefined;
    return this.#open(path, options, {
      holdWindow: false,
      events: {
        message(message) {
          response = message;
        },
        ended: (error) => {
          if (error !== undefined)
            reject(open?.isRefused === true && options.changesNothing !== true ? this.#refusal(error) : error);
          else if (response === undefined) {
            const text = "cardinality violation: received no response message from non-server-streaming RPC";
            reject(new GrpcError(Code.Internal, text));
          } else resolve(response);
        },
        drained() {
          // A unary call has no further message to send.
        },
      },
      opened: (call) => {
        open = call;
        if (request.length > this.#maxSendBytes) call.abort(this.#tooLarge(request.length));
        else call.send(request, true);
      },
    });
  }

  /**
   * Like {@link startUnary}, for a bidirectional method. The stream is half-closed only after the response, because etcd's
   * gRPC proxy drops the responses of a half-closed stream.
   */
  startExchange(
    path: string,
    request: Uint8Array,
    options: CallOptions,
    resolve: (response: Uint8Array) => void,
    reject: (error: GrpcError) => void,
  ): StartedCall {
    let open: ClientCall | undefined;
    let hasResponse = false;
    return this.#open(path, options, {
      holdWindow: false,
      events: {
        message(message) {
          if (hasResponse) return;
          hasResponse = true;
          open?.halfClose();
          resolve(message);
        },
        ended(error) {
          if (!hasResponse) reject(error ?? new GrpcError(Code.Unavailable, "the stream ended without a response"));
        },
        drained() {
          // There is no further message to send.
        },
      },
      opened(call) {
        open = call;
        call.send(request, false);
      },
    });
  }

  /** A bidirectional or server-streaming call. */
  stream(path: string, options: CallOptions = {}): ClientStream {
    const stream = new CallStream((size) => (size > this.#maxSendBytes ? this.#tooLarge(size) : undefined));
    this.#open(path, options, { holdWindow: true, events: stream, opened: (call) => stream.attach(call) });
    return stream;
  }

  #refusal(error: GrpcError): GrpcError {
    const isTrusted = this.#options.distrustsRefusals !== true || this.#client.session.peer.refusesOnlyUnprocessed;
    return isTrusted ? error : new GrpcError(error.code, error.message);
  }

  #tooLarge(size: number): GrpcError {
    return new GrpcError(
      Code.ResourceExhausted,
      `trying to send message larger than max (${size} vs. ${this.#maxSendBytes})`,
    );
  }

  #open(path: string, options: CallOptions, opening: OpenOptions): StartedCall {
    const { signal, timeoutMs } = options;
    const { clock } = this.#options;
    const deadlineMs = timeoutMs === undefined ? undefined : clock.monotonic() + timeoutMs;
    let call: ClientCall | undefined;
    let timer: Timer | undefined;
    let settled = false;
    const { events } = opening;
    const ended = (error: GrpcError | undefined): void => {
      if (settled) return;
      settled = true;
      timer?.cancel();
      signal?.removeEventListener("abort", aborted);
      // The stream limit is respected, so the server has another reason to refuse a stream, which may last.
      if (error?.isUnsent === true) this.retire(error.message);
      events.ended(error);
      this.#startWaiting();
    };
    const abort = (error: GrpcError): void => {
      if (call === undefined) ended(error);
      else call.abort(error);
    };
    const aborted = (): void => abort(new GrpcError(Code.Canceled, "context canceled"));
    const started = { isSent: false, isReceiving: () => call?.isReceiving === true, cancel: aborted };
    if (signal?.aborted === true) {
      aborted();
      return started;
    }
    signal?.addEventListener("abort", aborted, { once: true });
    if (timeoutMs !== undefined) {
      timer = clock.setTimer(
        () => abort(new GrpcError(Code.DeadlineExceeded, "context deadline exceeded")),
        Math.max(0, timeoutMs),
      );
    }
    const start = (): void => {
      if (settled) return;
      if (!this.usable) {
        const reason = this.#client.goAwayReason || "the connection is closed";
        ended(new GrpcError(Code.Unavailable, reason, { isUnsent: true }));
        return;
      }
      call = new ClientCall(this.#client.session, {
        maxReceiveBytes: options.maxReceiveBytes ?? this.#maxReceiveBytes,
        holdWindow: opening.holdWindow,
        events: { message: (message) => events.message(message), ended, drained: () => events.drained() },
      });
      const remainingMs = deadlineMs === undefined ? undefined : deadlineMs - clock.monotonic();
      this.#client.sendRequest(
        call,
        this.#headers(path, options.metadata, remainingMs ?? options.advertisedTimeoutMs),
        false,
      );
      started.isSent = true;
      opening.opened(call);
    };
    if (this.#client.canOpenStream || !this.usable) start();
    else this.#waiting.push(start);
    return started;
  }

  #headers(path: string, metadata: Metadata | undefined, timeoutMs: number | undefined): PreparedHeaders {
    const cached = this.#prepared.get(path);
    if (cached !== undefined && cached.metadata === metadata && cached.timeoutMs === timeoutMs) return cached.headers;
    const fields: HeaderPair[] = [
      [":method", "POST"],
      [":scheme", this.#options.isSecure === true ? "https" : "http"],
      [":path", path],
      [":authority", this.#options.authority],
      ["content-type", "application/grpc"],
      ["user-agent", this.#userAgent],
      ["te", "trailers"],
    ];
    if (timeoutMs !== undefined) fields.push(["grpc-timeout", formatTimeout(timeoutMs)]);
    for (const [name, value] of Object.entries(metadata ?? {})) fields.push([name, value]);
    const headers = new PreparedHeaders(fields);
    if (this.#prepared.size < maxPreparedPaths) this.#prepared.set(path, { metadata, timeoutMs, headers });
    return headers;
  }

  #startWaiting(): void {
    // A call that fails at once would otherwise start the next from its own stack frame.
    if (this.#isStartingWaiting) return;
    this.#isStartingWaiting = true;
    try {
      while (this.#waiting.length > 0 && (this.#client.canOpenStream || !this.usable)) this.#waiting.shift()!();
    } finally {
      this.#isStartingWaiting = false;
    }
  }

  #checkAlive(periodMs: number): void {
    const { session } = this.#client;
    const nowMs = this.#options.clock.monotonic();
    if (session.lastReceivedMs >= this.#pingSentMs) this.#pingSentMs = 0;
    if (this.#pingSentMs > 0) {
      const timeoutMs = this.#options.keepaliveTimeoutMs ?? defaultKeepaliveTimeoutMs;
      if (nowMs - this.#pingSentMs >= timeoutMs) session.destroy();
    } else if (
      (session.streamCount > 0 || this.#options.pingsWithoutCalls === true) &&
      nowMs - session.lastReceivedMs >= periodMs
    ) {
      // By default only while a call is open, because servers count other pings as abuse.
      this.#pingSentMs = nowMs;
      session.ping(1);
    }
  }

  #connectionClosed(error: NetworkError | undefined): void {
    this.#keepalive?.cancel();
    this.#startWaiting();
    this.#onClosed(error);
  }
}

interface OpenOptions {
  readonly holdWindow: boolean;
  readonly events: ClientCallEvents;
  /** Called after the request headers are sent. */
  opened(call: ClientCall): void;
}
