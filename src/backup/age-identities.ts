/**
 * age's two kinds of identities (c2sp.org/age), with OpenSSL's key agreement. Every segment is an age file of its own, and the
 * library's identities take milliseconds for each: they expand the key again, or compute in JavaScript.
 */
import {
  createDecipheriv,
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  decapsulate,
  diffieHellman,
  hkdfSync,
} from "node:crypto";
import type { Identity, Stanza } from "age-encryption";

const bech32Digits = "QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L";
const keyBytes = 32;
const mlKemCiphertextBytes = 1088;
const tagBytes = 16;

/** @param text - an identity that the library has accepted. */
export function nativeIdentity(text: string): Identity {
  const digits = text.slice(text.lastIndexOf("1") + 1).toUpperCase();
  const bits = digits.replace(/./g, (digit) => bech32Digits.indexOf(digit).toString(2).padStart(5, "0"));
  const secret = Buffer.from((bits.match(/.{8}/g) ?? []).slice(0, keyBytes).map((byte) => Number.parseInt(byte, 2)));
  return text.startsWith("AGE-SECRET-KEY-PQ-") ? hybridIdentity(secret) : x25519Identity(secret);
}

function x25519Identity(secret: Buffer): Identity {
  const { publicKey, agree } = x25519(secret);
  return identityOf("X25519", keyBytes, (share) => {
    const key = hkdfSync(
      "sha256",
      agree(share),
      Buffer.concat([share, publicKey]),
      "age-encryption.org/v1/X25519",
      keyBytes,
    );
    return { key: Buffer.from(key), nonce: Buffer.alloc(12) };
  });
}

/** HPKE's base mode (RFC 9180, section 5.1) with the KEM MLKEM768-X25519, HKDF-SHA256 and ChaCha20-Poly1305. */
function hybridIdentity(secret: Buffer): Identity {
  const seeds = createHash("shake256", { outputLength: 96 }).update(secret).digest();
  const mlKem = createPrivateKey({ key: seeds.subarray(0, 64), format: "raw-seed", asymmetricKeyType: "ml-kem-768" });
  const { publicKey, agree } = x25519(seeds.subarray(64));
  const suite = Buffer.from("HPKE-v1HPKE\x64\x7a\x00\x01\x00\x03", "latin1");
  const extract = (salt: Buffer | string, label: string, input = ""): Buffer =>
    createHmac("sha256", salt).update(suite).update(label).update(input).digest();
  const context = Buffer.concat([
    Buffer.of(0),
    extract("", "psk_id_hash"),
    extract("", "info_hash", "age-encryption.org/mlkem768x25519"),
  ]);
  const expand = (key: Buffer, label: string, length: number): Buffer =>
    createHmac("sha256", key)
      .update(Buffer.concat([Buffer.of(0, length), suite, Buffer.from(label), context, Buffer.of(1)]))
      .digest()
      .subarray(0, length);
  return identityOf("mlkem768x25519", mlKemCiphertextBytes + keyBytes, (share) => {
    const [ciphertext, point] = [share.subarray(0, mlKemCiphertextBytes), share.subarray(mlKemCiphertextBytes)];
    const parts = [decapsulate(mlKem, ciphertext), agree(point), point, publicKey, Buffer.from("\\.//^\\")];
    const key = extract(createHash("sha3-256").update(Buffer.concat(parts)).digest(), "secret");
    return { key: expand(key, "key", keyBytes), nonce: expand(key, "base_nonce", 12) };
  });
}

/** OpenSSL rejects a point that gives an all-zero secret. */
function x25519(secret: Buffer): { readonly publicKey: Buffer; readonly agree: (point: Buffer) => Buffer } {
  const privateKey = createPrivateKey({ key: secret, format: "raw-private", asymmetricKeyType: "x25519" });
  return {
    publicKey: createPublicKey(privateKey).export({ format: "raw-public" }),
    agree: (key) =>
      diffieHellman({
        privateKey,
        publicKey: createPublicKey({ key, format: "raw-public", asymmetricKeyType: "x25519" }),
      }),
  };
}

function identityOf(
  type: string,
  shareBytes: number,
  derive: (share: Buffer) => { key: Buffer; nonce: Buffer },
): Identity {
  const unwrap = ({ args, body }: Stanza): Uint8Array | undefined => {
    const share = Buffer.from(args[1] ?? "", "base64");
    const isCanonical = share.toString("base64").replaceAll("=", "") === args[1];
    if (args.length !== 2 || !isCanonical || share.length !== shareBytes || body.length !== 2 * tagBytes)
      throw new Error(`invalid ${type} stanza`);
    const { key, nonce } = derive(share);
    const cipher = createDecipheriv("chacha20-poly1305", key, nonce, { authTagLength: tagBytes });
    cipher.setAuthTag(body.subarray(tagBytes));
    try {
      return Buffer.concat([cipher.update(body.subarray(0, tagBytes)), cipher.final()]);
    } catch {
      // The stanza is for another recipient.
      return undefined;
    }
  };
  return {
    unwrapFileKey: (stanzas) =>
      stanzas
        .values()
        .filter(({ args }) => args[0] === type)
        .map(unwrap)
        .find((key) => key !== undefined) ?? null,
  };
}
