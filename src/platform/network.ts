/** Stream sockets: TCP and Unix, plain or under TLS. */
import type { Duplex } from "node:stream";
import type { Address } from "./address.ts";
import type { ConnectionLimiter, ConnectionSlot } from "./connection-limiter.ts";
import type { ClientTls, ServerTls, TlsMaterial } from "./tls.ts";

export interface Network {
  /**
   * @param options.places - the connection limit; undefined = no limit.
   * @param options.tls - `onConnection` gets connections whose handshake is done and whose certificate is accepted.
   * @throws {NetworkError} `EADDRINUSE`, `EACCES`, ...; `ETLS` for certificate files that cannot be used. By rejection.
   */
  listen(address: Address, onConnection: (connection: Connection) => void, options?: ListenOptions): Promise<Listener>;
  /**
   * @param options.timeoutMs - for all of it, the handshake included unless that has a limit of its own; 0 = the system's.
   * @throws {NetworkError} the system's code; `ETLS` when the handshake fails, with Go's text. By rejection.
   */
  connect(address: Address, options?: ConnectOptions): Promise<Connection>;
  /** Reads certificate, key and CA as a later connection will. @throws {NetworkError} `ETLS`, with Go's text. By rejection. */
  checkFiles(material: TlsMaterial): Promise<void>;
}

export interface ConnectOptions {
  readonly timeoutMs?: number;
  /** For the TLS handshake alone; default: what is left of {@link timeoutMs}. */
  readonly handshakeTimeoutMs?: number;
  readonly tls?: ClientTls | undefined;
  /** IP address of this machine that the connection comes from; default: the system's choice. */
  readonly localAddress?: string | undefined;
  /**
   * Applies the proxy variables as upstream does for this protocol; default: no proxy. `grpc` tries the proxy first, `http`
   * the direct route, and each falls back to the other with a new timeout. With `http` the target must be a member, and the
   * caller must honor {@link Connection.proxyFields}.
   */
  readonly proxy?: "grpc" | "http";
  /** Destroys the sockets of this attempt, so that a pending dial or handshake does not keep the process alive. Use it for one attempt only. */
  readonly signal?: AbortSignal | undefined;
}

export interface ListenOptions {
  /** Other processes may listen at the same port, which shares the connections out. */
  readonly reusesPort?: boolean | undefined;
  readonly tls?: ServerTls | undefined;
  /** With `tls`: clients that begin in clear text are taken too. Not on virtual networks, which have no TLS. */
  readonly takesClearText?: boolean | undefined;
  readonly places?: ConnectionLimiter | undefined;
}

export interface Listener {
  /** The bound address, with the real port. */
  readonly address: Address;
  /** Stops accepting; open connections live on. */
  close(): Promise<void>;
}

/**
 * One duplex byte stream. Handlers are set right after the connection is handed over and before the loop turns; a later
 * owner (the sniffer hands over to the gRPC server) replaces them by setting its own.
 */
export interface Connection {
  readonly remote: Address;
  readonly local: Address;
  /** Set when the stream is a TLS session; what the peer proved. */
  readonly tls: TlsIdentity | undefined;
  /** Set for a connection that a listener with a limit accepted. Received bytes count as activity until {@link detach}. */
  readonly slot?: ConnectionSlot | undefined;
  /** Set when the other end is a forwarding HTTP proxy: requests need an absolute URL and these header fields. */
  readonly proxyFields?: readonly (readonly [string, string])[] | undefined;
  /** @param handlers.data - the chunk is borrowed until the call returns: copy what is kept. */
  setHandlers(handlers: ConnectionHandlers): void;
  /**
   * Queues bytes; they belong to the connection until written. Returns false when more than the high-water mark
   * is waiting: stop producing until `drained`.
   */
  write(bytes: Uint8Array): boolean;
  /** Collects the writes made until `uncork` into one system call. */
  cork(): void;
  uncork(): void;
  /** Bytes accepted by `write` and not yet taken by the system. */
  readonly waitingBytes: number;
  pause(): void;
  resume(): void;
  /** Sends what is queued, then closes the sending side. */
  end(): void;
  /** Closes immediately; queued bytes are lost. */
  destroy(): void;
  /**
   * Gives the connection away as a Node stream, paused and without our handlers: Node's own server speaks HTTP/1.1 on it.
   * `unshift` what was read already, hand it on, then `resume()` it. Callable while the first bytes arrive.
   *
   * @internal Users of quorate/testing may not have the types of Node.
   */
  detach(): Duplex;
}

export interface ConnectionHandlers {
  data(chunk: Uint8Array): void;
  /** The peer closed its sending side. */
  end(): void;
  /** `waitingBytes` fell to zero after `write` returned false. */
  drained(): void;
  /**
   * `waitingBytes` fell to zero, whatever `write` returned. Connections that hand nothing to the system within `write`
   * (TLS) report it each time; others need not.
   */
  emptied?(): void;
  /** Exactly once, last. */
  closed(error: NetworkError | undefined): void;
}

export interface TlsIdentity {
  /** The peer presented a certificate that our roots verify. */
  readonly verified: boolean;
  /** The certificate's common name; the last if it has several, as in Go. */
  readonly commonName: string | undefined;
  /** What both ends agreed to speak; undefined when the client did not ask. */
  readonly alpn: string | undefined;
}

export class NetworkError extends Error {
  override readonly name = "NetworkError";
  readonly code: string;
  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
