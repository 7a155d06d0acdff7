/**
 * Reads certificate and key files as Go does: RSA, ECDSA, Ed25519 and ML-DSA keys in PKCS#1, PKCS#8 or SEC 1, regardless of
 * the PEM block type. The result is re-encoded, so that OpenSSL sees exactly what was parsed.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readdir, readlink } from "node:fs/promises";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { messageOf } from "../../base/errors.ts";
import { fileBytesMax, FileTooLargeError } from "../../base/file-limits.ts";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { CertificateError } from "../../x509/certificate-error.ts";
import { type PemBlock, pemBlocks, toPem } from "../../x509/pem.ts";
import { NetworkError } from "../network.ts";
import { certificateLane } from "./file-lane.ts";
import { loadUserBytes, readUserBytes } from "./user-file.ts";

/** Where Go looks for the system's roots on Linux, in this order. */
const systemRootFiles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** Every file in these folders is also read. */
const systemRootFolders = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

export interface KeyPair {
  /** The leaf certificate, which matches the key. */
  readonly certificate: Certificate;
  /** The leaf and its issuers, as PEM. */
  readonly cert: string;
  /** PKCS#8, as PEM. */
  readonly key: string;
  /** The certificates of `cert`, as DER. */
  readonly chain: readonly Uint8Array[];
}

/** Blocks the event loop. @throws {NetworkError} `ETLS`, with Go's text. */
export function readKeyPair(certFile: string, keyFile: string): KeyPair {
  return parseKeyPair(readFile(certFile), readFile(keyFile));
}

/** @throws {NetworkError} `ETLS`, with Go's text. */
export function parseKeyPair(certFile: Buffer, keyFile: Buffer): KeyPair {
  const certificates = certificatesOf(certFile);
  const key = privateKey(keyBlock(keyFile));
  // Go requires the leaf certificate first, followed by its issuers. In hand-assembled files it may be anywhere.
  const leaf = certificates.find((bytes) => matchesKey(bytes, key));
  const certificate = attempt(() => parseCertificate(leaf ?? certificates[0]));
  if (leaf === undefined) throw tlsFileError("tls: private key does not match public key");
  const chain = [leaf, ...certificates.filter((bytes) => bytes !== leaf)];
  return {
    certificate,
    cert: chain.map((bytes) => toPem(bytes)).join(""),
    key: key.export({ type: "pkcs8", format: "pem" }),
    chain,
  };
}

function matchesKey(certificate: Uint8Array, key: KeyObject): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(key);
  } catch {
    return false; // the certificate cannot be parsed
  }
}

/** Validates a certificate file without its key. @throws {NetworkError} `ETLS` unless its first certificate parses. */
export function checkCertificateFile(file: Buffer): void {
  const [first] = certificatesOf(file);
  attempt(() => parseCertificate(first));
}

/** The CA certificates in a file. @throws {NetworkError} `ETLS` if there is none, or one cannot be parsed. */
export function parseAuthorities(file: Buffer, path: string): Certificate[] {
  const blocks = pemBlocks(file).filter(({ type }) => type.endsWith("CERTIFICATE"));
  if (blocks.length === 0) throw tlsFileError(`${path}: no certificate in this file`);
  return blocks.map(({ bytes }) => attempt(() => parseCertificate(bytes)));
}

/** As {@link readSystemRootBytes}, without the certificates that cannot be parsed. */
export async function readSystemRoots(extraFile?: string): Promise<Certificate[]> {
  return (await readSystemRootBytes(extraFile)).flatMap((bytes) => {
    try {
      return [parseCertificate(bytes)];
    } catch (error) {
      if (error instanceof CertificateError) return [];
      throw error;
    }
  });
}

/** As {@link readSystemRootBytes}, for OpenSSL. */
export async function readSystemRootsAsPem(extraFile?: string): Promise<string[]> {
  return (await readSystemRootBytes(extraFile)).map((bytes) => toPem(bytes));
}

/**
 * The system's root certificates as DER, located as Go does. Falls back to Node's bundled roots if there are none.
 *
 * @param extraFile - a file with more roots. It is ignored if it is unusable, as Node.js ignores `NODE_EXTRA_CA_CERTS`.
 */
async function readSystemRootBytes(extraFile = ""): Promise<Uint8Array[]> {
  const { SSL_CERT_FILE: file = "", SSL_CERT_DIR: folders = "" } = process.env;
  const bundle = await firstReadable(file === "" ? systemRootFiles : [file]);
  const others = await Promise.all((folders === "" ? systemRootFolders : folders.split(":")).map(filesIn));
  const roots = rootsIn([...bundle, ...others.flat()]);
  const extra = rootsIn(await firstReadable(extraFile === "" ? [] : [extraFile]));
  return [...(roots.length > 0 ? roots : rootsIn([Buffer.from(rootCertificates.join("\n"))])), ...extra];
}

