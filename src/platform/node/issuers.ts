/** Finds the CA of a certificate by signatures alone, so also for one that has expired. This grants no access. */
import { X509Certificate } from "node:crypto";
import type { Certificate } from "../../x509/certificate.ts";

/** Bounds the signature checks that a remote end can cause. */
export const chainLengthMax = 4;

/** @param chain - leaf first. @returns the CAs among `authorities` that issued it, directly or through the chain. */
export function issuersOf(chain: readonly Certificate[], authorities: readonly Certificate[]): Certificate[] {
  const intermediates = chain.slice(1, chainLengthMax);
  let next: Certificate | undefined = chain[0];
  for (let length = 0; next !== undefined && length < chainLengthMax; length++) {
    const certificate: Certificate = next;
    const issuers = authorities.filter((authority) => hasSigned(authority, certificate));
    if (issuers.length > 0) return issuers;
    next = intermediates.find(
      (one) => one !== certificate && one.basicConstraints?.isAuthority === true && hasSigned(one, certificate),
    );
  }
  return [];
}

function hasSigned(issuer: Certificate, certificate: Certificate): boolean {
  if (Buffer.compare(issuer.raw, certificate.raw) === 0) return true;
  if (Buffer.compare(issuer.rawSubject, certificate.rawIssuer) !== 0) return false;
  try {
    return new X509Certificate(certificate.raw).verify(new X509Certificate(issuer.raw).publicKey);
  } catch {
    return false; // OpenSSL cannot parse it
  }
}
