/**
 * Verifies the remote end's certificate chain. OpenSSL performs the handshake, but verification follows Go's rules
 * (`x509/verify.ts`), because the two differ on key usage, on intermediate CAs as the only trust anchors, and on
 * unordered chains.
 *
 * Signature checks are a large share of a handshake's cost, and most clients reconnect. The result is therefore cached
 * while the chain is valid. Reloading the files clears the cache.
 */
import { constants, createHash, createPublicKey, type KeyObject, verify as verifySignature } from "node:crypto";
import type { Steps } from "../../base/steps.ts";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { CertificateError } from "../../x509/certificate-error.ts";
import { CertificatePool } from "../../x509/pool.ts";
import { keyWeakness, type SignedBytes } from "../../x509/signature.ts";
import { usage, verify } from "../../x509/verify.ts";
import { RejectedCertificateError } from "../tls.ts";

/** The maximum number of cached successful verifications. Each holds its certificates, a few KiB. */
const cacheSizeMax = 256;
/** Go's limit, which bounds the CPU time that a client can consume. */
const rsaBitsMax = 8192;

/** Parsing this many takes a millisecond or two. */
const certificatesPerStep = 16;

/** The role of the remote end. */
export interface Role {
  readonly name: "client" | "server";
  /** The name or IP address that the certificate must be valid for; undefined for any. */
  readonly host?: string | undefined;
}

export interface VerifiedChain {
  /** As presented. */
  readonly certificates: readonly Certificate[];
  /** From the leaf to the trust anchor. Of several valid paths, the one that expires last. */
  readonly path: readonly Certificate[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** The trusted roots, with a cache of the chains that were verified against them. */
export class Trust {
  readonly #roots: () => readonly Certificate[];
  readonly #cache = new Map<string, VerifiedChain>();
  #pool: CertificatePool | undefined;

  /** @param roots - returns the same certificates each time, or none until they are loaded. */
  constructor(roots: () => readonly Certificate[]) {
    this.#roots = roots;
  }

  /**
   * @param presented - the remote end's chain, leaf first; not empty.
   * @returns the parsed chain.
   * @throws {RejectedCertificateError} with Go's message.
   */
  *verify(presented: readonly Uint8Array[], role: Role, nowMs: number): Steps<readonly Certificate[]> {
    return (yield* this.verifyChain(presented, role, nowMs)).certificates;
  }

  /** Like {@link verify}, but also returns the path to the trust anchor. */
  *verifyChain(presented: readonly Uint8Array[], role: Role, nowMs: number): Steps<VerifiedChain> {
    const key = keyOf(presented, role);
    const cached = this.#cache.get(key);
    if (cached !== undefined && cached.notBeforeMs <= nowMs && nowMs <= cached.notAfterMs) return cached;
    const certificates = yield* parseAll(presented, role);
    const [certificate, ...intermediates] = certificates;
    const roots = this.#pool ?? new CertificatePool(this.#roots());
    if (this.#roots().length > 0) this.#pool = roots;
    const requiredUsage = role.name === "client" ? usage.client : usage.server;
    const options = {
      roots,
      intermediates: new CertificatePool(intermediates),
      nowMs,
      usage: requiredUsage,
      host: role.host,
      isSigned,
    } as const;
    const paths = yield* rejectOnError(
      "tls: failed to verify certificate: ",
      certificate,
      verify(certificate, options),
    );
    checkKey(certificate, role);
    const verified = paths
      .map((path) => ({
        certificates,
        path,
        notBeforeMs: Math.max(...path.map(({ notBeforeMs }) => notBeforeMs)),
        notAfterMs: Math.min(...path.map(({ notAfterMs }) => notAfterMs)),
      }))
      .reduce((one, other) => (other.notAfterMs > one.notAfterMs ? other : one));
    this.#addToCache(key, verified);
    return verified;
  }

  #addToCache(key: string, verified: VerifiedChain): void {
    this.#cache.delete(key);
    this.#cache.set(key, verified);
    if (this.#cache.size <= cacheSizeMax) return;
    const [oldest] = this.#cache.keys();
    this.#cache.delete(oldest);
  }
}

/** Parses an unverified server's chain and checks only its key, as Go does. @throws {RejectedCertificateError} */
export function* parseUnverified(presented: readonly Uint8Array[], role: Role): Steps<readonly Certificate[]> {
  const certificates = yield* parseAll(presented, role);
  checkKey(certificates[0], role);
  return certificates;
}

function* parseAll(presented: readonly Uint8Array[], role: Role): Steps<Certificate[]> {
  const text = role.name === "client" ? "client certificate" : "certificate from server";
  const certificates = yield* rejectOnError(`tls: failed to parse ${text}: `, undefined, parseInSteps(presented));
  for (const certificate of certificates) {
    if (certificate.publicKey?.kind !== "RSA" || certificate.publicKey.bits <= rsaBitsMax) continue;
    const reason = `sent certificate containing RSA key larger than ${rsaBitsMax} bits`;
    throw new RejectedCertificateError(`tls: ${role.name} ${reason}`, certificate);
  }
  return certificates;
}

function* parseInSteps(presented: readonly Uint8Array[]): Steps<Certificate[]> {
  const certificates: Certificate[] = [];
  for (const bytes of presented) {
    if (certificates.length % certificatesPerStep === certificatesPerStep - 1) yield undefined;
    certificates.push(parseCertificate(bytes));
  }
  return certificates;
}

/** Checks the key that signed the handshake. OpenSSL accepts more key types than Go, and weaker keys. */
function checkKey(certificate: Certificate, { name }: Role): void {
  const { publicKey } = certificate;
  if (publicKey === undefined || publicKey.kind === "DSA" || publicKey.kind === "X25519") {
    throw new RejectedCertificateError(
      `tls: ${name}'s certificate contains an unsupported type of public key`,
      certificate,
    );
  }
  const weakness = keyWeakness(publicKey);
  if (weakness !== undefined) {
    throw new RejectedCertificateError(`tls: invalid signature by the ${name} certificate: ${weakness}`, certificate);
  }
}

function* rejectOnError<T>(prefix: string, certificate: Certificate | undefined, steps: Steps<T>): Steps<T> {
  try {
    return yield* steps;
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new RejectedCertificateError(`${prefix}${error.message}`, certificate, error);
  }
}

function keyOf(presented: readonly Uint8Array[], { name, host = "" }: Role): string {
  const hash = createHash("sha256");
  // DER certificates are self-delimiting, so their concatenation is unambiguous.
  for (const bytes of presented) hash.update(bytes);
  return `${name} ${host} ${hash.digest("base64")}`;
}

/** Parsed CA keys, which are used repeatedly. */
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
