/** Checks that one certificate is allowed to sign another, and did. Equivalent to Go's `CheckSignatureFrom`. */
import type { Certificate } from "./certificate.ts";
import type { PublicKey, SignatureAlgorithm } from "./keys.ts";

export interface SignedBytes {
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
  readonly algorithm: SignatureAlgorithm;
  /** The signer's SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
}

/** The cryptographic verification, which the platform provides. */
export type SignatureCheck = (signed: SignedBytes) => boolean;

const keyUsageCertSign = 1 << 5;
const rsaBitsMin = 1024;
const rsaExponentMax = 2n ** 31n - 1n;

/** The names of Go's key types, for its error message. */
const goTypes: Readonly<Record<PublicKey["kind"], string>> = {
  RSA: "*rsa.PublicKey",
  ECDSA: "*ecdsa.PublicKey",
  Ed25519: "ed25519.PublicKey",
  "ML-DSA": "*mldsa.PublicKey",
  X25519: "*ecdh.PublicKey",
  DSA: "*dsa.PublicKey",
};

/** @returns Go's error message, or undefined if the signature is valid. */
export function signatureProblem(
  child: Certificate,
  issuer: Certificate,
  isSigned: SignatureCheck,
): string | undefined {
  const { basicConstraints, keyUsage, publicKey } = issuer;
  const mayNotSign = basicConstraints === undefined ? issuer.version === 3 : !basicConstraints.isAuthority;
  if (mayNotSign || (keyUsage !== 0 && (keyUsage & keyUsageCertSign) === 0)) {
    return "x509: invalid signature: parent certificate cannot sign this kind of certificate";
  }
  const algorithm = child.signatureAlgorithm;
  if (publicKey === undefined || algorithm === undefined) {
    return "x509: cannot verify signature: algorithm unimplemented";
  }
  if (algorithm.hash === "md5" || algorithm.hash === "sha1") {
    return `x509: cannot verify signature: insecure algorithm ${algorithm.name}`;
  }
  if (publicKey.kind === "DSA" || publicKey.kind === "X25519") {
    return "x509: cannot verify signature: algorithm unimplemented";
  }
  if (algorithm.key !== publicKey.kind) {
    const kinds = `an ${algorithm.key} public key, but have public key of type ${goTypes[publicKey.kind]}`;
    return `x509: signature algorithm specifies ${kinds}`;
  }
  if (publicKey.kind === "ML-DSA" && publicKey.name !== algorithm.name) {
    const sets = `${algorithm.name} parameters, but have a public key with ${publicKey.name} parameters`;
    return `x509: signature algorithm specifies an ML-DSA public key with ${sets}`;
  }
  const weakness = keyWeakness(publicKey);
  if (weakness !== undefined) return weakness;
  if (isSigned({ bytes: child.rawTbs, signature: child.signature, algorithm, publicKey: issuer.rawPublicKey })) {
    return undefined;
  }
  if (publicKey.kind === "ML-DSA") return "x509: ML-DSA verification failure: mldsa: invalid signature";
  return publicKey.kind === "RSA" ? "crypto/rsa: verification error" : `x509: ${publicKey.kind} verification failure`;
}

/** The error with which Go rejects this key; undefined if the key is acceptable. */
export function keyWeakness(key: PublicKey): string | undefined {
  if (key.kind !== "RSA") return undefined;
  if (key.bits < rsaBitsMin) {
    const advice = "https://go.dev/pkg/crypto/rsa#hdr-Minimum_key_size";
    return `crypto/rsa: ${key.bits}-bit keys are insecure (see ${advice})`;
  }
  if (key.modulus % 2n === 0n) return "crypto/rsa: public modulus is even";
  if (key.exponent < 2n) return "crypto/rsa: public exponent too small or negative";
  if (key.exponent % 2n === 0n) return "crypto/rsa: public exponent is even";
  return key.exponent > rsaExponentMax ? "crypto/rsa: public exponent too large" : undefined;
}
