/**
 * The member's sockets: listen URLs become bound listeners; what they accept waits until the member is ready and is
 * then sniffed and handed to gRPC or HTTP.
 */
import { messageOf } from "../../base/errors.ts";
import { type HostPortError, joinHostPort, parsePort } from "../../base/host-port.ts";
import { Url } from "../../base/url.ts";
import type { FirstRequest } from "../../http2/first-request.ts";
import { sniffConnection } from "../../http2/sniff.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { PeerServer } from "../../peer/server.ts";
import { http2Handlers } from "../../http/http2-handlers.ts";
import type { HttpServer } from "../../http/server.ts";
import type { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Address } from "../../platform/address.ts";
import { NetworkError, type Connection, type Listener } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ServerTls } from "../../platform/tls.ts";
import { isSecureUrl } from "../settings/tls-settings.ts";
import { PendingConnections } from "./pending-connections.ts";

/** Most connections that wait for the member to become ready; more are closed at once. */
const waitingConnectionsMax = 4096;

/** A port that cannot be had; the text is Go's. */
export class ListenError extends Error {
  override readonly name = "ListenError";
}

/**
 * What a listener serves. In clear text HTTP/2 is gRPC's and HTTP/1.1 the pages'; under TLS the pages are there by both.
 * A client whose protocol has nothing to serve it is closed.
 */
export interface Service {
  /** Owner of all HTTP/2 connections. */
  readonly grpc?: GrpcServer | undefined;
  readonly http?: HttpServer | undefined;
  /** False: this listener has pages only. Default true. */
  readonly takesCalls?: boolean | undefined;
  /**
   * True: the next {@link Listeners.serve} is for calls too, and clients of HTTP/2 wait for it; under TLS those who ask
   * for a page that is there do not. Default false.
   */
  readonly callsWait?: boolean | undefined;
  /** Takes HTTP/1.1 clients in place of `http`: what members ask each other. */
  readonly peers?: PeerServer | undefined;
}

/** Bound sockets of one kind (client, peer, metrics). Owner of the listeners and of connections that still wait. */
export class Listeners {
  readonly #platform: Platform;
  /** With the schemes of each: secure, not secure, or both. */
  readonly #listeners = new Map<Listener, ReadonlySet<boolean>>();
  readonly #waiting: Connection[] = [];
  readonly #places: ConnectionLimiter;
  readonly #reusesPort: boolean;
  readonly #callers = new PendingConnections();
  #service: Service | undefined;

  /** @param places - may be shared with others. @param options - `reusesPort`: other processes may listen there too. */
  constructor(platform: Platform, places: ConnectionLimiter, { reusesPort = false } = {}) {
    this.#platform = platform;
    this.#places = places;
    this.#reusesPort = reusesPort;
  }

  /**
   * Binds URLs, each address once: where some are secure and some are not, clients may come either way. Accepted
   * connections wait for {@link serve}.
   *
   * @param tls - for URLs that are secure; left aside for others.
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

  /** @param schemes - whether secure; one or both. */
  async #bind(address: Address, schemes: ReadonlySet<boolean>, tls: ServerTls | undefined): Promise<void> {
    if ("path" in address && this.#platform.disk.exists(address.path)) this.#platform.disk.remove(address.path);
    try {
      const accept = (connection: Connection): void => this.#accept(connection);
      const listener = await this.#platform.network.listen(address, accept, {
        tls: schemes.has(true) ? tls : undefined,
        takesClearText: schemes.has(false),
        places: this.#places,
        reusesPort: this.#reusesPort,
      });
      this.#listeners.set(listener, schemes);
    } catch (cause) {
      if (cause instanceof NetworkError && cause.code === "ETLS") throw new ListenError(cause.message, { cause });
      throw new ListenError(listenErrorText(address, cause), { cause });
    }
  }

  /** Starts serving what waits and what comes. */
  serve(service: Service): void {
    this.#service = service;
    for (const connection of this.#waiting.splice(0)) this.#hand(connection, service);
    if (service.callsWait !== true) this.#callers.release((caller, bytes) => serveHttp2(caller, bytes, service));
  }

  get addresses(): Address[] {
    return [...this.#listeners.keys()].map(({ address }) => address);
  }

  /** Their addresses, and whether they are under TLS; one that takes clients either way is there twice. */
  get doors(): { readonly address: Address; readonly isSecure: boolean }[] {
    return [...this.#listeners].flatMap(([{ address }, schemes]) =>
      [false, true].filter((isSecure) => schemes.has(isSecure)).map((isSecure) => ({ address, isSecure })),
    );
  }

  /** Stops accepting; connections live on in their servers. */
  async close(): Promise<void> {
    for (const connection of this.#waiting.splice(0)) connection.destroy();
    this.#callers.close();
    const listeners = [...this.#listeners.keys()];
    this.#listeners.clear();
    await Promise.all(listeners.map((listener) => listener.close()));
  }

  #accept(connection: Connection): void {
    if (this.#service !== undefined) this.#hand(connection, this.#service);
    else if (this.#waiting.length < waitingConnectionsMax) this.#waiting.push(connection);
    else connection.destroy();
  }

  #hand(connection: Connection, service: Service): void {
    const { http, peers, callsWait = false } = service;
    sniffConnection(connection, this.#platform.clock, {
      http2: (accepted, firstBytes) => {
        if (callsWait) this.#await(accepted, firstBytes, service);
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
        http.handleSocket(accepted.detach(), firstBytes, accepted.tls);
      },
    });
  }

  #await(caller: Connection, firstBytes: Uint8Array, service: Service): void {
    // The member may have become ready while the first bytes were on their way.
    if (this.#service !== undefined && this.#service !== service) {
      serveHttp2(caller, firstBytes, this.#service);
      return;
    }
    const isPage = ({ target, contentType }: FirstRequest): boolean =>
      caller.tls !== undefined && !contentType.includes("application/grpc") && service.http?.hasPage(target) === true;
    this.#callers.add(caller, firstBytes, isPage, (connection, bytes) => serveHttp2(connection, bytes, service));
  }
}

function serveHttp2(connection: Connection, firstBytes: Uint8Array, { grpc, http, takesCalls = true }: Service): void {
  const pages = http === undefined || connection.tls === undefined ? undefined : http2Handlers(http);
  if (grpc === undefined || (pages === undefined && !takesCalls)) connection.destroy();
  else grpc.handleConnection(connection, firstBytes, pages && { pages, takesCalls });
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

/** `listen tcp 127.0.0.1:2379: bind: address already in use`, Go's words. */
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
