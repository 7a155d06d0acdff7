/**
 * Binds the listen URLs. Accepted connections wait until the member is ready; their protocol is then detected and they
 * are passed to the gRPC or HTTP server.
 */
import { headTimeoutMs } from "../../http1/limits.ts";
import { messageOf } from "../../base/errors.ts";
import { type HostPortError, joinHostPort, parsePort } from "../../base/host-port.ts";
import { Url } from "../../base/url.ts";
import type { FirstRequest } from "../../http2/first-request.ts";
import { sniffConnection } from "../../http2/sniff.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { PeerServer } from "../../peer/server.ts";
import { http2Handlers } from "../../http-api/http2-handlers.ts";
import type { HttpServer } from "../../http-api/server.ts";
import type { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Address } from "../../platform/address.ts";
import { NetworkError, type Connection, type Listener } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ServerTls } from "../../platform/tls.ts";
import { isSecureUrl } from "../settings/tls-settings.ts";
import { PendingConnections } from "./pending-connections.ts";

/** Maximum number of connections that wait for the member to become ready; further ones are closed immediately. */
const waitingConnectionsMax = 4096;
/** A listener may have one TLS handshake in progress for this many bytes of the client budget's base. */
const budgetBytesPerHandshake = 32 * 1024;

/** A port cannot be bound. The message matches Go's. */
export class ListenError extends Error {
  override readonly name = "ListenError";
}

/**
 * What a listener serves. Without TLS, HTTP/2 goes to gRPC and HTTP/1.1 to the HTTP handlers. With TLS, the handlers
 * are available over both. A connection whose protocol has no server is closed.
 */
export interface Service {
  /** Owner of all HTTP/2 connections. */
  readonly grpc?: GrpcServer | undefined;
  readonly http?: HttpServer | undefined;
  /** If false, this listener serves only HTTP handlers, not gRPC. Default true. */
  readonly servesGrpc?: boolean | undefined;
  /** Enforces `--grpc-keepalive-min-time` also on TLS connections that serve HTTP, as etcd's proxy does. Default false. */
  readonly limitsPings?: boolean | undefined;
  /**
   * If true, HTTP/2 clients wait for the next {@link Listeners.serve}, which enables gRPC. With TLS, requests for an
   * existing HTTP route do not wait. Default false.
   */
  readonly holdsGrpc?: boolean | undefined;
  /** Serves the peer protocol to HTTP/1.1 clients instead of `http`. */
  readonly peers?: PeerServer | undefined;
}

/**
 * The bound sockets of one kind (client, peer or metrics). Owns the listeners and the connections that are still
 * waiting.
 */
export class Listeners {
  readonly #platform: Platform;
  /** For each listener, whether it accepts TLS (true), plaintext (false) or both. */
  readonly #listeners = new Map<Listener, ReadonlySet<boolean>>();
  readonly #waiting: Connection[] = [];
  /** Connections whose protocol is not yet known. */
  readonly #silent = new Set<Connection>();
  readonly #limiter: ConnectionLimiter;
  readonly #reusesPort: boolean;
  readonly #pending = new PendingConnections();
  #service: Service | undefined;

  /** @param limiter - may be shared with other listeners. @param options - `reusesPort`: set SO_REUSEPORT. */
  constructor(platform: Platform, limiter: ConnectionLimiter, { reusesPort = false } = {}) {
    this.#platform = platform;
    this.#limiter = limiter;
    this.#reusesPort = reusesPort;
  }

  /**
   * Binds URLs, each address once: an address with both secure and plain URLs accepts both. Accepted connections wait
   * for {@link serve}.
   *
   * @param tls - for URLs that are secure; ignored for the rest.
   * @throws {ListenError} `listen tcp 127.0.0.1:2379: bind: address already in use`.
   */
  async bindAll(urls: readonly string[], tls?: ServerTls): Promise<void> {
    const byAddress = new Map<string, { readonly address: Address; readonly schemes: Set<boolean> }>();
    for (const url of urls) {
      const address = toAddress(url);
      const key = describe(address);
      const known = byAddress.get(key) ?? { address, schemes: new Set() };
      byAddress.set(key, known);
      known.schemes.add(isSecureUrl(url));
    }
    for (const { address, schemes } of byAddress.values()) await this.#bind(address, schemes, tls);
  }

  /** {@link bindAll} for one URL. */
  async bind(url: string, tls?: ServerTls): Promise<void> {
    await this.#bind(toAddress(url), new Set([isSecureUrl(url)]), tls);
  }

  /** @param schemes - contains true to accept TLS, false to accept plaintext, or both. */
  async #bind(address: Address, schemes: ReadonlySet<boolean>, tls: ServerTls | undefined): Promise<void> {
    if ("path" in address && this.#platform.disk.exists(address.path)) this.#platform.disk.remove(address.path);
    try {
      const accept = (connection: Connection): void => this.#accept(connection);
      const listener = await this.#platform.network.listen(address, accept, {
        tls: schemes.has(true) ? tls : undefined,
        acceptsPlaintext: schemes.has(false),
        limiter: this.#limiter,
        handshakesMax: () => Math.floor((this.#service?.grpc?.budget.baseBytes ?? 0) / budgetBytesPerHandshake),
        reusesPort: this.#reusesPort,
      });
      this.#listeners.set(listener, schemes);
    } catch (cause) {
      if (cause instanceof NetworkError && cause.code === "ETLS") throw new ListenError(cause.message, { cause });
      throw new ListenError(listenErrorText(address, cause), { cause });
    }
  }

