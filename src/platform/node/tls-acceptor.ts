/**
 * The server side of TLS. Runs the handshake on accepted sockets and passes them on once the client's certificate has
 * passed all checks. Handshakes are limited in number and duration.
 *
 * node:tls's server is not used: it either rejects clients by OpenSSL's verification, or admits clients without a
 * certificate, to which OpenSSL could otherwise send an explanatory alert.
 */
import type { Socket } from "node:net";
import { TLSSocket, type TlsOptions, type TLSSocketOptions } from "node:tls";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { CertificateError } from "../../x509/certificate-error.ts";
import { timeText } from "../../x509/verify.ts";
import type { Address } from "../address.ts";
import { ConnectionLimiter } from "../connection-limiter.ts";
import type { TlsIdentity } from "../network.ts";
import { RejectedCertificateError, type ServerTls } from "../tls.ts";
import { slicerOf } from "../slicer.ts";
import { checkAllowed, checkClientAddress, checkRevoked } from "./certificate-checks.ts";
import { NodeClock } from "./clock.ts";
import { chainLengthMax, issuersOf } from "./issuers.ts";
import { presentedChain } from "./presented-chain.ts";
import type { NodeResolver } from "./resolver.ts";
import { TlsBuffers } from "./tls-buffers.ts";
import { type LoadedTls, RevocationList, TlsContextSource } from "./tls-files.ts";
import { handshakeText } from "./tls-errors.ts";
import type { Trust, VerifiedChain } from "./trust.ts";

/** For the whole handshake, as in etcd. */
const handshakeTimeoutMs = 10_000;
/** Maximum concurrent handshakes per listener, unless its options raise that. Each holds about 50 KiB. */
const handshakesMax = 1024;

const clock = new NodeClock();

type OnAccepted = (socket: TLSSocket, identity: TlsIdentity) => void;

interface Client {
  readonly remote: Address;
  /** Returns the handshake slot. */
  readonly release: () => void;
  readonly accepted: OnAccepted;
}

/** One handshake. */
interface Handshake extends Client {
  readonly socket: TLSSocket;
  readonly trust: Trust;
  readonly authorities: readonly Certificate[];
  /** The server's certificate. */
  readonly own: Certificate | undefined;
  readonly timer: NodeJS.Timeout;
  isFinished: boolean;
}

export class TlsAcceptor {
  readonly #tls: ServerTls;
  readonly #resolver: NodeResolver;
  readonly #files: TlsContextSource;
  readonly #revoked: RevocationList | undefined;
  readonly slots = new ConnectionLimiter(handshakesMax, clock, () => undefined);
  readonly buffers = new TlsBuffers();
  readonly #inProgress = new Set<Socket>();

  private constructor(tls: ServerTls, resolver: NodeResolver, files: TlsContextSource, revoked?: RevocationList) {
    this.#tls = tls;
    this.#resolver = resolver;
    this.#files = files;
    this.#revoked = revoked;
  }

  /** @throws {NetworkError} `ETLS` for files that cannot be used. */
  static async open(tls: ServerTls, resolver: NodeResolver): Promise<TlsAcceptor> {
    const files = await TlsContextSource.open(tls);
    if (tls.requiresClientCertificate) await files.loadRoots();
    const revoked = tls.crlFile === undefined ? undefined : await RevocationList.open(tls.crlFile);
    if (tls.crlFile !== undefined && revoked !== undefined) tls.observer?.loadedRevocations(tls.crlFile, revoked);
    return new TlsAcceptor(tls, resolver, files, revoked);
  }

