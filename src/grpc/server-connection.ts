/** One client connection of a gRPC server: routes new streams to methods, and handles keepalive and graceful shutdown. */
import { ErrorCode } from "../http2/error-code.ts";
import { maxStreamId } from "../http2/frame.ts";
import type { HeaderList } from "../http2/hpack-decoder.ts";
import type { InputBudget } from "../http2/input.ts";
import type { Http2Limits } from "../http2/limits.ts";
import type { BufferPool, FlushQueue } from "../http2/output.ts";
import type { SharedSending } from "../http2/send-scheduler.ts";
import { Http2Session } from "../http2/session.ts";
import type { SessionOwner } from "../http2/session-owner.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Connection } from "../platform/network.ts";
import { Code } from "../wire/errors.ts";
import type {
  BidiHandler,
  HandledListener,
  MethodStats,
  SentListener,
  ServerStreamHandler,
  UnaryHandler,
} from "./calls.ts";
import type { DeadlineQueue } from "./deadline-queue.ts";
import type { HttpStreams } from "./http-streams.ts";
import { PingPolicy } from "./ping-policy.ts";
import { RequestHeaders, contentSubtype } from "./request-headers.ts";
import { type HttpStatus, ResponseBlocks } from "./response-blocks.ts";
import type { CallStart, ServerCall } from "./server-call.ts";
import { encodeMessage } from "./status.ts";
import { BidiServerCall, ServerStreamServerCall } from "./stream-call.ts";
import { parseTimeout } from "./timeout.ts";
import { UnaryServerCall } from "./unary-call.ts";

/** A method and its handler, by type. */
export type Route =
  | { readonly type: "unary"; readonly stats: MethodStats; readonly handler: UnaryHandler }
  | { readonly type: "server_stream"; readonly stats: MethodStats; readonly handler: ServerStreamHandler }
  | { readonly type: "bidi_stream"; readonly stats: MethodStats; readonly handler: BidiHandler };

/** The protocols that a connection serves. */
export interface ConnectionService {
  /** Handles non-gRPC requests. Without a `ConnectionService` they are rejected as grpc-go does. */
  readonly httpStreams: HttpStreams;
  /** If false, gRPC requests are also passed to the HTTP handlers, which have no route for them. */
  readonly servesGrpc: boolean;
  /** Applies the {@link PingPolicy}. Default false: etcd serves such a connection with net/http, which has none. */
  readonly limitsPings?: boolean | undefined;
}

/** What the connections of one server share. */
export interface ServerShared {
  readonly clock: Clock;
  readonly limits: Http2Limits;
  readonly inputBudget: InputBudget;
  readonly pool: BufferPool;
  readonly flushQueue: FlushQueue;
  readonly sending: SharedSending;
  readonly deadlines: DeadlineQueue;
  readonly routes: ReadonlyMap<string, Route>;
  readonly services: ReadonlySet<string>;
  readonly maxReceiveBytes: number;
  readonly maxSendBytes: number;
  readonly keepaliveMinTimeMs: number;
  readonly keepaliveIntervalMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly onHandled: HandledListener | undefined;
  readonly onSent: SentListener | undefined;
  receivedBytes: number;
  sentBytes: number;
  connectionClosed(connection: ServerConnection): void;
}

/** Request headers up to this size are part of the fixed cost of a stream. */
const freeMetadataBytes = 4096;
/** The first 32 bits of the PING payloads, which identify the acknowledgements. */
const keepalivePing = 0x6b656570;
const drainPing = 0x01060108;
/** A drain sends its second GOAWAY after this time even if the PING is not acknowledged. */
const drainPingTimeoutMs = 5000;
/** Debug data of a graceful GOAWAY, as grpc-go sends it. */
const gracefulStop = "graceful_stop";

export class ServerConnection implements SessionOwner {
  readonly session: Http2Session;
  readonly blocks = new ResponseBlocks();
  readonly deadlines: DeadlineQueue;
  readonly maxReceiveBytes: number;
  readonly maxSendBytes: number;
  readonly clock: Clock;
  readonly onHandled: HandledListener | undefined;
  readonly onSent: SentListener | undefined;
  identity: unknown = undefined;
  readonly #windowHolders = new Set<object>();
  /** See stream-limit.ts. */
  refusesStreams = false;
  readonly #shared: ServerShared;
  readonly #pings: PingPolicy;
  readonly #headers = new RequestHeaders();
  readonly #service: ConnectionService | undefined;
  /** Monotonic time of the unacknowledged keepalive ping; 0 = none. */
  #pingSentMs = 0;
  #drain: "no" | "announced" | "last" = "no";
  #drainTimer: Timer | undefined = undefined;

