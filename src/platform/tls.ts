/**
 * TLS on a listener or a connection: which files, whom to trust, what to check. The files are named, not read, here:
 * the network reads them, and reads them again when they change on disk.
 */
import type { Certificate } from "../x509/certificate.ts";
import { CertificateError, type Description } from "../x509/certificate-error.ts";
import { timeText } from "../x509/verify.ts";
import type { Logger } from "./logger.ts";
import type { Address } from "./address.ts";

export type TlsVersion = "TLSv1.2" | "TLSv1.3";

/** What both ends have; a path is undefined when there is none. */
export interface TlsMaterial {
  /** PEM: the certificate, then those of its issuers. Comes with `keyFile`. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  /** PEM: whom we trust. Default: the roots of the system. */
  readonly caFile?: string | undefined;
  readonly minVersion?: TlsVersion | undefined;
  readonly maxVersion?: TlsVersion | undefined;
  /** OpenSSL names, joined by colons, for TLS 1.2; TLS 1.3 has no choice of them. Default: Go's. */
  readonly ciphers?: string | undefined;
  /** Common names of which the other end's certificate must bear one; empty = any. */
  readonly allowedNames?: readonly string[] | undefined;
  /** Host names or IPs of which the other end's certificate must be valid for one; empty = any. */
  readonly allowedHostnames?: readonly string[] | undefined;
  /**
   * Receives warnings about files that became unusable (the previous ones stay in use) and about world-readable keys.
   */
  readonly log: Logger;
}

export interface ServerTls extends TlsMaterial {
  readonly certFile: string;
  readonly keyFile: string;
  /** Clients without a certificate that `caFile` verifies are rejected. */
  readonly requiresClientCertificate: boolean;
  /** The certificate's IPs or host names, if it has any, must fit the address that the client comes from. */
  readonly checksClientAddress?: boolean | undefined;
  /** Revoked certificates, DER or PEM; read at every handshake in which it changed. */
  readonly crlFile?: string | undefined;
  /** Clients that offer h2 get it; all others HTTP/1.1. */
  readonly offersHttp2: boolean;
  /** A handshake failed, or the client's certificate was not good enough ({@link RefusedCertificate}). */
  rejected(remote: Address, error: Error): void;
}

export interface ClientTls extends TlsMaterial {
  /** Host name or IP for which the server's certificate must be valid. */
  readonly serverName: string;
  /** If false, the server's certificate is not verified. */
  readonly verifiesServer: boolean;
  /** Protocols offered, best first. */
  readonly alpn: readonly string[];
  /** The server's certificate was not good enough; the connection fails with the same text. */
  refused?(serverName: string, error: RefusedCertificate): void;
}

/** A handshake that failed because of the other end's certificate. The text is Go's. */
export class RefusedCertificate extends Error {
  override readonly name = "RefusedCertificate";
  /** The certificate's subject, issuer and validity dates, for logging. */
  readonly fields: Readonly<Record<string, string>>;

  /** @param certificate - undefined when it could not be read. */
  constructor(message: string, certificate: Certificate | undefined, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    const culprit = cause instanceof CertificateError ? cause.certificate : undefined;
    this.fields = {
      ...(certificate === undefined ? {} : describe(certificate)),
      ...(culprit === undefined || culprit === certificate ? {} : prefixed("authority-", describe(culprit))),
    };
  }
}

function describe({ subject, issuer, notBeforeMs, notAfterMs }: Description): Record<string, string> {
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
