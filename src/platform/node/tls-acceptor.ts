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
import { ConnectionLimiter } from "../connection-limiter.ts";
import type { TlsIdentity } from "../network.ts";
import { RefusedCertificate, type ServerTls } from "../tls.ts";
import { slicerOf } from "../slicer.ts";
import { checkAllowed, checkClientAddress, checkRevoked } from "./certificate-checks.ts";
import { NodeClock } from "./clock.ts";
import type { NodeResolver } from "./resolver.ts";
import { type Prepared, RevocationList, TlsContextSource } from "./tls-files.ts";
import { handshakeText } from "./tls-errors.ts";
import { presentedCertificates, type Trust } from "./trust.ts";

/** etcd's: all of a handshake, from the first byte on. */
const handshakeTimeoutMs = 10_000;
/** Maximum concurrent handshakes per listener. Each holds some 50 KiB. */
const handshakesMax = 1024;

const clock = new NodeClock();

type Accepted = (socket: TLSSocket, identity: TlsIdentity) => void;

interface Client {
  readonly remote: Address;
  /** Returns the handshake slot. */
  readonly release: () => void;
  readonly accepted: Accepted;
}

/** One handshake. */
interface Attempt extends Client {
  readonly socket: TLSSocket;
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
  readonly #slots = new ConnectionLimiter(handshakesMax, clock, () => undefined);
  readonly #underWay = new Set<Socket>();

  private constructor(tls: ServerTls, resolver: NodeResolver, files: TlsContextSource, revoked?: RevocationList) {
    this.#tls = tls;
    this.#resolver = resolver;
    this.#files = files;
    this.#revoked = revoked;
  }

  /** @throws {NetworkError} `ETLS` for files that cannot be used, by rejection. */
  static async open(tls: ServerTls, resolver: NodeResolver): Promise<TlsAcceptor> {
    const files = await TlsContextSource.open(tls);
    if (tls.requiresClientCertificate) await files.loadRoots();
    const revoked = tls.crlFile === undefined ? undefined : await RevocationList.open(tls.crlFile);
    return new TlsAcceptor(tls, resolver, files, revoked);
  }

  /** Runs the handshake on a socket that was just accepted. Never rejects. */
  async accept(below: Socket, accepted: Accepted): Promise<void> {
    const remote = remoteOf(below);
    const slot = this.#slots.take(hostOf(remote), () => below.destroy());
    if (slot === undefined) return void below.destroy();
    const release = (): void => {
      slot.release();
      this.#underWay.delete(below);
    };
    this.#underWay.add(below);
    below.on("error", () => undefined).once("close", release);
    const [prepared] = await Promise.all([this.#files.current(), this.#revoked?.refresh()]);
    if (!below.destroyed) this.#handshake(below, prepared, { remote, release, accepted });
  }

  #handshake(below: Socket, { context, trust, pair }: Prepared, client: Client): void {
    const options: TLSSocketOptions & Pick<TlsOptions, "ALPNCallback"> = {
      isServer: true,
      secureContext: context,
      requestCert: this.#tls.requiresClientCertificate,
      // OpenSSL ends the handshake of a client that has no certificate at all. What it thinks of others is not asked for.
      rejectUnauthorized: this.#tls.requiresClientCertificate,
      ALPNCallback: ({ protocols }) => this.#protocolFor(protocols),
    };
    const socket = new TLSSocket(below, options);
    const timer = setTimeout(() => this.#fail(attempt, new Error("i/o timeout")), handshakeTimeoutMs);
    const own = pair?.certificate;
    const attempt: Attempt = { ...client, socket, trust, own, timer, isOver: false };
    socket.on("error", (error) => this.#fail(attempt, error));
    // Errors of a session that is up come by this event alone; without an end the socket would stay open.
    socket.on("_tlsError", (error: Error) => socket.destroy(error));
    socket.once("close", () => this.#fail(attempt, new Error("EOF")));
    socket.once("secure", () => void this.#check(attempt));
  }

  /** Aborts the handshakes in progress. */
  close(): void {
    for (const below of this.#underWay) below.destroy();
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
    attempt.accepted(socket, { verified: certificates.length > 0, commonName, alpn });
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
    attempt.release();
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