  constructor(connection: Connection, shared: ServerShared, service: ConnectionService | undefined) {
    this.#shared = shared;
    this.#service = service;
    this.deadlines = shared.deadlines;
    this.maxReceiveBytes = shared.maxReceiveBytes;
    this.maxSendBytes = shared.maxSendBytes;
    this.clock = shared.clock;
    this.onHandled = shared.onHandled;
    this.onSent = shared.onSent;
    this.#pings = new PingPolicy(shared.keepaliveMinTimeMs);
    this.session = new Http2Session(connection, {
      role: "server",
      owner: this,
      clock: shared.clock,
      limits: shared.limits,
      pool: shared.pool,
      flushQueue: shared.flushQueue,
      sharedSending: shared.sending,
      inputBudget: shared.inputBudget,
    });
    if (connection.slot !== undefined) connection.slot.hasRequests = () => this.session.streamCount > 0;
  }

  // ---- Used by calls ---------------------------------------------------------------------------------------------

  countReceived(size: number): void {
    this.#shared.receivedBytes += size;
  }

  holdWindow(holder: object, holds: boolean): void {
    if (holds) this.#windowHolders.add(holder);
    else this.#windowHolders.delete(holder);
    this.session.holdWindow(this.#windowHolders.size > 0);
  }

  countSent(size: number): void {
    this.#shared.sentBytes += size;
  }

  trackDeadline(call: ServerCall): void {
    this.deadlines.add(call, this.session.now);
  }

  // ---- New streams -----------------------------------------------------------------------------------------------

  accept(session: Http2Session, id: number, list: HeaderList, end: boolean): void {
    if (this.refusesStreams) return session.rejectStream(id, ErrorCode.refusedStream);
    const headers = this.#headers;
    headers.read(list);
    if (!headers.valid) {
      session.rejectStream(id, ErrorCode.protocolError);
      return;
    }
    if (
      this.#service !== undefined &&
      !(this.#service.servesGrpc && headers.contentType.includes("application/grpc"))
    ) {
      this.#openHttpStream(this.#service.httpStreams, id, list, end);
      return;
    }
    const subtype = headers.contentType === "application/grpc" ? "" : contentSubtype(headers.contentType);
    if (subtype === undefined) {
      const text = `invalid gRPC request content-type ${JSON.stringify(headers.contentType)}`;
      this.#reject(id, end, 415, "", Code.InvalidArgument, text);
      return;
    }
    if (headers.method !== "POST") {
      const text = `Received a HEADERS frame with :method ${JSON.stringify(headers.method)} which should be POST`;
      this.#reject(id, end, 405, subtype, Code.Internal, text);
      return;
    }
    let deadlineMs = 0;
    if (headers.timeout !== "") {
      const timeout = parseTimeout(headers.timeout);
      if (typeof timeout === "string") {
        this.#reject(id, end, 400, subtype, Code.Internal, `malformed grpc-timeout: ${timeout}`);
        return;
      }
      if (timeout === 0) {
        this.#reject(id, end, 200, subtype, Code.DeadlineExceeded, "context deadline exceeded");
        return;
      }
      deadlineMs = session.now + timeout;
    }
    if (headers.binaryError !== "") {
      this.#reject(id, end, 400, subtype, Code.Internal, headers.binaryError);
      return;
    }
    const route = this.#shared.routes.get(headers.path);
    if (route === undefined) {
      this.#reject(id, end, 200, subtype, Code.Unimplemented, this.#unknownMethodMessage(headers.path));
      return;
    }
    const isGzip = headers.encoding === "gzip";
    if (headers.encoding !== "" && headers.encoding !== "identity" && !isGzip) {
      const text = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(headers.encoding)}`;
      this.#reject(id, end, 200, subtype, Code.Unimplemented, text);
      return;
    }
    this.#shared.sending.lastRequestMs = session.now;
    const { stats: method } = route;
    const { metadata } = headers;
    const start = { connection: this, id, receivedEnd: end, method, metadata, subtype, isGzip, deadlineMs };
    this.#open(route, start, end);
  }

  #open(route: Route, start: CallStart, end: boolean): void {
    let call: ServerCall;
    switch (route.type) {
      case "unary":
        call = new UnaryServerCall(start, route.handler);
        this.session.register(call);
        if (start.deadlineMs !== 0) this.trackDeadline(call);
        break;
      case "server_stream":
        call = new ServerStreamServerCall(start, route.handler);
        this.session.register(call);
        if (start.deadlineMs !== 0) this.trackDeadline(call);
        break;
      case "bidi_stream": {
        const bidi = new BidiServerCall(start, route.handler);
        call = bidi;
        this.session.register(bidi);
        if (start.deadlineMs !== 0) this.trackDeadline(bidi);
        bidi.open();
        break;
      }
    }
    let metadataBytes = 0;
    for (const field of start.metadata) metadataBytes += field.size;
    if (metadataBytes > freeMetadataBytes) call.hold(metadataBytes);
    if (end) call.onHeaders();
  }

  #openHttpStream(httpStreams: HttpStreams, id: number, list: HeaderList, receivedEnd: boolean): void {
    const { session, clock } = this;
    const { method, path } = this.#headers;
    httpStreams.open({
      session,
      id,
      receivedEnd,
      method,
      path,
      list,
      clock,
      sendHeaders: (status, fields) => {
        const block = this.blocks.httpHeaders(status, fields);
        session.sendHeaders(id, block, 0, block.length, false);
      },
    });
  }

  #unknownMethodMessage(path: string): string {
    const name = path.startsWith("/") ? path.slice(1) : path;
    const slash = name.lastIndexOf("/");
    if (slash < 0) return `malformed method name: ${JSON.stringify(path)}`;
    const service = name.slice(0, slash);
    if (!this.#shared.services.has(service)) return `unknown service ${service}`;
    return `unknown method ${name.slice(slash + 1)} for service ${service}`;
  }

  /** Sends a Trailers-Only response without creating a call. */
  #reject(id: number, end: boolean, httpStatus: HttpStatus, subtype: string, code: number, message: string): void {
    const block = this.blocks.trailersOnly(httpStatus, subtype, code, encodeMessage(message));
    this.session.sendHeaders(id, block, 0, block.length, true);
    this.session.closeUnregistered(id, end);
  }

  // ---- Connection lifecycle --------------------------------------------------------------------------------------

  pingReceived(session: Http2Session): void {
    if (this.#service !== undefined && this.#service.limitsPings !== true) return;
    if (this.#pings.allow(session.now, session.framesSent, session.streamCount)) return;
    session.fail(ErrorCode.enhanceYourCalm, "too_many_pings");
  }

  pongReceived(_session: Http2Session, word: number): void {
    if (word === drainPing) this.#lastGoAway();
  }

  settingsReceived(session: Http2Session): void {
    this.blocks.setTableSize(session.peer.headerTableSize);
  }

  goAwayReceived(): void {
    // The server initiates no streams, and the client closes the connection when its calls are done.
  }

  lastStreamClosed(session: Http2Session): void {
    if (this.#drain === "last") session.finishConnection();
  }

  sessionClosed(): void {
    this.#drainTimer?.cancel();
    this.#shared.connectionClosed(this);
  }

  /**
   * Starts a graceful shutdown (RFC 9113 section 6.8). The first GOAWAY allows every stream identifier, so no in-flight
   * request is lost. When the client acknowledges the following PING, a second GOAWAY names the last stream that is
   * served.
   */
  drain(): void {
    if (this.#drain !== "no") return;
    this.#drain = "announced";
    this.session.goAway(maxStreamId, ErrorCode.noError, gracefulStop);
    this.session.ping(drainPing);
    this.#drainTimer = this.#shared.clock.setTimer(() => this.#lastGoAway(), drainPingTimeoutMs);
  }

  #lastGoAway(): void {
    if (this.#drain !== "announced") return;
    this.#drain = "last";
    this.#drainTimer?.cancel();
    this.session.goAway(this.session.lastPeerStream, ErrorCode.noError, gracefulStop);
    if (this.session.streamCount === 0) this.session.finishConnection();
  }

  /** Enforces timeouts and keepalive. Called once a second. */
  check(nowMs: number): void {
    const { session } = this;
    session.checkTimeouts(nowMs);
    if (session.lastReceivedMs >= this.#pingSentMs) this.#pingSentMs = 0;
    if (this.#pingSentMs > 0) {
      if (nowMs - this.#pingSentMs >= this.#shared.keepaliveTimeoutMs) session.destroy();
    } else if (nowMs - session.lastReceivedMs >= this.#shared.keepaliveIntervalMs) {
      this.#pingSentMs = nowMs;
      session.ping(keepalivePing);
    }
  }
}
