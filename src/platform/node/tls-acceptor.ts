/**
 * The accepting side of TLS: sockets go in, and come out when the handshake is done and the client's certificate has
 * passed all checks. Concurrent handshakes are limited in number and in time.
 *
 * The sockets are made here and not by node:tls's server: that server either rejects clients based on OpenSSL's
 * verification, or admits clients without a certificate, to which OpenSSL could still send an explanatory alert.
 */
import type { Socket } from "node:net";
import { TLSSocket, type TlsOptions, type TLSSocketOptions } from "node:tls";
import type { Certificate } from "../../x509/certificate.ts";
import { timeText } from "../../x509/verify.ts";
import type { Address } from "../address.ts";
import type { TlsIdentity } from "../network.ts";
import { RefusedCertificate, type ServerTls } from "../tls.ts";
import { slicerOf } from "../slicer.ts";
import { checkAllowed, checkClientAddress, checkRevoked } from "./certificate-checks.ts";
import { NodeClock } from "./clock.ts";
import type { NodeResolver } from "./resolver.ts";
import { RevocationList, TlsContextSource } from "./tls-files.ts";
import { handshakeText } from "./tls-errors.ts";
import { presentedCertificates, type Trust } from "./trust.ts";

/** etcd's: all of a handshake, from the first byte on. */
const handshakeTimeoutMs = 10_000;
/** Maximum concurrent handshakes per listener; further clients are closed immediately. Each holds some 50 KiB. */
const handshakesMax = 1024;

const clock = new NodeClock();

/** One handshake. */
interface Attempt {
  readonly socket: TLSSocket;
  readonly below: Socket;
  readonly remote: Address;
  readonly trust: Trust;
  /** Our certificate. */
  readonly own: Certificate | undefined;
  readonly timer: NodeJS.Timeout;
  isOver: boolean;
}

export class TlsAcceptor {
  readonly #tls: ServerTls;
  readonly #resolver: NodeResolver;
  readonly #files: TlsContextSource;
  readonly #revoked: RevocationList | undefined;
  readonly #accepted: (socket: TLSSocket, identity: TlsIdentity) => void;
  readonly #underWay = new Set<Attempt>();

  /** @throws {NetworkError} `ETLS` for files that cannot be used. */
  constructor(tls: ServerTls, resolver: NodeResolver, accepted: (socket: TLSSocket, identity: TlsIdentity) => void) {
    this.#tls = tls;
    this.#resolver = resolver;
    this.#accepted = accepted;
    this.#files = new TlsContextSource(tls);
    this.#revoked = tls.crlFile === undefined ? undefined : new RevocationList(tls.crlFile);
  }

  /** Begins the handshake on a socket that was just accepted. */
  accept(below: Socket): void {
    if (this.#underWay.size >= handshakesMax) {
      below.destroy();
      return;
    }
    const { context, trust, pair } = this.#files.current();
    const options: TLSSocketOptions & Pick<TlsOptions, "ALPNCallback"> = {
      isServer: true,
      secureContext: context,
      requestCert: this.#tls.requiresClientCertificate,
      // OpenSSL ends the handshake of a client that has no certificate at all. What it thinks of others is not asked for.
      rejectUnauthorized: this.#tls.requiresClientCertificate,
      ALPNCallback: ({ protocols }) => this.#protocolFor(protocols),
    };
    const remote = remoteOf(below);
    const socket = new TLSSocket(below, options);
    const timer = setTimeout(() => this.#fail(attempt, new Error("i/o timeout")), handshakeTimeoutMs);
    const own = pair?.certificate;
    const attempt: Attempt = { socket, below, remote, trust, own, timer, isOver: false };
    this.#underWay.add(attempt);
    socket.on("error", (error) => this.#fail(attempt, error));
    // Errors of a session that is up come by this event alone; without an end the socket would stay open.
    socket.on("_tlsError", (error: Error) => socket.destroy(error));
    socket.once("close", () => this.#fail(attempt, new Error("EOF")));
    socket.once("secure", () => void this.#check(attempt));
  }

  /** Aborts the handshakes in progress. */
  close(): void {
    for (const { below } of this.#underWay) below.destroy();
  }

  /** Prefers HTTP/2, which serves both gRPC and the HTTP handlers. */
  #protocolFor(offered: readonly string[]): string | undefined {
    if (this.#tls.offersHttp2 && offered.includes("h2")) return "h2";
    return offered.includes("http/1.1") ? "http/1.1" : undefined;
  }

  async #check(attempt: Attempt): Promise<void> {
    const { socket } = attempt;
    let certificates: readonly Certificate[];
    try {
      certificates = await this.#judge(attempt);
      const [certificate] = certificates;
      checkAllowed(certificate, this.#tls);
      if (this.#revoked !== undefined) checkRevoked(certificates, this.#revoked);
      if (this.#tls.checksClientAddress === true && certificate !== undefined) {
        await checkClientAddress(certificate, hostOf(attempt.remote), this.#resolver);
      }
    } catch (error) {
      this.#fail(attempt, error as Error);
      return;
    }
    if (attempt.isOver) return;
    this.#end(attempt);
    const alpn =
      typeof socket.alpnProtocol === "string" && socket.alpnProtocol !== "" ? socket.alpnProtocol : undefined;
    const commonName = certificates[0]?.subject.commonName || undefined;
    this.#accepted(socket, { verified: certificates.length > 0, commonName, alpn });
  }

  /** The client's certificates; none when none was asked for. @throws {Error} when they are not to be trusted, by rejection. */
  async #judge({ socket, trust }: Attempt): Promise<readonly Certificate[]> {
    if (!this.#tls.requiresClientCertificate) return [];
    const presented = presentedCertificates(socket);
    if (presented.length === 0) throw new Error("tls: client didn't provide a certificate");
    return slicerOf(clock).run("certificate verification", trust.judge(presented, { name: "client" }, clock.now()));
  }

  #fail(attempt: Attempt, error: Error): void {
    if (attempt.isOver) return;
    this.#end(attempt);
    const text = handshakeText(error) + ownFault(error, attempt.own);
    this.#tls.rejected(attempt.remote, text === error.message ? error : new Error(text, { cause: error }));
    attempt.socket.destroy();
  }

  #end(attempt: Attempt): void {
    attempt.isOver = true;
    clearTimeout(attempt.timer);
    this.#underWay.delete(attempt);
  }
}

/** If the local certificate is not currently valid, some clients close silently and others send `bad certificate`. */
function ownFault(error: Error, own: Certificate | undefined): string {
  const nowMs = clock.now();
  if (own === undefined || error instanceof RefusedCertificate) return "";
  if (own.notBeforeMs <= nowMs && nowMs <= own.notAfterMs) return "";
  const dates = `from ${timeText(own.notBeforeMs)} to ${timeText(own.notAfterMs)}`;
  return `: our own certificate (${own.subject.text}) is valid ${dates} only`;
}

function remoteOf({ remoteAddress, remotePort }: Socket): Address {
  return remoteAddress === undefined ? { path: "" } : { host: plainAddress(remoteAddress), port: remotePort ?? 0 };
}

function hostOf(address: Address): string {
  return "path" in address ? "" : address.host;
}

/** An IPv4 client on a socket that listens for IPv6 too. */
function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, "");
}
