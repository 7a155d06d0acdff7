/**
 * The gRPC server: registers methods, accepts connections and enforces limits. The per-request code is in
 * `server-connection.ts` and `server-call.ts`.
 */
import { assert } from "../base/assert.ts";
import { Histogram } from "../base/histogram.ts";
import { ClientBudget, type EvictionListener } from "../client-budget/client-budget.ts";
import { InputBudget } from "../http2/input.ts";
import { type Http2Limits, defaultLimits } from "../http2/limits.ts";
import { BufferPool, FlushQueue } from "../http2/output.ts";
import { sharedStreamWindow } from "../http2/request-windows.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Connection } from "../platform/network.ts";
import { slicerOf } from "../platform/slicer.ts";
import { methodTypes } from "../wire/gen/schema.ts";
import { messageType } from "../wire/message-type.ts";
import type {
  BidiHandler,
  HandledListener,
  MethodStats,
  MethodType,
  SentListener,
  ServerStreamHandler,
  UnaryHandler,
} from "./calls.ts";
import { DeadlineQueue } from "./deadline-queue.ts";
import { type ConnectionService, type Route, ServerConnection, type ServerShared } from "./server-connection.ts";
import { limitStreams } from "./stream-limit.ts";

/** Limits and timeouts of a server. Defaults are etcd's unless stated. */
export interface GrpcServerOptions {
  readonly clock: Clock;
  /** Largest message accepted, bytes. etcd: max-request-bytes + 512 KiB = 2097152. */
  readonly maxReceiveBytes?: number;
  /** Largest message sent, bytes. etcd: 2147483647. */
  readonly maxSendBytes?: number;
  /** `--max-concurrent-streams`, per connection; default 4294967295. */
  readonly maxConcurrentStreams?: number;
  /** The limit of {@link GrpcServer.budget}. It also bounds the number of open streams. Default 512 MiB. */
  readonly maxHeldBytes?: number;
  readonly onEvicted?: EvictionListener;
  /**
   * `--grpc-keepalive-min-time`: more frequent pings are strikes. Default 5000; 0 selects grpc-go's default of 5
   * minutes.
   */
  readonly keepaliveMinTimeMs?: number;
  /**
   * `--grpc-keepalive-interval`: the server pings a connection that is idle this long. The default, also for 0, is 2 h,
   * as in etcd.
   */
  readonly keepaliveIntervalMs?: number;
  /**
   * `--grpc-keepalive-timeout`: closes the connection if a ping is not acknowledged in this time. The default, also for
   * 0, is 20000.
   */
  readonly keepaliveTimeoutMs?: number;
  /** Called for every settled call. Costs one clock read per call. */
  readonly onHandled?: HandledListener;
  /** Follows {@link onHandled} for a call whose response had to wait for the client. */
  readonly onSent?: SentListener;
  /** Records {@link MethodStats.handlingSeconds}; default false. */
  readonly measuresHandling?: boolean;
  /** The other limits of HTTP/2, by default {@link defaultLimits}. */
  readonly limits?: Partial<Http2Limits>;
}

/** A request that an in-process caller serves, from its headers to the end of its response. */
export interface LocalRequest {
  /** The server is closed: cancels the call and reports that to the client. */
  onServerClosed(): void;
}

const defaultMaxReceiveBytes = 2 * 1024 * 1024;
const defaultMaxSendBytes = 0x7fff_ffff;
const defaultMaxHeldBytes = 512 * 1024 * 1024;
/** A connection's window is what it can send before it learns that its requests must wait. */
const connectionWindowMin = 2 * 1024 * 1024;
const defaultKeepaliveMinTimeMs = 5000;
const unsetKeepaliveMinTimeMs = 300_000;
const defaultKeepaliveIntervalMs = 7_200_000;
const defaultKeepaliveTimeoutMs = 20_000;
/** grpc-go's lower bound for the keepalive interval. */
const minKeepaliveIntervalMs = 1000;
/** The default buckets of Go's Prometheus client. */
const handlingBoundsSeconds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** How often timeouts are checked. */
const checkPeriodMs = 1000;

export class GrpcServer {
  /** The memory held for all clients, those of the JSON gateway included. */
  readonly budget: ClientBudget;
  readonly #shared: ServerShared;
  readonly #measuresHandling: boolean;
  readonly #routes = new Map<string, Route>();
  readonly #services = new Set<string>();
  readonly #methods: MethodStats[] = [];
  readonly #connections = new Set<ServerConnection>();
  readonly #localRequests = new Set<LocalRequest>();
  #checking: Timer | undefined = undefined;
  #draining: Promise<void> | undefined = undefined;
  #drained: (() => void) | undefined = undefined;
  #closed = false;
  #holdsWindows = false;
  #isLimitingStreams = false;
  #streamWindow = Infinity;

