/**
 * TLS settings for a listener or a connection. The network implementation reads the files that they name, and reloads
 * them when they change.
 */
import type { Certificate } from "../x509/certificate.ts";
import { CertificateError, type CertificateSummary } from "../x509/certificate-error.ts";
import { timeText } from "../x509/verify.ts";
import type { Logger } from "./logger.ts";
import type { Address } from "./address.ts";

export type TlsVersion = "TLSv1.2" | "TLSv1.3";

/** The certificates that a handshake would use now. */
export interface LoadedCertificates {
  /** Leaf first. */
  readonly chain: readonly Certificate[];
  /** Empty if the system's roots are trusted. */
  readonly authorities: readonly Certificate[];
}

/** The revocation list that a listener uses. */
export interface Revocations {
  /** Reloads the file as a handshake does. */
  refresh(): Promise<void>;
  /** @throws {Error} if the file is unusable. */
  has(serial: string): boolean;
}

/** Learns which certificates are in use. Chains have the leaf first. */
export interface CertificateObserver {
  /** A listener or dialer has loaded the files. `current` reloads them as a handshake does. */
  loaded(material: TlsMaterial, current: () => Promise<LoadedCertificates>): void;
  /** A listener has loaded its revocation list. */
  loadedRevocations(path: string, list: Revocations): void;
  /** @param chain - ends with the trust anchor. @returns the function to call when the connection closes. */
  accepted(host: string, chain: readonly Certificate[]): () => void;
  /** A client was rejected whose certificate is from a trusted CA, because it or the CA has expired. */
  expired(host: string, chain: readonly Certificate[]): void;
}

/** The settings that clients and servers have in common. */
export interface TlsMaterial {
  /** A PEM file with the certificate and its issuers. Requires `keyFile`. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  /** A PEM file with the trusted CAs. Defaults to the system's roots. */
  readonly caFile?: string | undefined;
  /** PEM content, each instead of the corresponding file. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
  /** Adds the file named by `NODE_EXTRA_CA_CERTS` to the system's roots. Default false, as in etcd. */
  readonly trustsNodeExtraCas?: boolean | undefined;
  readonly minVersion?: TlsVersion | undefined;
  readonly maxVersion?: TlsVersion | undefined;
  /** Colon-separated OpenSSL names for TLS 1.2; TLS 1.3 suites are not configurable. Defaults to Go's suites. */
  readonly ciphers?: string | undefined;
  /** The remote certificate must have one of these common names. Empty allows any. */
  readonly allowedNames?: readonly string[] | undefined;
  /** The remote certificate must be valid for one of these host names or IP addresses. Empty allows any. */
  readonly allowedHostnames?: readonly string[] | undefined;
  /**
   * Receives warnings about files that became unusable (the previous ones stay in use) and about world-readable keys.
   */
  readonly log: Logger;
  readonly observer?: CertificateObserver | undefined;
}

export interface ServerTls extends TlsMaterial {
  readonly certFile: string;
  readonly keyFile: string;
  /** Clients without a certificate that `caFile` verifies are rejected. */
  readonly requiresClientCertificate: boolean;
  /** If the client's certificate has IP or DNS SANs, one must match the client's source address. */
  readonly checksClientAddress?: boolean | undefined;
  /** A revocation list in DER or PEM. A change applies to the next handshake. */
  readonly crlFile?: string | undefined;
  /** Negotiate h2 with clients that offer it, and HTTP/1.1 with all others. */
  readonly offersHttp2: boolean;
  /** Called when a handshake fails or the client's certificate is rejected ({@link RejectedCertificateError}). */
  rejected(remote: Address, error: Error): void;
}

export interface ClientTls extends TlsMaterial {
  /** Host name or IP for which the server's certificate must be valid. */
  readonly serverName: string;
  /** If false, the server's certificate is not verified. */
  readonly verifiesServer: boolean;
  /** The protocols to offer, in order of preference. */
  readonly alpn: readonly string[];
  /** Called when the server's certificate is rejected. The connection fails with the same message. */
  rejected?(serverName: string, error: RejectedCertificateError): void;
}

/** A handshake failed because of the remote end's certificate. The message is Go's. */
export class RejectedCertificateError extends Error {
  override readonly name = "RejectedCertificateError";
  /** The certificate's subject, issuer and validity dates, for logging. */
  readonly fields: Readonly<Record<string, string>>;

  /** @param certificate - undefined if it could not be parsed. */
  constructor(message: string, certificate: Certificate | undefined, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    const culprit = cause instanceof CertificateError ? cause.certificate : undefined;
    this.fields = {
      ...(certificate === undefined ? {} : describe(certificate)),
      ...(culprit === undefined || culprit === certificate ? {} : prefixed("authority-", describe(culprit))),
    };
  }
}

function describe({ subject, issuer, notBeforeMs, notAfterMs }: CertificateSummary): Record<string, string> {
  return {
    subject: subject.text,
    issuer: issuer.text,
    "not-before": timeText(notBeforeMs),
    "not-after": timeText(notAfterMs),
  };
}

function prefixed(prefix: string, fields: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [prefix + name, value]));
}