  /** Starts serving the waiting connections and all new ones. */
  serve(service: Service): void {
    this.#service = service;
    if (service.grpc !== undefined) service.http?.chargeTo(service.grpc.budget);
    for (const connection of this.#waiting.splice(0)) this.#dispatch(connection, service);
    if (service.holdsGrpc !== true) this.#pending.release((client, bytes) => serveHttp2(client, bytes, service));
  }

  get addresses(): Address[] {
    return [...this.#listeners.keys()].map(({ address }) => address);
  }

  /** The bound addresses and whether each uses TLS. An address that accepts both is listed twice. */
  get endpoints(): { readonly address: Address; readonly isSecure: boolean }[] {
    return [...this.#listeners].flatMap(([{ address }, schemes]) =>
      [false, true].filter((isSecure) => schemes.has(isSecure)).map((isSecure) => ({ address, isSecure })),
    );
  }

  /** Stops accepting; connections stay open in their servers. */
  async close(): Promise<void> {
    for (const connection of this.#waiting.splice(0)) connection.destroy();
    for (const connection of this.#silent) connection.destroy();
    this.#pending.close();
    const listeners = [...this.#listeners.keys()];
    this.#listeners.clear();
    await Promise.all(listeners.map((listener) => listener.close()));
  }

  #accept(connection: Connection): void {
    if (this.#service !== undefined) this.#dispatch(connection, this.#service);
    else if (this.#waiting.length < waitingConnectionsMax) this.#waiting.push(connection);
    else connection.destroy();
  }

  #dispatch(connection: Connection, service: Service): void {
    const { http, peers, holdsGrpc = false } = service;
    // Clients' connection pools connect long before their first request.
    const timer = peers && this.#platform.clock.setTimer(() => connection.destroy(), headTimeoutMs);
    this.#silent.add(connection);
    sniffConnection(connection, {
      ended: () => {
        timer?.cancel();
        this.#silent.delete(connection);
      },
      http2: (accepted, firstBytes) => {
        if (holdsGrpc) this.#holdUntilReady(accepted, firstBytes, service);
        else serveHttp2(accepted, firstBytes, service);
      },
      http1(accepted, firstBytes) {
        if (peers !== undefined) {
          peers.handleConnection(accepted, firstBytes);
          return;
        }
        if (http === undefined) {
          accepted.destroy();
          return;
        }
        http.handleSocket(accepted.detach(), firstBytes, accepted);
      },
    });
  }

  #holdUntilReady(client: Connection, firstBytes: Uint8Array, service: Service): void {
    // The member may have become ready while the first bytes were in flight.
    if (this.#service !== undefined && this.#service !== service) {
      serveHttp2(client, firstBytes, this.#service);
      return;
    }
    const isHttpRoute = ({ target, contentType }: FirstRequest): boolean =>
      client.tls !== undefined &&
      !contentType.includes("application/grpc") &&
      service.http?.hasHandler(target) === true;
    this.#pending.add(client, firstBytes, isHttpRoute, (connection, bytes) => serveHttp2(connection, bytes, service));
  }
}

function serveHttp2(connection: Connection, firstBytes: Uint8Array, service: Service): void {
  const { grpc, http, servesGrpc = true, limitsPings } = service;
  const httpStreams = http === undefined || connection.tls === undefined ? undefined : http2Handlers(http);
  if (grpc === undefined || (httpStreams === undefined && !servesGrpc)) connection.destroy();
  else grpc.handleConnection(connection, firstBytes, httpStreams && { httpStreams, servesGrpc, limitsPings });
}

/** `http://host:port`, or `unix://name:port`, which names the socket file `name:port`. */
function toAddress(text: string): Address {
  const { scheme, opaque, host, path, hostname, port } = Url.parse(text);
  if (scheme.startsWith("unix")) return { path: opaque || host + path };
  try {
    return { host: hostname, port: parsePort(port) };
  } catch (cause) {
    throw new ListenError(`listen tcp: ${(cause as HostPortError).message}`, { cause });
  }
}

/** `listen tcp 127.0.0.1:2379: bind: address already in use`, as in Go. */
export function listenErrorText(address: Address, cause: unknown): string {
  return `${describe(address)}: ${reason(cause)}`;
}

function describe(address: Address): string {
  if ("path" in address) return `listen unix ${address.path}`;
  return `listen tcp ${joinHostPort(address.host, address.port)}`;
}

function reason(cause: unknown): string {
  if (!(cause instanceof NetworkError)) return messageOf(cause);
  switch (cause.code) {
    case "EADDRINUSE":
      return "bind: address already in use";
    case "EACCES":
      return "bind: permission denied";
    case "EADDRNOTAVAIL":
      return "bind: cannot assign requested address";
    default:
      return `bind: ${cause.message}`;
  }
}
