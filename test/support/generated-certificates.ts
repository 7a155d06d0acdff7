/**
 * Generates valid and invalid certificates in-process, including some that openssl refuses to create. Keys are cached
 * for all tests of a file.
 */
import { constants, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { parseIp } from "../../src/base/ip.ts";
import {
  bitString,
  boolean,
  context,
  integer,
  objectIdentifier,
  octetString,
  printableString,
  sequence,
  setOf,
  time,
} from "../../src/platform/node/der.ts";
import { toPem } from "../../src/x509/pem.ts";

export type KeyKind =
  | "rsa512"
  | "rsa1024"
  | "rsa2048"
  | "p224"
  | "p256"
  | "p384"
  | "p521"
  | "ed25519"
  | "ed448"
  | `ml-dsa-${44 | 65 | 87}`;
export type Hash = "sha1" | "sha256" | "sha384" | "sha512";

export interface CertificateSpec {
  /** Common name; null = an empty subject. Default: `leaf`. */
  readonly name?: string | null;
  /** Default: `p256`. */
  readonly key?: KeyKind;
  /** Selects one of several keys of that kind. */
  readonly keyNumber?: number;
  /** Default: self-signed. */
  readonly issuer?: GeneratedCertificate;
  /** The validity period in days from now; default: from a day ago until ten years from now. */
  readonly fromDay?: number;
  readonly toDay?: number;
  readonly extensions?: readonly Uint8Array[];
  /** Default: `sha256`. */
  readonly hash?: Hash;
  /** RSASSA-PSS instead of PKCS#1. */
  readonly isPss?: boolean;
  /** Default: 3. */
  readonly version?: 1 | 3;
  /** Makes the signature invalid by signing other data. */
  readonly isForged?: boolean;
  /** Replaces the AlgorithmIdentifier of the signature. */
  readonly algorithm?: Buffer;
  /** Replaces the SubjectPublicKeyInfo. */
  readonly publicKeyInfo?: Buffer;
}

export interface GeneratedCertificate {
  readonly der: Buffer;
  readonly pem: string;
  readonly subject: Buffer;
  readonly key: KeyObject;
}

const dayMs = 86_400_000;
const keys = new Map<string, { publicKey: KeyObject; privateKey: KeyObject }>();
let serialNumber = 0x1000;

const signatures: Readonly<Record<string, string>> = {
  "rsa sha1": "1.2.840.113549.1.1.5",
  "rsa sha256": "1.2.840.113549.1.1.11",
  "rsa sha384": "1.2.840.113549.1.1.12",
  "rsa sha512": "1.2.840.113549.1.1.13",
  "ec sha1": "1.2.840.10045.4.1",
  "ec sha256": "1.2.840.10045.4.3.2",
  "ec sha384": "1.2.840.10045.4.3.3",
  "ec sha512": "1.2.840.10045.4.3.4",
};
/** The algorithms without a separate hash, by key type. */
export const pureSignatures: Readonly<Record<string, string>> = {
  ed25519: "1.3.101.112",
  ed448: "1.3.101.113",
  "ml-dsa-44": "2.16.840.1.101.3.4.3.17",
  "ml-dsa-65": "2.16.840.1.101.3.4.3.18",
  "ml-dsa-87": "2.16.840.1.101.3.4.3.19",
};
export const asn1Null = Buffer.of(5, 0);

export function makeCertificate(spec: CertificateSpec = {}): GeneratedCertificate {
  const { name = "leaf", key: kind = "p256", keyNumber = 0, fromDay = -1, toDay = 3650, version = 3 } = spec;
  const { publicKey, privateKey } = keyPair(kind, keyNumber);
  const subject = name === null ? sequence() : nameOf(name);
  const signer = spec.issuer ?? { subject, key: privateKey };
  const { algorithm: usedAlgorithm, signBytes } = signatureOf(signer.key, spec);
  const algorithm = spec.algorithm ?? usedAlgorithm;
  const toBeSigned = sequence(
    ...(version === 3 ? [context(0, "constructed", integer(Buffer.of(2)))] : []),
    integer(Buffer.of(serialNumber >> 8, serialNumber++ & 0xff)),
    algorithm,
    signer.subject,
    sequence(time(new Date(Date.now() + fromDay * dayMs)), time(new Date(Date.now() + toDay * dayMs))),
    subject,
    spec.publicKeyInfo ?? publicKey.export({ type: "spki", format: "der" }),
    ...(version === 3 && spec.extensions !== undefined
      ? [context(3, "constructed", sequence(...spec.extensions))]
      : []),
  );
  const signature = signBytes(spec.isForged === true ? Buffer.from("something else") : toBeSigned);
  const der = sequence(toBeSigned, algorithm, bitString(signature));
  return { der, pem: toPem(der), subject, key: privateKey };
}

export function nameOf(commonName: string): Buffer {
  return sequence(setOf(sequence(objectIdentifier("2.5.4.3"), printableString(commonName))));
}

export function keyPair(kind: KeyKind, number = 0): { publicKey: KeyObject; privateKey: KeyObject } {
  const id = `${kind} ${number}`;
  let pair = keys.get(id);
  if (pair === undefined) keys.set(id, (pair = generate(kind)));
  return pair;
}

function generate(kind: KeyKind): { publicKey: KeyObject; privateKey: KeyObject } {
  if (kind in pureSignatures) return generateKeyPairSync(kind as "ed25519");
  if (kind.startsWith("rsa")) return generateKeyPairSync("rsa", { modulusLength: Number(kind.slice(3)) });
  const namedCurve = { p224: "secp224r1", p256: "prime256v1", p384: "secp384r1", p521: "secp521r1" }[kind as "p256"];
  return generateKeyPairSync("ec", { namedCurve });
}

function signatureOf(
  key: KeyObject,
  { hash = "sha256", isPss = false }: CertificateSpec,
): { algorithm: Buffer; signBytes: (bytes: Uint8Array) => Buffer } {
  const type = key.asymmetricKeyType ?? "";
  if (type in pureSignatures) {
    const algorithm = sequence(objectIdentifier(pureSignatures[type]));
    return { algorithm, signBytes: (bytes) => sign(null, bytes, key) };
  }
  if (isPss) {
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 };
    return { algorithm: pssAlgorithm(), signBytes: (bytes) => sign("sha256", bytes, { key, ...pss }) };
  }
  const id = objectIdentifier(signatures[`${type} ${hash}`]);
  return {
    algorithm: sequence(id, ...(type === "rsa" ? [asn1Null] : [])),
    signBytes: (bytes) => sign(hash, bytes, key),
  };
}

