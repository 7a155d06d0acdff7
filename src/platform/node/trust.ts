/**
 * Verifies the remote end's certificate chain. OpenSSL performs the handshake, but verification follows Go's rules
 * (`x509/verify.ts`), because the two differ on key usage, on intermediate CAs as the only trust anchors, and on
 * unordered chains.
 *
 * Signature checks are a large share of a handshake's cost, and most clients reconnect. The result is therefore cached
 * while the chain is valid. Reloading the files clears the cache.
 */
import { constants, createHash, createPublicKey, type KeyObject, verify as verifySignature } from "node:crypto";
import type { TLSSocket } from "node:tls";
import type { Steps } from "../../base/steps.ts";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { CertificateError } from "../../x509/certificate-error.ts";
import { CertificatePool } from "../../x509/pool.ts";
import { keyWeakness, type SignedBytes } from "../../x509/signature.ts";
import { usage, verify } from "../../x509/verify.ts";
import { RefusedCertificate } from "../tls.ts";

/** Good verdicts that are kept; each holds the certificates, a few KiB. */
const verdictsMax = 256;
/** Go's limit, against clients that keep us busy. */
const rsaBitsMax = 8192;
/** Certificates that one end may send; OpenSSL's limit of 100 KiB allows some hundred. */
const certificatesMax = 1000;

/** Certificates that are read in a millisecond or two. */
const certificatesAtOnce = 16;

/** What the other end is to us. */
export interface Role {
  readonly name: "client" | "server";
  /** Name or IP that the certificate must be for; undefined = whatever. */
  readonly host?: string | undefined;
}

interface Verdict {
  readonly certificates: readonly Certificate[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** Trusted certificates, and what was found about others with them. */
export class Trust {
  readonly #roots: () => readonly Certificate[];
  readonly #verdicts = new Map<string, Verdict>();
  #pool: CertificatePool | undefined;

  /** @param roots - returns the same certificates each time, or none until they are loaded. */
  constructor(roots: () => readonly Certificate[]) {
    this.#roots = roots;
  }

  /**
   * @param presented - what the other end sent, its own certificate first; not empty.
   * @returns the same, parsed.
   * @throws {RefusedCertificate} with Go's text.
   */
  *judge(presented: readonly Uint8Array[], role: Role, nowMs: number): Steps<readonly Certificate[]> {
    const key = keyOf(presented, role);
    const known = this.#verdicts.get(key);
    if (known !== undefined && known.notBeforeMs <= nowMs && nowMs <= known.notAfterMs) return known.certificates;
    const certificates = yield* parseAll(presented, role);
    const [certificate, ...others] = certificates;
    const roots = this.#pool ?? new CertificatePool(this.#roots());
    if (this.#roots().length > 0) this.#pool = roots;
    const wanted = role.name === "client" ? usage.client : usage.server;
    const options = {
      roots,
      intermediates: new CertificatePool(others),
      nowMs,
      usage: wanted,
      host: role.host,
      isSigned,
    } as const;
    const [chain] = yield* refuseWith("tls: failed to verify certificate: ", certificate, verify(certificate, options));
    checkKey(certificate, role);
    this.#keep(key, {
      certificates,
      notBeforeMs: Math.max(...chain.map(({ notBeforeMs }) => notBeforeMs)),
      notAfterMs: Math.min(...chain.map(({ notAfterMs }) => notAfterMs)),
    });
    return certificates;
  }

  #keep(key: string, verdict: Verdict): void {
    this.#verdicts.delete(key);
    this.#verdicts.set(key, verdict);
    if (this.#verdicts.size <= verdictsMax) return;
    const [oldest] = this.#verdicts.keys();
    this.#verdicts.delete(oldest);
  }
}

/**
 * All certificates that the other end sent, in its order. To be asked for once in a connection's life: Node (20 to 24)
 * takes the issuers out of the session when it gives them.
 */
export function presentedCertificates(socket: TLSSocket): Uint8Array[] {
  const presented: Uint8Array[] = [];
  let certificate = socket.getPeerX509Certificate();
  while (certificate !== undefined && presented.length < certificatesMax) {
    presented.push(certificate.raw);
    certificate = certificate.issuerCertificate;
  }
  return presented;
}

/** For a server that may be anybody: as Go does, its certificates are read, and nothing more. @throws {RefusedCertificate} */
export function* readWithoutTrust(presented: readonly Uint8Array[], role: Role): Steps<readonly Certificate[]> {
  const certificates = yield* parseAll(presented, role);
  checkKey(certificates[0], role);
  return certificates;
}

function* parseAll(presented: readonly Uint8Array[], role: Role): Steps<Certificate[]> {
  const text = role.name === "client" ? "client certificate" : "certificate from server";
  const certificates = yield* refuseWith(`tls: failed to parse ${text}: `, undefined, parseInSteps(presented));
  for (const certificate of certificates) {
    if (certificate.publicKey?.kind !== "RSA" || certificate.publicKey.bits <= rsaBitsMax) continue;
    const reason = `sent certificate containing RSA key larger than ${rsaBitsMax} bits`;
    throw new RefusedCertificate(`tls: ${role.name} ${reason}`, certificate);
  }
  return certificates;
}

function* parseInSteps(presented: readonly Uint8Array[]): Steps<Certificate[]> {
  const certificates: Certificate[] = [];
  for (const bytes of presented) {
    if (certificates.length % certificatesAtOnce === certificatesAtOnce - 1) yield undefined;
    certificates.push(parseCertificate(bytes));
  }
  return certificates;
}

/** The certificate's own key has signed the handshake; OpenSSL knows more kinds of keys than Go, and takes weaker ones. */
function checkKey(certificate: Certificate, { name }: Role): void {
  const { publicKey } = certificate;
  if (publicKey === undefined || publicKey.kind === "DSA" || publicKey.kind === "X25519") {
    throw new RefusedCertificate(`tls: ${name}'s certificate contains an unsupported type of public key`, certificate);
  }
  const weakness = keyWeakness(publicKey);
  if (weakness !== undefined) {
    throw new RefusedCertificate(`tls: invalid signature by the ${name} certificate: ${weakness}`, certificate);
  }
}

function* refuseWith<T>(prefix: string, certificate: Certificate | undefined, steps: Steps<T>): Steps<T> {
  try {
    return yield* steps;
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new RefusedCertificate(`${prefix}${error.message}`, certificate, error);
  }
}

function keyOf(presented: readonly Uint8Array[], { name, host = "" }: Role): string {
  const hash = createHash("sha256");
  // DER certificates are self-delimiting, so their concatenation is unambiguous.
  for (const bytes of presented) hash.update(bytes);
  return `${name} ${host} ${hash.digest("base64")}`;
}

/** Keys of authorities, which are used again and again. */
const keys = new WeakMap<Uint8Array, KeyObject>();

function isSigned({ bytes, signature, algorithm, publicKey }: SignedBytes): boolean {
  try {
    let key = keys.get(publicKey);
    if (key === undefined) {
      keys.set(publicKey, (key = createPublicKey({ key: Buffer.from(publicKey), format: "der", type: "spki" })));
    }
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
    return verifySignature(algorithm.hash, bytes, algorithm.isPss === true ? { key, ...pss } : key, signature);
  } catch {
    return false; // a key or a signature that OpenSSL cannot read
  }
}
