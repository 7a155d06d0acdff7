/**
 * Reads the certificates that the remote end of a TLS connection sent.
 *
 * In some Node.js versions, `getPeerX509Certificate` removes the certificates after the leaf from the session and never
 * frees them. `getPeerCertificate(true)` does not leak, but is no substitute: it omits certificates that are not on
 * OpenSSL's path, adds trusted ones, and never returns if two trusted CAs have signed each other.
 */
import type { TLSSocket } from "node:tls";
import type { Logger } from "../logger.ts";

/** The maximum length of a presented chain. OpenSSL's limit of 100 KiB allows a few hundred certificates. */
const certificatesMax = 1000;

export class ChainReader {
  #chainsLeft: number;

  /** @param chainsUntilWarning - counts only chains of more than one certificate. */
  constructor(chainsUntilWarning: number) {
    this.#chainsLeft = chainsUntilWarning;
  }

  /** The chain in the order in which it was sent. Call it only once per connection. Warns once if Node.js leaks. */
  read(socket: TLSSocket, log: Logger): Uint8Array[] {
    const chain = chainOf(socket);
    if (chain.length > 1 && --this.#chainsLeft === 0 && chainOf(socket).length < chain.length) {
      log.warn(
        "this Node.js version leaks memory for each TLS connection that presents a certificate chain; " +
          "upgrade to the latest Node.js 24 or 26",
        { "node-version": process.version },
      );
    }
    return chain;
  }
}

/** For all listeners and dialers of the process. A command that connects a few times leaks too little to warn. */
export const chainReader = new ChainReader(100);

function chainOf(socket: TLSSocket): Uint8Array[] {
  const chain: Uint8Array[] = [];
  let certificate = socket.getPeerX509Certificate();
  while (certificate !== undefined && chain.length < certificatesMax) {
    chain.push(certificate.raw);
    certificate = certificate.issuerCertificate;
  }
  return chain;
}