/** SHA-256 for the hash and for MGF1, and a salt of 32 bytes. */
function pssAlgorithm(): Buffer {
  const sha256 = sequence(objectIdentifier("2.16.840.1.101.3.4.2.1"), asn1Null);
  return sequence(
    objectIdentifier("1.2.840.113549.1.1.10"),
    sequence(
      context(0, "constructed", sha256),
      context(1, "constructed", sequence(objectIdentifier("1.2.840.113549.1.1.8"), sha256)),
      context(2, "constructed", integer(Buffer.of(32))),
    ),
  );
}

export function extension(id: string, value: Uint8Array, isCritical = false): Buffer {
  return sequence(objectIdentifier(id), ...(isCritical ? [boolean(true)] : []), octetString(value));
}

/** Basic constraints with CA set. @param pathLength - the path length constraint; default: unlimited. */
export function isAuthority(pathLength?: number): Buffer {
  const length = pathLength === undefined ? [] : [integer(Buffer.of(pathLength))];
  return extension("2.5.29.19", sequence(boolean(true), ...length), true);
}

export const isNoAuthority = extension("2.5.29.19", sequence(), true);

const usageBits = [
  "digitalSignature",
  "nonRepudiation",
  "keyEncipherment",
  "dataEncipherment",
  "keyAgreement",
  "keyCertSign",
  "cRLSign",
] as const;

export function keyUsage(...usages: readonly (typeof usageBits)[number][]): Buffer {
  const byte = usages.reduce((bits, each) => bits | (0x80 >> usageBits.indexOf(each)), 0);
  return extension("2.5.29.15", byte === 0 ? bitString(Buffer.alloc(0)) : bitString(Buffer.of(byte)), true);
}

const extendedUsages = {
  serverAuth: "1.3.6.1.5.5.7.3.1",
  clientAuth: "1.3.6.1.5.5.7.3.2",
  codeSigning: "1.3.6.1.5.5.7.3.3",
  any: "2.5.29.37.0",
  unknown: "1.2.3.4",
} as const;

export function extendedUsage(...usages: readonly (keyof typeof extendedUsages)[]): Buffer {
  return extension("2.5.29.37", sequence(...usages.map((each) => objectIdentifier(extendedUsages[each]))));
}

/** The `nsCertType` extension, which old openssl configurations add. */
export function netscapeType(byte: number): Buffer {
  return extension("2.16.840.1.113730.1.1", bitString(Buffer.of(byte)));
}

export function subjectKeyId(text: string): Buffer {
  return extension("2.5.29.14", octetString(Buffer.from(text)));
}

export function authorityKeyId(text: string): Buffer {
  return extension("2.5.29.35", sequence(context(0, "primitive", Buffer.from(text))));
}

/** `DNS:a.example`, `IP:10.0.0.1`, `email:a@example.com`, `URI:https://a.example/`. */
export function alternativeNames(...names: readonly string[]): Buffer {
  return extension("2.5.29.17", sequence(...names.map((name) => generalName(name))));
}

/** Takes names as {@link alternativeNames} does; a network is `IP:10.0.0.0/255.0.0.0`. */
export function nameConstraints(permitted: readonly string[], excluded: readonly string[] = []): Buffer {
  const trees = [permitted, excluded].map((names) => names.map((name) => sequence(generalName(name))));
  const parts = trees.flatMap((tree, index) => (tree.length === 0 ? [] : [context(index, "constructed", ...tree)]));
  return extension("2.5.29.30", sequence(...parts), true);
}

function generalName(text: string): Buffer {
  const colon = text.indexOf(":");
  const [kind, value] = [text.slice(0, colon), text.slice(colon + 1)];
  if (kind === "IP") {
    const bytes = value.split("/").flatMap((part) => [...(parseIp(part)?.bytes ?? [])]);
    return context(7, "primitive", Buffer.from(bytes));
  }
  const number = { email: 1, DNS: 2, URI: 6 }[kind];
  if (number === undefined) throw new Error(`no such kind of name: ${text}`);
  return context(number, "primitive", Buffer.from(value, "latin1"));
}
