/**
 * Parses an X.509 certificate (RFC 5280, section 4.1) as Go's crypto/x509 does. No library is used, because the
 * available ones accept more or less than Go does, and such parser differentials are a security risk.
 *
 *     SEQUENCE {                                            Certificate
 *       SEQUENCE {                                          tbsCertificate
 *         [0] version?  serial number  signature algorithm
 *         issuer  SEQUENCE { not before, not after }  subject
 *         public key  [1] [2] unique identifiers?  [3] extensions?
 *       }
 *       signature algorithm  signature
 *     }
 */
import { equalBytes } from "../base/bytes.ts";
import { CertificateError } from "./certificate-error.ts";
import { contextTag, DerReader, tag } from "./der.ts";
import { type Extensions, noExtensions, parseExtensions } from "./extensions.ts";
import {
  algorithmIdentifier,
  parsePublicKey,
  type PublicKey,
  signatureAlgorithm,
  type SignatureAlgorithm,
} from "./keys.ts";
import { type DistinguishedName, parseName } from "./names.ts";

export interface Certificate extends Readonly<Extensions> {
  /** The complete DER encoding. Like all byte fields, it is a view of the input. */
  readonly raw: Uint8Array;
  /** The DER encoding of tbsCertificate, which the signature covers. */
  readonly rawTbs: Uint8Array;
  /** 1 to 3. Only version 3 has extensions. */
  readonly version: number;
  /** In hex, without leading zero bytes. */
  readonly serialNumber: string;
  readonly issuer: DistinguishedName;
  readonly subject: DistinguishedName;
  /** The DER encoding. Names are compared byte for byte. */
  readonly rawIssuer: Uint8Array;
  readonly rawSubject: Uint8Array;
  /** The validity period in Unix milliseconds, inclusive. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Undefined for a key algorithm that Go does not support. */
  readonly publicKey: PublicKey | undefined;
  /** SubjectPublicKeyInfo. */
  readonly rawPublicKey: Uint8Array;
  /** Undefined for an algorithm that Go does not support. */
  readonly signatureAlgorithm: SignatureAlgorithm | undefined;
  readonly signature: Uint8Array;
}

/** @param der - exactly one certificate, without trailing data. @throws {CertificateError} with Go's message. */
export function parseCertificate(der: Uint8Array): Certificate {
  const outer = new DerReader(der, "x509: malformed certificate");
  const { content } = outer.element(tag.sequence);
  if (!outer.isEmpty) throw new CertificateError("x509: trailing data");
  const parts = new DerReader(content, "x509: malformed tbs certificate");
  const tbs = parts.element(tag.sequence);
  const fields = new DerReader(tbs.content, "x509: malformed tbs certificate");
  const version = versionOf(fields);
  const serialNumber = serialOf(fields);
  const algorithm = fields.element(tag.sequence);
  if (!equalBytes(algorithm.whole, parts.element(tag.sequence).whole)) {
    throw new CertificateError("x509: inner and outer signature algorithm identifiers don't match");
  }
  const algorithmReader = new DerReader(algorithm.content, "x509: malformed signature algorithm identifier");
  const signedWith = signatureAlgorithm(algorithmIdentifier(algorithmReader));
  const rawIssuer = fields.element(tag.sequence).whole;
  const issuer = parseName(rawIssuer);
  const validity = fields.inside(tag.sequence, "x509: malformed validity");
  const [notBeforeMs, notAfterMs] = [validity.time(), validity.time()];
  const rawSubject = fields.element(tag.sequence).whole;
  const subject = parseName(rawSubject);
  const rawPublicKey = fields.element(tag.sequence).whole;
  const publicKey = parsePublicKey(rawPublicKey);
  return {
    ...extensionsOf(fields, version),
    raw: der,
    rawTbs: tbs.whole,
    version,
    serialNumber,
    issuer,
    subject,
    rawIssuer,
    rawSubject,
    notBeforeMs,
    notAfterMs,
    publicKey,
    rawPublicKey,
    signatureAlgorithm: signedWith,
    signature: signatureOf(parts),
  };
}

function versionOf(fields: DerReader): number {
  const encodedVersion = fields.optional(contextTag(0, "constructed"));
  if (encodedVersion === undefined) return 1;
  const reader = new DerReader(encodedVersion, "x509: malformed version");
  const version = reader.int64() + 1n;
  if (!reader.isEmpty || version < 1n) throw reader.error();
  if (version > 3n) throw new CertificateError("x509: invalid version");
  return Number(version);
}

function serialOf(fields: DerReader): string {
  const serial = fields.integer();
  if (serial[0] >= 0x80) throw new CertificateError("x509: negative serial number");
  return serialText(serial);
}

/** @param serial - non-negative, big-endian. */
export function serialText(serial: Uint8Array): string {
  const { buffer, byteOffset, byteLength } = serial;
  return Buffer.from(buffer, byteOffset, byteLength)
    .toString("hex")
    .replace(/^00(?=.)/, "");
}

function extensionsOf(fields: DerReader, version: number): Extensions {
  if (version === 1) return noExtensions();
  for (const uniqueIdentifier of [1, 2]) fields.optional(contextTag(uniqueIdentifier, "primitive"));
  const extensions = version === 3 ? fields.optional(contextTag(3, "constructed")) : undefined;
  if (extensions === undefined) return noExtensions();
  return parseExtensions(new DerReader(extensions, "x509: malformed extensions").inside(tag.sequence));
}

function signatureOf(parts: DerReader): Uint8Array {
  const { bytes, unusedBits } = parts.bitString();
  // A signature is a whole number of bytes. Otherwise return an empty signature, which never verifies.
  return unusedBits === 0 ? bytes : new Uint8Array();
}
