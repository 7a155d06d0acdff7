/** Stream sockets: TCP and Unix, plain or under TLS. */
import type { Duplex } from "node:stream";
import type { Address } from "./address.ts";
import type { ConnectionLimiter, ConnectionSlot } from "./connection-limiter.ts";
import type { ClientTls, ServerTls, TlsMaterial } from "./tls.ts";

export interface Network {
  /**
   * @param options.tls - if set, `onConnection` is called only after the handshake and the certificate checks succeed.
   * @throws {NetworkError} `EADDRINUSE`, `EACCES`, ...; `ETLS` for unusable certificate files. By rejection.
   */
  listen(address: Address, onConnection: (connection: Connection) => void, options?: ListenOptions): Promise<Listener>;
  /**
   * @param options.timeoutMs - includes the handshake unless that has its own timeout; 0 uses the system's timeout.
   * @throws {NetworkError} with the system's code, or `ETLS` with Go's message if the handshake fails. By rejection.
   */
  connect(address: Address, options?: ConnectOptions): Promise<Connection>;
  /** Checks that the certificate, key and CA files load. @throws {NetworkError} `ETLS`, with Go's message. By rejection. */
  checkFiles(material: TlsMaterial): Promise<void>;
}

export interface ConnectOptions {
  readonly timeoutMs?: number;
  /** For the TLS handshake alone. Defaults to the remainder of {@link timeoutMs}. */
  readonly handshakeTimeoutMs?: number;
  readonly tls?: ClientTls | undefined;
  /** Which of the host's addresses to dial. A proxy resolves the host itself. */
  readonly ip?: string | undefined;
  /** The source IP address. By default the system chooses it. */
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
  /** Sets SO_REUSEPORT, so that the kernel distributes connections among the processes that listen on the port. */
  readonly reusesPort?: boolean | undefined;
  readonly tls?: ServerTls | undefined;
  /** With `tls`, also accept plaintext clients. Ignored by virtual networks, which have no TLS. */
  readonly acceptsPlaintext?: boolean | undefined;
  /** Limits the number of accepted connections. Unlimited by default. */
  readonly limiter?: ConnectionLimiter | undefined;
  /** Raises the limit of 1,024 concurrent TLS handshakes. Called for each connection. */
  readonly handshakesMax?: (() => number) | undefined;
}

export interface Listener {
  /** The bound address, with the real port. */
  readonly address: Address;
  /** Stops accepting. Established connections stay open. */
  close(): Promise<void>;
}

/**
 * A duplex byte stream. The owner must set the handlers in the event loop iteration in which it receives the
 * connection. A later owner, such as the gRPC server after protocol detection, replaces them.
 */
export interface Connection {
  readonly remote: Address;
  readonly local: Address;
  /** The peer's identity, if the connection uses TLS. */
  readonly tls: TlsIdentity | undefined;
  /** Set for a connection that a listener with a limit accepted. Received bytes count as activity until {@link detach}. */
  readonly slot?: ConnectionSlot | undefined;
  /** Set when the other end is a forwarding HTTP proxy: requests need an absolute URL and these header fields. */
  readonly proxyFields?: readonly (readonly [string, string])[] | undefined;
  /** @param handlers.data - the chunk is valid only until the call returns; copy it to retain it. */
  setHandlers(handlers: ConnectionHandlers): void;
  /**
   * Queues bytes, which the caller must not modify until they are written. Returns false if the queue exceeds the
   * high-water mark; the caller should then stop writing until `drained`.
   */
  write(bytes: Uint8Array): boolean;
  /** Collects the writes made until `uncork` into one system call. */
  cork(): void;
  uncork(): void;
  /** Bytes accepted by `write` and not yet passed to the kernel. */
  readonly waitingBytes: number;
  pause(): void;
  resume(): void;
  /** Sends what is queued, then closes the sending side. */
  end(): void;
  /** Closes immediately; queued bytes are lost. */
  destroy(): void;
  /**
   * Converts the connection into a paused Node.js stream without handlers, for Node's HTTP/1.1 server. The caller must
   * `unshift` the bytes already read, pass the stream on, then `resume()` it. Valid only while the first bytes arrive.
   *
   * @internal Users of quorate/testing may not have Node's type declarations.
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
   * `waitingBytes` fell to zero, regardless of what `write` returned. Connections whose writes are always asynchronous
   * (TLS) report it every time; others need not.
   */
  emptied?(): void;
  /** Called exactly once, after all other handlers. */
  closed(error: NetworkError | undefined): void;
}

export interface TlsIdentity {
  /** The peer presented a certificate that chains to a trusted root. */
  readonly verified: boolean;
  /** The certificate's common name; the last if it has several, as in Go. */
  readonly commonName: string | undefined;
  /** The serial number of a client's certificate, in hexadecimal. */
  readonly serialNumber?: string | undefined;
  /** The negotiated application protocol; undefined if the client offered none. */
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