async function firstReadable(paths: readonly string[]): Promise<Buffer[]> {
  for (const path of paths) {
    const file = await tryRead(path);
    if (file !== undefined) return [file];
  }
  return [];
}

/** Reads the files in a folder, skipping symlinks to other files in the same folder. */
async function filesIn(folder: string): Promise<Buffer[]> {
  const files: Buffer[] = [];
  // Most systems have only one of the folders.
  for (const entry of await certificateLane.run(() => readdir(folder, { withFileTypes: true })).catch(() => [])) {
    const path = join(folder, entry.name);
    const target = entry.isSymbolicLink() ? await certificateLane.run(() => readlink(path)).catch(() => "") : path;
    const file = target === path || target.includes("/") ? await tryRead(path) : undefined;
    if (file !== undefined) files.push(file);
  }
  return files;
}

async function tryRead(path: string): Promise<Buffer | undefined> {
  try {
    return await certificateLane.run(() => loadUserBytes(path, fileBytesMax.pem));
  } catch (error) {
    const isNamed = path === process.env["SSL_CERT_FILE"];
    if (isNamed && error instanceof FileTooLargeError) throw tlsFileError(error.message, error);
    return undefined; // a directory, or unreadable
  }
}

/** The distinct roots in the files. */
function rootsIn(files: readonly Buffer[]): Uint8Array[] {
  const blocks = files.flatMap(pemBlocks).filter(({ type, headers }) => type === "CERTIFICATE" && headers === "");
  const unique = new Map(blocks.map(({ bytes }) => [Buffer.from(bytes).toString("latin1"), bytes]));
  return [...unique.values()];
}

/** @throws {NetworkError} `ETLS`. */
export async function loadFile(path: string, bytesMax: number = fileBytesMax.pem): Promise<Buffer> {
  try {
    return await certificateLane.run(() => loadUserBytes(path, bytesMax));
  } catch (cause) {
    throw tlsFileError(messageOf(cause), cause);
  }
}

/** @throws {NetworkError} `ETLS`. */
function readFile(path: string): Buffer {
  try {
    return readUserBytes(path, fileBytesMax.pem);
  } catch (cause) {
    throw tlsFileError(messageOf(cause), cause);
  }
}

export function tlsFileError(message: string, cause?: unknown): NetworkError {
  return new NetworkError("ETLS", message, cause === undefined ? undefined : { cause });
}

function certificatesOf(file: Buffer): Uint8Array[] {
  const blocks = pemBlocks(file);
  const found = blocks.filter(({ type }) => type === "CERTIFICATE").map(({ bytes }) => bytes);
  if (found.length > 0) return found;
  if (blocks.length === 1 && blocks[0].type.endsWith("PRIVATE KEY")) {
    const text = "failed to find certificate PEM data in certificate input, but did find a private key";
    throw tlsFileError(`tls: ${text}; PEM inputs may have been switched`);
  }
  throw notFound(blocks, "certificate", '"CERTIFICATE" PEM block');
}

function keyBlock(file: Buffer): PemBlock {
  const blocks = pemBlocks(file);
  const found = blocks.find(({ type }) => /(?:^| )PRIVATE KEY$/.test(type));
  if (found !== undefined) return found;
  if (blocks.length === 1 && blocks[0].type === "CERTIFICATE") {
    throw tlsFileError("tls: found a certificate rather than a key in the PEM for the private key");
  }
  throw notFound(blocks, "key", 'PEM block with type ending in "PRIVATE KEY"');
}

function notFound(skipped: readonly PemBlock[], input: string, wanted: string): NetworkError {
  if (skipped.length === 0) return tlsFileError(`tls: failed to find any PEM data in ${input} input`);
  const types = skipped.map(({ type }) => type).join(" ");
  return tlsFileError(
    `tls: failed to find ${wanted} in ${input} input after skipping PEM blocks of the following types: [${types}]`,
  );
}

/** @throws {NetworkError} */
function privateKey({ type, headers, bytes }: PemBlock): KeyObject {
  if (type.startsWith("ENCRYPTED") || headers.includes("ENCRYPTED")) {
    throw tlsFileError("tls: failed to parse private key: it is encrypted, and encrypted keys are not supported");
  }
  for (const form of ["pkcs1", "pkcs8", "sec1"] as const) {
    try {
      const key = createPrivateKey({ key: Buffer.from(bytes), format: "der", type: form });
      if (/^(rsa|ec|ed25519|ml-dsa-\d+)$/.test(key.asymmetricKeyType ?? "")) return key;
    } catch {
      continue; // another format, or invalid: reported below
    }
    throw tlsFileError("tls: found unknown private key type in PKCS#8 wrapping");
  }
  throw tlsFileError("tls: failed to parse private key");
}

function attempt<Value>(parse: () => Value): Value {
  try {
    return parse();
  } catch (cause) {
    throw tlsFileError((cause as Error).message, cause);
  }
}
