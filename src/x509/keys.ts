/**
 * The public keys and signature algorithms (RFC 3279, 5480, 8410, 4055, 9881) that Go supports. A malformed key makes the
 * whole certificate malformed. An unsupported algorithm yields undefined, and such a key verifies no signature.
 */
import { equalBytes } from "../base/bytes.ts";
import { CertificateError } from "./certificate-error.ts";
import { contextTag, DerReader, tag, unsigned } from "./der.ts";

export type PublicKey =
  | { readonly kind: "RSA"; readonly bits: number; readonly modulus: bigint; readonly exponent: bigint }
  /** `name`: the parameter set, which is also the name of the only algorithm that the key verifies. */
  | { readonly kind: "ML-DSA"; readonly name: string }
  | { readonly kind: "ECDSA" | "Ed25519" | "X25519" | "DSA" };

export interface SignatureAlgorithm {
  /** Go's name for it. */
  readonly name: string;
  readonly key: PublicKey["kind"];
  /** Undefined if the algorithm does its own hashing. */
  readonly hash: "md5" | "sha1" | "sha256" | "sha384" | "sha512" | undefined;
  readonly isPss?: boolean;
}

/** A parameter set has one OID for its keys and its signatures. */
const mlDsaSets: Readonly<Record<string, { readonly name: string; readonly keyBytes: number }>> = {
  "2.16.840.1.101.3.4.3.17": { name: "ML-DSA-44", keyBytes: 1312 },
  "2.16.840.1.101.3.4.3.18": { name: "ML-DSA-65", keyBytes: 1952 },
  "2.16.840.1.101.3.4.3.19": { name: "ML-DSA-87", keyBytes: 2592 },
};

const keyKinds: Readonly<Record<string, PublicKey["kind"]>> = {
  "1.2.840.113549.1.1.1": "RSA",
  "1.2.840.10045.2.1": "ECDSA",
  "1.3.101.112": "Ed25519",
  "1.3.101.110": "X25519",
  "1.2.840.10040.4.1": "DSA",
};

const algorithms: Readonly<Record<string, SignatureAlgorithm>> = {
  "1.2.840.113549.1.1.4": { name: "MD5-RSA", key: "RSA", hash: "md5" },
  "1.2.840.113549.1.1.5": { name: "SHA1-RSA", key: "RSA", hash: "sha1" },
  "1.3.14.3.2.29": { name: "SHA1-RSA", key: "RSA", hash: "sha1" },
  "1.2.840.113549.1.1.11": { name: "SHA256-RSA", key: "RSA", hash: "sha256" },
  "1.2.840.113549.1.1.12": { name: "SHA384-RSA", key: "RSA", hash: "sha384" },
  "1.2.840.113549.1.1.13": { name: "SHA512-RSA", key: "RSA", hash: "sha512" },
  "1.2.840.10040.4.3": { name: "DSA-SHA1", key: "DSA", hash: "sha1" },
  "2.16.840.1.101.3.4.3.2": { name: "DSA-SHA256", key: "DSA", hash: "sha256" },
  "1.2.840.10045.4.1": { name: "ECDSA-SHA1", key: "ECDSA", hash: "sha1" },
  "1.2.840.10045.4.3.2": { name: "ECDSA-SHA256", key: "ECDSA", hash: "sha256" },
  "1.2.840.10045.4.3.3": { name: "ECDSA-SHA384", key: "ECDSA", hash: "sha384" },
  "1.2.840.10045.4.3.4": { name: "ECDSA-SHA512", key: "ECDSA", hash: "sha512" },
  "1.3.101.112": { name: "Ed25519", key: "Ed25519", hash: undefined },
};

