/** The signature algorithms of a TLS handshake: the default list of Node.js, which lacks ML-DSA-44, and that algorithm. */
import type { SecureContextOptions } from "node:tls";

const hashes = ["sha256", "sha384", "sha512"];
const names = [
  "ecdsa_secp256r1_sha256",
  "ecdsa_secp384r1_sha384",
  "ecdsa_secp521r1_sha512",
  "ed25519",
  ...["rsa_pss_pss", "rsa_pss_rsae", "rsa_pkcs1"].flatMap((scheme) => hashes.map((hash) => `${scheme}_${hash}`)),
  "mldsa44",
  "mldsa65",
  "mldsa87",
];

/** OpenSSL skips a name after `?` if it lacks the algorithm. BoringSSL, which Bun uses, has no such syntax. */
export function handshakeSignatures(): Pick<SecureContextOptions, "sigalgs"> {
  return "boringssl" in process.versions ? {} : { sigalgs: names.map((name) => `?${name}`).join(":") };
}
