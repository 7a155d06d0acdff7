/** The client side of TLS: the handshake and the verification of the server's certificate. */
import { isIP, type Socket } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { runToCompletion } from "../../base/steps.ts";
import type { Certificate } from "../../x509/certificate.ts";
import { CertificateError } from "../../x509/certificate-error.ts";
import { NetworkError, type TlsIdentity } from "../network.ts";
import { type ClientTls, RejectedCertificateError } from "../tls.ts";
import { slicerOf } from "../slicer.ts";
import { checkAllowed } from "./certificate-checks.ts";
import { NodeClock } from "./clock.ts";
import { networkError, timedOut } from "./network-errors.ts";
import { presentedChain } from "./presented-chain.ts";
import { type LoadedTls, TlsContextSource } from "./tls-files.ts";
import { alertText } from "./tls-errors.ts";
import { parseUnverified, type Trust } from "./trust.ts";

const clock = new NodeClock();

export interface SecureSocket {
  /** Reading starts when the first `data` listener is added. */
  readonly socket: TLSSocket;
  readonly identity: TlsIdentity;
  /** The error to report if the server closes the connection before sending anything. */
  readonly earlyCloseError: () => NetworkError;
}

/** A connected socket from which nothing has been read. */
interface Target {
  readonly socket: Socket;
}

/** @throws {NetworkError} */
export async function dialTls(target: Target, tls: ClientTls, timeoutMs: number): Promise<SecureSocket> {
  const startMs = performance.now();
  const prepared = await filesFor(target.socket, tls, timeoutMs);
  const remainingMs = timeoutMs === 0 ? 0 : Math.max(1, timeoutMs - (performance.now() - startMs));
  return handshake(target, tls, prepared, remainingMs, timeoutMs);
}

/** Only the first dial with these files waits for a stalled volume. The socket is closed on failure. */
function filesFor(socket: Socket, tls: ClientTls, timeoutMs: number): Promise<LoadedTls> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      clearTimeout(timer);
      socket.destroy();
      reject(error);
    };
    const closed = (): void => fail(handshakeError(closedInHandshakeText, undefined));
    const timer = timeoutMs > 0 ? setTimeout(() => fail(timedOut(timeoutMs)), timeoutMs) : undefined;
    socket.on("error", () => undefined).once("close", closed);
    TlsContextSource.forDial(tls).then((prepared) => {
      if (socket.destroyed) return closed();
      clearTimeout(timer);
      socket.off("close", closed);
      resolve(prepared);
    }, fail);
  });
}

function handshake(
  target: Target,
  tls: ClientTls,
  { context, trust, pair }: LoadedTls,
  remainingMs: number,
  timeoutMs: number,
): Promise<SecureSocket> {
  return new Promise((resolve, reject) => {
    const chain = pair?.chain ?? [];
    const servername = tls.serverName.replace(/\.$/, "");
    const socket = connect({
      ...target,
      secureContext: context,
      ALPNProtocols: [...tls.alpn],
      // The certificate is verified below. Nothing is read or written before that.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
      ...(isIP(servername) === 0 && servername !== "" ? { servername } : {}),
    });
    const timer = timeoutMs > 0 ? setTimeout(() => socket.destroy(timedOut(timeoutMs)), remainingMs) : undefined;
    const fail = (error: Error): void => {
      clearTimeout(timer);
      socket.destroy();
      const reason = toNetworkError(error);
      const isEnd = reason.message === closedInHandshakeText && chain.length > 0;
      reject(isEnd ? handshakeError(diagnoseEarlyClose(trust, chain).message, error) : reason);
    };
    const closed = (): void => fail(new NetworkError("ECONNRESET", closedInHandshakeText));
    socket.once("error", fail);
    socket.once("close", closed);
    const finish = async (): Promise<void> => {
      let certificate: Certificate;
      try {
        certificate = await verifyServer(socket, tls, trust);
      } catch (error) {
        if (error instanceof RejectedCertificateError) tls.rejected?.(tls.serverName, error);
        fail(handshakeError((error as Error).message, error));
        return;
      }
      clearTimeout(timer);
      const alpn = socket.alpnProtocol || undefined;
      const identity = { verified: tls.verifiesServer, commonName: certificate.subject.commonName || undefined, alpn };
      resolve({ socket, identity, earlyCloseError: () => diagnoseEarlyClose(trust, chain) });
      socket.off("error", fail);
      socket.off("close", closed);
      // Covers the gap until the owner adds its handlers, in this event loop iteration. An earlier error appears as a
      // closed socket.
      socket.on("error", () => undefined);
    };
    socket.once("secureConnect", () => void finish());
  });
}

/** Verifies and returns the server's certificate. @throws {Error} if it is rejected. */
async function verifyServer(socket: TLSSocket, tls: ClientTls, trust: Trust): Promise<Certificate> {
  const presented = presentedChain(socket);
  if (presented.length === 0) throw new Error("tls: server presented no certificate");
  const role = { name: "server", host: tls.serverName } as const;
  const steps = tls.verifiesServer ? trust.verify(presented, role, clock.now()) : parseUnverified(presented, role);
  const [certificate] = await slicerOf(clock).run("certificate verification", steps);
  // As in Go, a name in an unverified certificate never counts as allowed.
  checkAllowed(tls.verifiesServer ? certificate : undefined, tls);
  return certificate;
}

/**
 * With TLS 1.3 the server verifies the client certificate after the client's handshake has completed, and not every
 * server sends an alert. So verify the local certificate here to find the likely cause.
 */
function diagnoseEarlyClose(trust: Trust, chain: readonly Uint8Array[]): NetworkError {
  if (chain.length === 0) return new NetworkError("EOF", "EOF: the server closed the connection without sending data");
  try {
    const [{ subject }] = runToCompletion(trust.verify(chain, { name: "client" }, clock.now()));
    return new NetworkError(
      "EOF",
      `EOF: the server closed the connection; its log shows whether it rejected the client certificate (${subject.text})`,
    );
  } catch (cause) {
    if (!(cause instanceof RejectedCertificateError)) throw cause;
    const refusal = cause.cause instanceof CertificateError ? cause.cause.reason : "other";
    const { subject = "" } = cause.fields;
    const reason = cause.message.replace(/^tls: failed to verify certificate: /, "");
    return new NetworkError(
      "EOF",
      `${alertTexts[refusal]}: the server closed the connection, probably because of the client certificate ` +
        `(${subject}): ${reason}`,
    );
  }
}

const closedInHandshakeText = "EOF: the server closed the connection during the handshake";

/** The alerts that a Go server sends. */
const alertTexts = {
  expired: "tls: expired certificate",
  unknownAuthority: "tls: unknown certificate authority",
  other: "tls: bad certificate",
} as const;

function toNetworkError(error: Error): NetworkError {
  if (error instanceof NetworkError) return error;
  const code = (error as NodeJS.ErrnoException).code ?? "";
  const alert = alertText(code);
  if (alert !== undefined) return handshakeError(alert, error);
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER" || code === "ERR_SSL_PACKET_LENGTH_TOO_LONG") {
    return handshakeError("tls: first record does not look like a TLS handshake", error);
  }
  // Node's message when the server closes the connection, as an etcd without TLS does.
  if (error.message.startsWith("Client network socket disconnected"))
    return handshakeError(closedInHandshakeText, error);
  if (code.startsWith("ERR_SSL_") || code === "EPROTO") return handshakeError(error.message, error);
  return networkError(error);
}

function handshakeError(message: string, cause: unknown): NetworkError {
  return new NetworkError("ETLS", message, { cause });
}