  constructor(options: GrpcServerOptions) {
    this.budget = new ClientBudget(options.clock, options.maxHeldBytes ?? defaultMaxHeldBytes);
    this.budget.onEvicted = options.onEvicted;
    const { baseBytes } = this.budget;
    const connectionWindow = Math.min(
      Math.max(Math.floor(baseBytes / 32), connectionWindowMin),
      defaultLimits.connectionWindow,
    );
    const limits: Http2Limits = { ...defaultLimits, connectionWindow, ...options.limits };
    this.#measuresHandling = options.measuresHandling ?? false;
    const intervalMs = options.keepaliveIntervalMs ?? 0;
    const timeoutMs = options.keepaliveTimeoutMs ?? 0;
    // etcd applies the two values only if both are set; otherwise grpc-go's defaults apply.
    const keepalive = intervalMs > 0 && timeoutMs > 0;
    const minTimeMs = options.keepaliveMinTimeMs ?? defaultKeepaliveMinTimeMs;
    this.#shared = {
      clock: options.clock,
      limits:
        options.maxConcurrentStreams === undefined
          ? limits
          : { ...limits, maxConcurrentStreams: options.maxConcurrentStreams },
      inputBudget: new InputBudget(options.clock),
      pool: new BufferPool(baseBytes / 32),
      flushQueue: new FlushQueue(),
      sending: { budget: this.budget, lastRequestMs: -Infinity },
      deadlines: new DeadlineQueue(options.clock),
      routes: this.#routes,
      services: this.#services,
      maxReceiveBytes: options.maxReceiveBytes ?? defaultMaxReceiveBytes,
      maxSendBytes: options.maxSendBytes ?? defaultMaxSendBytes,
      keepaliveMinTimeMs: minTimeMs > 0 ? minTimeMs : unsetKeepaliveMinTimeMs,
      keepaliveIntervalMs: keepalive ? Math.max(intervalMs, minKeepaliveIntervalMs) : defaultKeepaliveIntervalMs,
      keepaliveTimeoutMs: keepalive ? timeoutMs : defaultKeepaliveTimeoutMs,
      onHandled: options.onHandled,
      onSent: options.onSent,
      receivedBytes: 0,
      sentBytes: 0,
      connectionClosed: (connection) => this.#connectionClosed(connection),
    };
  }

  /** Registers a method; `path` is `/service/method`. Call it before the first connection. */
  unary(path: string, handler: UnaryHandler): void {
    this.#routes.set(path, { type: "unary", stats: this.#addMethod(path, "unary"), handler });
  }

  serverStream(path: string, handler: ServerStreamHandler): void {
    this.#routes.set(path, { type: "server_stream", stats: this.#addMethod(path, "server_stream"), handler });
  }

  bidi(path: string, handler: BidiHandler): void {
    this.#routes.set(path, { type: "bidi_stream", stats: this.#addMethod(path, "bidi_stream"), handler });
  }

  /** A method with its handler and counters, for in-process callers (the JSON gateway). */
  route(path: string): Route | undefined {
    return this.#routes.get(path);
  }

  /** Largest message accepted, in bytes. In-process callers enforce it too. */
  get maxReceiveBytes(): number {
    return this.#shared.maxReceiveBytes;
  }

  /** In-process callers report their calls to this listener too; see {@link GrpcServerOptions.onHandled}. */
  get onHandled(): HandledListener | undefined {
    return this.#shared.onHandled;
  }

  /** Includes a request in {@link drain} and {@link close}, until {@link removeLocal}. @returns false if the server is closed. */
  addLocal(request: LocalRequest): boolean {
    if (!this.#closed) this.#localRequests.add(request);
    return !this.#closed;
  }

  removeLocal(request: LocalRequest): void {
    this.#localRequests.delete(request);
    this.#checkDrained();
  }

  /** Counts the message bytes of an in-process call. */
  countLocal(receivedBytes: number, sentBytes: number): void {
    this.#shared.receivedBytes += receivedBytes;
    this.#shared.sentBytes += sentBytes;
  }

  /** All registered methods with their counters, in order of registration. */
  get methods(): readonly MethodStats[] {
    return this.#methods;
  }

  /** Message bytes (without HTTP/2) received, for `etcd_network_client_grpc_received_bytes_total`. */
  get receivedBytes(): number {
    return this.#shared.receivedBytes;
  }

  /** Message bytes sent, for `etcd_network_client_grpc_sent_bytes_total`. */
  get sentBytes(): number {
    return this.#shared.sentBytes;
  }

  /** Open connections. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /**
   * Serves one HTTP/2 connection. `firstBytes` (borrowed) were already read to detect the protocol. A draining or
   * closed server closes the connection.
   *
   * @param service - the protocols to serve; by default only gRPC.
   */
  handleConnection(connection: Connection, firstBytes?: Uint8Array, service?: ConnectionService): void {
    if (this.#closed || this.#draining !== undefined) {
      connection.destroy();
      return;
    }
    const serverConnection = new ServerConnection(connection, this.#shared, service);
    this.#connections.add(serverConnection);
    if (this.#sharedWindow < this.#streamWindow) this.#resizeWindows();
    else serverConnection.session.windows.resize(this.#streamWindow);
    if (this.#holdsWindows) serverConnection.holdWindow(this, true);
    this.#checking ??= this.#shared.clock.setTicker(() => this.#check(), checkPeriodMs);
    serverConnection.session.start(firstBytes);
  }

  /**
   * Backpressure: while true, connection windows are not replenished, so each client can send at most its remaining
   * window.
   */
  holdWindows(holds: boolean): void {
    this.#holdsWindows = holds;
    for (const connection of this.#connections) connection.holdWindow(this, holds);
  }

  /**
   * Graceful shutdown: sends GOAWAY in two steps and lets in-flight calls finish. Resolves when all connections and
   * local requests have ended. Long-lived streams delay it indefinitely, so the caller must call {@link close} after a timeout.
   */
  drain(): Promise<void> {
    this.#draining ??= new Promise((resolve) => {
      this.#drained = resolve;
    });
    for (const connection of this.#connections) connection.drain();
    this.#checkDrained();
    return this.#draining;
  }

  /** Closes every connection immediately and cancels in-flight calls. */
  close(): void {
    this.#closed = true;
    for (const request of this.#localRequests) request.onServerClosed();
    this.#localRequests.clear();
    for (const { session } of this.#connections) {
      // It may hold the last response of a local request.
      session.output.flush();
      session.destroy();
    }
    this.#checkDrained();
  }

  #checkDrained(): void {
    if (this.#connections.size + this.#localRequests.size === 0) this.#drained?.();
  }

  #addMethod(path: string, type: MethodType): MethodStats {
    const slash = path.lastIndexOf("/");
    assert(path.startsWith("/") && slash > 1, "a method path is /service/method");
    assert(!this.#routes.has(path), "method registered twice");
    const service = path.slice(1, slash);
    this.#services.add(service);
    const stats: MethodStats = {
      path,
      service,
      method: path.slice(slash + 1),
      type,
      requestType: path in methodTypes ? messageType(methodTypes[path][0]) : undefined,
      started: 0,
      handled: Array.from<number>({ length: 17 }).fill(0),
      messagesReceived: 0,
      messagesSent: 0,
      handlingSeconds: this.#measuresHandling ? new Histogram(handlingBoundsSeconds) : undefined,
    };
    this.#methods.push(stats);
    return stats;
  }

  get #sharedWindow(): number {
    return sharedStreamWindow(this.budget.limitBytes, this.#connections.size);
  }

  /** Also restores the windows of connections whose requests no longer wait. */
  #resizeWindows(): void {
    this.#streamWindow = this.#sharedWindow;
    for (const { session } of this.#connections) if (!session.closing) session.windows.resize(this.#streamWindow);
  }

  #check(): void {
    this.#resizeWindows();
    const nowMs = this.#shared.clock.monotonic();
    for (const connection of this.#connections) connection.check(nowMs);
    if (this.#isLimitingStreams) return;
    this.#isLimitingStreams = true;
    const slicer = slicerOf(this.#shared.clock);
    const steps = limitStreams(this.#connections, this.budget, slicer.meter);
    slicer.start("client eviction", steps, () => (this.#isLimitingStreams = false));
  }

  #connectionClosed(connection: ServerConnection): void {
    this.#connections.delete(connection);
    if (this.#connections.size > 0) return;
    this.#checking?.cancel();
    this.#checking = undefined;
    this.#checkDrained();
  }
}
