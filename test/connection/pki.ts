/** Certificates in files, generated without openssl. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Pair } from "../support/certificates.ts";
import {
  alternativeNames,
  type CertificateSpec,
  extendedUsage,
  type GeneratedCertificate,
  isAuthority,
  makeCertificate,
} from "../support/generated-certificates.ts";

export const authority = makeCertificate({ name: "ca", keyNumber: 1, extensions: [isAuthority()] });
export const otherAuthority = makeCertificate({ name: "other", keyNumber: 2, extensions: [isAuthority()] });
export const expired: CertificateSpec = { fromDay: -10, toDay: -2 };

/** Valid for clients, and for a server at 127.0.0.1 but not `localhost`. */
export function issue(spec: CertificateSpec = {}): GeneratedCertificate {
  const extensions = [extendedUsage("serverAuth", "clientAuth"), alternativeNames("IP:127.0.0.1")];
  return makeCertificate({ issuer: authority, extensions, ...spec });
}

export function writeFile(path: string, text: string | Buffer): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

/** @param base - the path without `.crt` and `.key`. */
export function writePair(base: string, { pem, key }: GeneratedCertificate): Pair {
  return {
    cert: writeFile(`${base}.crt`, pem),
    key: writeFile(`${base}.key`, key.export({ type: "pkcs8", format: "pem" })),
  };
}