const rsaPss = "1.2.840.113549.1.1.10";
const mgf1 = "1.2.840.113549.1.1.8";
/** Hash OID → the only salt length that Go accepts with it. */
const pssHashes: Readonly<Record<string, { readonly hash: "sha256" | "sha384" | "sha512"; readonly salt: bigint }>> = {
  "2.16.840.1.101.3.4.2.1": { hash: "sha256", salt: 32n },
  "2.16.840.1.101.3.4.2.2": { hash: "sha384", salt: 48n },
  "2.16.840.1.101.3.4.2.3": { hash: "sha512", salt: 64n },
};

/** y² = x³ - 3x + b modulo p (SEC 2). */
interface Curve {
  readonly size: number;
  readonly p: bigint;
  readonly b: bigint;
}

const curves: Readonly<Record<string, Curve>> = {
  "1.3.132.0.33": {
    size: 28,
    p: 2n ** 224n - 2n ** 96n + 1n,
    b: 0xb4050a850c04b3abf54132565044b0b7d7bfd8ba270b39432355ffb4n,
  },
  "1.2.840.10045.3.1.7": {
    size: 32,
    p: 2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    b: 0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
  },
  "1.3.132.0.34": {
    size: 48,
    p: 2n ** 384n - 2n ** 128n - 2n ** 96n + 2n ** 32n - 1n,
    b: 0xb3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aefn,
  },
  "1.3.132.0.35": {
    size: 66,
    p: 2n ** 521n - 1n,
    b: 0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n,
  },
};

/** An algorithm's OID and its DER-encoded parameters, undefined if they are absent. */
export interface AlgorithmIdentifier {
  readonly id: string;
  readonly parameters: Uint8Array | undefined;
}

/** @param reader - the content of the AlgorithmIdentifier sequence. @throws {CertificateError} */
export function algorithmIdentifier(reader: DerReader): AlgorithmIdentifier {
  const id = reader.objectIdentifier();
  return { id, parameters: reader.isEmpty ? undefined : reader.any().whole };
}

/** @param info - a SubjectPublicKeyInfo. @throws {CertificateError} */
export function parsePublicKey(info: Uint8Array): PublicKey | undefined {
  const reader = new DerReader(info, "x509: malformed spki").inside(tag.sequence);
  const { id, parameters } = algorithmIdentifier(
    reader.inside(tag.sequence, "x509: malformed public key algorithm identifier"),
  );
  const { bytes, unusedBits } = reader.bitString();
  const kind = id in mlDsaSets ? "ML-DSA" : keyKinds[id];
  if (kind === undefined) return undefined;
  if (unusedBits !== 0) throw new CertificateError("x509: malformed subjectPublicKey");
  switch (kind) {
    case "RSA":
      return rsaKey(bytes, parameters);
    case "ECDSA":
      checkPoint(bytes, parameters);
      return { kind: "ECDSA" };
    case "Ed25519":
    case "X25519":
      if (parameters !== undefined) throw new CertificateError(`x509: ${kind} key encoded with illegal parameters`);
      if (bytes.length !== 32) throw new CertificateError(`x509: wrong ${kind} public key size`);
      return { kind };
    case "ML-DSA":
      if (parameters !== undefined) throw new CertificateError("x509: ML-DSA key encoded with illegal parameters");
      if (bytes.length !== mlDsaSets[id].keyBytes) throw new CertificateError("mldsa: invalid public key length");
      return { kind, name: mlDsaSets[id].name };
    case "DSA":
      checkDsaKey(bytes, parameters);
      return { kind: "DSA" };
    default:
      return undefined;
  }
}

/** Undefined for an algorithm that Go does not support. */
export function signatureAlgorithm({ id, parameters }: AlgorithmIdentifier): SignatureAlgorithm | undefined {
  if (id === rsaPss) return parameters && pssAlgorithm(parameters);
  const algorithm: SignatureAlgorithm | undefined =
    id in mlDsaSets ? { name: mlDsaSets[id].name, key: "ML-DSA", hash: undefined } : algorithms[id];
  return algorithm?.hash === undefined && parameters !== undefined ? undefined : algorithm;
}

