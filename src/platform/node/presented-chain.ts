/**
 * Reads the certificates that the remote end of a TLS connection sent. `getPeerCertificate(true)` is no substitute: it omits
 * certificates that are not on OpenSSL's path, adds trusted ones, and never returns if two trusted CAs have signed each other.
 */
import type { TLSSocket } from "node:tls";

/** The maximum length of a presented chain. OpenSSL's limit of 100 KiB allows a few hundred certificates. */
const certificatesMax = 1000;

/** The chain in the order in which it was sent. */
export function presentedChain(socket: TLSSocket): Uint8Array[] {
  const chain: Uint8Array[] = [];
  let certificate = socket.getPeerX509Certificate();
  while (certificate !== undefined && chain.length < certificatesMax) {
    chain.push(certificate.raw);
    certificate = certificate.issuerCertificate;
  }
  return chain;
}
