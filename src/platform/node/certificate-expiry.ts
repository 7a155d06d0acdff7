/** Reads the expiry dates of the certificates in a PEM file or on a TLS server. */
import { once } from "node:events";
import { constants, open } from "node:fs/promises";
import { isIP } from "node:net";
import { setImmediate } from "node:timers/promises";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { pemBlocks } from "../../x509/pem.ts";
import type { Address } from "../address.ts";
import type { ClientTls } from "../tls.ts";
import { certificateLane } from "./file-lane.ts";
import { handshakeSignatures } from "./handshake-signatures.ts";

/** A system's whole trust store has about 220 kB. */
const fileBytesMax = 512 * 1024;
const certificatesPerIteration = 8;

export interface Expiry {
  readonly subject: string;
  /** Milliseconds since 1970. */
  readonly notAfter: number;
}

/**
 * @param kind - for a `chain`, the earliest expiry counts. For a bundle of `authorities`, the latest counts, because it
 * often retains an old CA during a rotation.
 * @returns undefined if the file is unreadable, on a stalled volume, or has no certificate, which the TLS code reports.
 */
export async function readExpiry(path: string, kind: "chain" | "authorities"): Promise<Expiry | undefined> {
  try {
    const certificates: Certificate[] = [];
    if (certificateLane.isStalled) return undefined;
    const file = await certificateLane.unlessStalled(certificateLane.run(() => readPrefix(path)));
    if (file === undefined) return undefined;
    for (const { type, bytes } of pemBlocks(file)) {
      if (type === "CERTIFICATE") certificates.push(parseCertificate(bytes));
      // A bundle may have hundreds.
      if (certificates.length % certificatesPerIteration === 0) await setImmediate();
    }
    certificates.sort((one, other) => one.notAfterMs - other.notAfterMs);
    const certificate = certificates.at(kind === "chain" ? 0 : -1);
    return certificate && { subject: certificate.subject.text, notAfter: certificate.notAfterMs };
  } catch {
    return undefined;
  }
}

/**
 * Completes a handshake and sends nothing. The certificate is not verified, so that an expired one can be reported.
 *
 * @returns undefined if the handshake fails.
 */
export async function servedExpiry(
  address: Address,
  options: Pick<ClientTls, "certFile" | "keyFile" | "serverName"> & { readonly timeoutMs: number },
): Promise<Expiry | undefined> {
  const { certFile, keyFile, serverName, timeoutMs } = options;
  try {
    const [{ connect }, { readKeyPair }] = await Promise.all([import("node:tls"), import("./certificate-files.ts")]);
    const { cert, key } = certFile === undefined || keyFile === undefined ? {} : readKeyPair(certFile, keyFile);
    const name = isIP(serverName) === 0 ? { servername: serverName } : {};
    // Since Node.js 24, the default security level rejects a client certificate with a 1024-bit key.
    const ciphers = "DEFAULT:@SECLEVEL=1";
    const socket = connect({
      ...address,
      ...name,
      ...handshakeSignatures(),
      cert,
      key,
      ciphers,
      rejectUnauthorized: false,
    });
    try {
      await once(
        socket.on("error", () => undefined),
        "secureConnect",
        { signal: AbortSignal.timeout(timeoutMs) },
      );
      const { subject, notAfterMs } = parseCertificate(socket.getPeerCertificate().raw);
      return { subject: subject.text, notAfter: notAfterMs };
    } finally {
      socket.destroy();
    }
  } catch {
    return undefined;
  }
}

async function readPrefix(path: string): Promise<Uint8Array> {
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const size = Math.min((await file.stat()).size, fileBytesMax);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(size), 0, size, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}