function rsaKey(bytes: Uint8Array, parameters: Uint8Array | undefined): PublicKey {
  if (!isNull(parameters)) throw new CertificateError("x509: RSA key missing NULL parameters");
  const reader = new DerReader(bytes, "x509: invalid RSA public key").inside(tag.sequence);
  const modulus = reader.integer();
  const exponent = reader.int64();
  if (modulus[0] >= 0x80 || unsigned(modulus) === 0n) {
    throw new CertificateError("x509: RSA modulus is not a positive number");
  }
  if (exponent <= 0n) throw new CertificateError("x509: RSA public exponent is not a positive number");
  const value = unsigned(modulus);
  return { kind: "RSA", bits: value.toString(2).length, modulus: value, exponent };
}

/** @throws {CertificateError} unless the key is an uncompressed point on a curve that Go supports. */
function checkPoint(bytes: Uint8Array, parameters: Uint8Array | undefined): void {
  const id = new DerReader(parameters ?? new Uint8Array(), "x509: invalid ECDSA parameters").objectIdentifier();
  const curve = curves[id] as Curve | undefined;
  if (curve === undefined) throw new CertificateError("x509: unsupported elliptic curve");
  const { size, p, b } = curve;
  const [x, y] = [unsigned(bytes.subarray(1, 1 + size)), unsigned(bytes.subarray(1 + size))];
  const isWellFormed = bytes.length === 1 + 2 * size && bytes[0] === 4 && x < p && y < p;
  if (!isWellFormed || (y * y - (x * x * x - 3n * x + b)) % p !== 0n) {
    throw new CertificateError("x509: invalid ECDSA public key");
  }
}

function checkDsaKey(bytes: Uint8Array, parameters: Uint8Array | undefined): void {
  const numbers = [new DerReader(bytes, "x509: invalid DSA public key").integer()];
  const reader = new DerReader(parameters ?? new Uint8Array(), "x509: invalid DSA parameters").inside(tag.sequence);
  for (let count = 0; count < 3; count++) numbers.push(reader.integer());
  if (numbers.some((number) => number[0] >= 0x80 || unsigned(number) === 0n)) {
    throw new CertificateError("x509: zero or negative DSA parameter");
  }
}

/** RSASSA-PSS-params: hashAlgorithm [0], maskGenAlgorithm [1], saltLength [2], trailerField [3]. */
function pssAlgorithm(parameters: Uint8Array): SignatureAlgorithm | undefined {
  try {
    const reader = new DerReader(parameters, "x509: malformed parameters").inside(tag.sequence);
    const explicit = (number: number): DerReader => reader.inside(contextTag(number, "constructed"));
    const hash = algorithmIdentifier(explicit(0).inside(tag.sequence));
    const mask = algorithmIdentifier(explicit(1).inside(tag.sequence));
    const salt = explicit(2).int64();
    const trailer = reader.isEmpty ? 1n : explicit(3).int64();
    if (mask.id !== mgf1 || mask.parameters === undefined || trailer !== 1n) return undefined;
    const maskHash = algorithmIdentifier(
      new DerReader(mask.parameters, "x509: malformed parameters").inside(tag.sequence),
    );
    const supported = pssHashes[hash.id] as (typeof pssHashes)[string] | undefined;
    const hasNoParameters = [hash, maskHash].every(
      ({ parameters: hashParameters }) => hashParameters === undefined || isNull(hashParameters),
    );
    if (supported === undefined || !hasNoParameters || maskHash.id !== hash.id || salt !== supported.salt)
      return undefined;
    return { name: `${supported.hash.toUpperCase()}-RSAPSS`, key: "RSA", hash: supported.hash, isPss: true };
  } catch (error) {
    if (error instanceof CertificateError) return undefined;
    throw error;
  }
}

function isNull(parameters: Uint8Array | undefined): boolean {
  return parameters !== undefined && equalBytes(parameters, Uint8Array.of(tag.null, 0));
}