  /** Runs the handshake on a socket that was just accepted. Never rejects. */
  async accept(tcpSocket: Socket, accepted: OnAccepted): Promise<void> {
    const remote = remoteOf(tcpSocket);
    const slot = this.slots.take(hostOf(remote), () => tcpSocket.destroy());
    if (slot === undefined) return void tcpSocket.destroy();
    const release = (): void => {
      slot.release();
      this.#inProgress.delete(tcpSocket);
    };
    this.#inProgress.add(tcpSocket);
    tcpSocket.on("error", () => undefined).once("close", release);
    await this.buffers.prepareInput(tcpSocket, handshakeTimeoutMs);
    const [prepared] = await Promise.all([this.#files.current(), this.#revoked?.refresh()]);
    if (!tcpSocket.destroyed) this.#handshake(tcpSocket, prepared, { remote, release, accepted });
  }

  #handshake(tcpSocket: Socket, { context, trust, pair, authorities }: LoadedTls, client: Client): void {
    const options: TLSSocketOptions & Pick<TlsOptions, "ALPNCallback"> = {
      isServer: true,
      secureContext: context,
      requestCert: this.#tls.requiresClientCertificate,
      // Makes OpenSSL abort the handshake of a client without a certificate. Its verification result is otherwise
      // ignored.
      rejectUnauthorized: this.#tls.requiresClientCertificate,
      ALPNCallback: ({ protocols }) => this.#protocolFor(protocols),
    };
    const socket = new TLSSocket(tcpSocket, options);
    const timer = setTimeout(() => this.#fail(handshake, new Error("i/o timeout")), handshakeTimeoutMs);
    const own = pair?.certificate;
    const handshake: Handshake = { ...client, socket, trust, authorities, own, timer, isFinished: false };
    socket.on("error", (error) => this.#fail(handshake, error));
    // Errors after the handshake are emitted only as this event, and would leave the socket open.
    socket.on("_tlsError", (error: Error) => socket.destroy(error));
    socket.once("close", () => this.#fail(handshake, new Error("EOF")));
    socket.once("secure", () => void this.#check(handshake));
  }

  /** Aborts the handshakes in progress. */
  close(): void {
    for (const tcpSocket of this.#inProgress) tcpSocket.destroy();
  }

  /** Prefers HTTP/2, which serves both gRPC and the HTTP handlers. */
  #protocolFor(offered: readonly string[]): string | undefined {
    if (this.#tls.offersHttp2 && offered.includes("h2")) return "h2";
    return offered.includes("http/1.1") ? "http/1.1" : undefined;
  }

  async #check(handshake: Handshake): Promise<void> {
    const { socket } = handshake;
    let presented: readonly Uint8Array[] = [];
    let certificates: readonly Certificate[], path: readonly Certificate[];
    try {
      if (this.#tls.requiresClientCertificate) presented = presentedChain(socket);
      ({ certificates, path } = await this.#verifyClient(handshake, presented));
      const [certificate] = certificates;
      checkAllowed(certificate, this.#tls);
      if (this.#revoked !== undefined) checkRevoked(certificates, this.#revoked);
      if (this.#tls.checksClientAddress === true && certificate !== undefined) {
        await checkClientAddress(certificate, hostOf(handshake.remote), this.#resolver);
      }
    } catch (error) {
      this.#reportExpired(handshake, presented, error as Error);
      this.#fail(handshake, error as Error);
      return;
    }
    if (handshake.isFinished) return;
    this.#end(handshake);
    const closed = certificates.length > 0 && this.#tls.observer?.accepted(hostOf(handshake.remote), path);
    if (closed) socket.once("close", closed);
    const alpn =
      typeof socket.alpnProtocol === "string" && socket.alpnProtocol !== "" ? socket.alpnProtocol : undefined;
    const commonName = certificates[0]?.subject.commonName || undefined;
    const serialNumber = certificates[0]?.serialNumber;
    handshake.accepted(socket, { verified: certificates.length > 0, commonName, serialNumber, alpn });
  }

  /**
   * Returns the client's verified certificates; empty if none was requested.
   *
   * @throws {Error} if they are untrusted.
   */
  async #verifyClient(
    { trust }: Handshake,
    presented: readonly Uint8Array[],
  ): Promise<Pick<VerifiedChain, "certificates" | "path">> {
    if (!this.#tls.requiresClientCertificate) return { certificates: [], path: [] };
    if (presented.length === 0) throw new Error("tls: client didn't provide a certificate");
    return slicerOf(clock).run(
      "certificate verification",
      trust.verifyChain(presented, { name: "client" }, clock.now()),
    );
  }

  /** Any host can present an expired certificate, so only those from a trusted CA are reported. */
  #reportExpired({ remote, authorities }: Handshake, presented: readonly Uint8Array[], { cause }: Error): void {
    const { observer } = this.#tls;
    if (observer === undefined || !(cause instanceof CertificateError) || cause.reason !== "expired") return;
    // The verification has parsed them before.
    const chain = presented.slice(0, chainLengthMax).map((bytes) => parseCertificate(bytes));
    const issuer = issuersOf(chain, authorities)
      .sort((one, other) => other.notAfterMs - one.notAfterMs)
      .at(0);
    if (issuer === undefined || Math.min(chain[0].notAfterMs, issuer.notAfterMs) >= clock.now()) return;
    observer.expired(hostOf(remote), [chain[0], issuer]);
  }

  #fail(handshake: Handshake, error: Error): void {
    if (handshake.isFinished) return;
    this.#end(handshake);
    const text = handshakeText(error) + serverCertificateHint(error, handshake.own);
    this.#tls.rejected(handshake.remote, text === error.message ? error : new Error(text, { cause: error }));
    handshake.socket.destroy();
  }

  #end(handshake: Handshake): void {
    handshake.isFinished = true;
    clearTimeout(handshake.timer);
    handshake.release();
  }
}

/** If the local certificate is not currently valid, some clients close silently and others send `bad certificate`. */
function serverCertificateHint(error: Error, own: Certificate | undefined): string {
  const nowMs = clock.now();
  if (own === undefined || error instanceof RejectedCertificateError) return "";
  if (own.notBeforeMs <= nowMs && nowMs <= own.notAfterMs) return "";
  const dates = `from ${timeText(own.notBeforeMs)} to ${timeText(own.notAfterMs)}`;
  return `: this server's certificate (${own.subject.text}) is valid only ${dates}`;
}

function remoteOf({ remoteAddress, remotePort }: Socket): Address {
  return remoteAddress === undefined ? { path: "" } : { host: unmapIpv4(remoteAddress), port: remotePort ?? 0 };
}

function hostOf(address: Address): string {
  return "path" in address ? "" : address.host;
}

/** Unmaps the address of an IPv4 client on a dual-stack socket. */
function unmapIpv4(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, "");
}
