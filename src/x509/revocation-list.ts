/**
 * The serial numbers in a certificate revocation list (RFC 5280, section 5.1), DER or PEM:
 *
 *     SEQUENCE {                                   CertificateList
 *       SEQUENCE {                                 TBSCertList
 *         INTEGER?  SEQUENCE  SEQUENCE             version, signature algorithm, issuer
 *         Time  Time?                              this and next update
 *         SEQUENCE OF SEQUENCE { INTEGER, ... } ?  revoked: serial number, date, extensions
 *         ...
 *
 * As in etcd, a listed serial number applies to certificates of every issuer, and the CRL's signature and dates
 * are not checked: the file itself is trusted.
 */
import { serialText } from "./certificate.ts";
import { DerReader, tag } from "./der.ts";
import { pemBlocks } from "./pem.ts";

/**
 * @returns serial numbers in the format of {@link Certificate.serialNumber}.
 * @throws {CertificateError} if the CRL is malformed.
 */
export function revokedSerials(file: Uint8Array): ReadonlySet<string> {
  const bytes = pemBlocks(file).find(({ type }) => type === "X509 CRL")?.bytes ?? file;
  const fields = new DerReader(bytes, "x509: malformed crl").inside(tag.sequence).inside(tag.sequence);
  fields.optional(tag.integer);
  for (let count = 0; count < 2; count++) fields.element(tag.sequence);
  fields.time();
  if (fields.hasNext(tag.utcTime) || fields.hasNext(tag.generalizedTime)) fields.time();
  const serials = new Set<string>();
  if (!fields.hasNext(tag.sequence)) return serials;
  const revoked = fields.inside(tag.sequence);
  while (!revoked.isEmpty) serials.add(serialText(revoked.inside(tag.sequence).integer()));
  return serials;
}
