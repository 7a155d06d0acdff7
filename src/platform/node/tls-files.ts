/**
 * Loads certificate files for OpenSSL and reloads them on change. The files are checked before each handshake, which
 * costs microseconds compared with the handshake's millisecond. If they are unusable, for example half written, the
 * previous contents stay in use and loading is retried at the next handshake.
 */
import { constants } from "node:crypto";
import { statSync } from "node:fs";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { fileBytesMax } from "../../base/file-limits.ts";
import { toPem } from "../../x509/pem.ts";
import { revokedSerials } from "../../x509/revocation-list.ts";
import { NetworkError } from "../network.ts";
import type { TlsMaterial } from "../tls.ts";
import {
  checkCertificateFile,
  type KeyPair,
  readAuthorities,
  readFile,
  readKeyPair,
  readSystemRoots,
  unusable,
} from "./certificate-files.ts";
import { Trust } from "./trust.ts";

/** Always on in TLS 1.3. */
const suitesOf13 = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

/**
 * Go's choice for TLS 1.2. OpenSSL's has key exchange by RSA too, which scanners report: without forward secrecy, a key that
 * is stolen one day opens all that was recorded before.
 */
const defaultSuitesOf12 = ["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305", "AES128-SHA", "AES256-SHA"]
  .map((suite) => `ECDHE-ECDSA-${suite}:ECDHE-RSA-${suite}`)
  .join(":");

/** Keys that were warned of, each once: several listeners share a key. */
const openKeys = new Set<string>();

/** Something made of files, and made again when they change. */
class FromFiles<Value> {
  readonly #paths: readonly string[];
  readonly #make: () => Value;
  #stamp: string;
  #value: Value;

  /** @throws {NetworkError} `ETLS` when the files cannot be used now. */
  constructor(paths: readonly string[], make: () => Value) {
    this.#paths = paths;
    this.#make = make;
    this.#stamp = stampOf(paths);
    this.#value = make();
  }

  /** @throws {NetworkError} when the files changed and cannot be used; `latest` is still there. */
  current(): Value {
    const stamp = stampOf(this.#paths); // before reading: what changes meanwhile is seen the next time
    if (stamp !== this.#stamp) {
      this.#value = this.#make();
      this.#stamp = stamp;
    }
    return this.#value;
  }

  get latest(): Value {
    return this.#value;
  }
}

/** Changes with the content of the files. */
function stampOf(paths: readonly string[]): string {
  return paths
    .map((path) => {
      const stat = statSync(path, { bigint: true, throwIfNoEntry: false });
      return stat === undefined ? "none" : `${stat.ino} ${stat.size} ${stat.mtimeNs}`;
    })
    .join(",");
}

/** What the files of one end make. */
interface Prepared {
  readonly context: SecureContext;
  readonly trust: Trust;
  /** What we show; undefined without certificate. */
  readonly pair: KeyPair | undefined;
}

/** Certificate, key and trusted roots of one end. */
export class TlsContextSource {
  readonly #material: TlsMaterial;
  readonly #files: FromFiles<Prepared>;
  #warned = "";

  /** @throws {NetworkError} `ETLS`, with Go's text. */
  constructor(material: TlsMaterial) {
    this.#material = material;
    const paths = [material.certFile, material.keyFile, material.caFile].filter((path) => path !== undefined);
    this.#files = new FromFiles(paths, () => {
      const prepared = prepare(material);
      this.#warnOfOpenKey();
      return prepared;
    });
  }

  /** The same object as long as nothing changed. */
  current(): Prepared {
    try {
      const current = this.#files.current();
      this.#warned = "";
      return current;
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      const { certFile, keyFile, log } = this.#material;
      if (this.#warned !== error.message) {
        const fields = { "cert-file": certFile, "key-file": keyFile, error };
        log.warn("changed certificate files cannot be used; those read before stay in use", fields);
      }
      this.#warned = error.message;
      return this.#files.latest;
    }
  }

  #warnOfOpenKey(): void {
    // Windows uses ACLs, and libuv reports every file there as readable by all.
    if (process.platform === "win32") return;
    const { keyFile, log } = this.#material;
    if (keyFile === undefined || openKeys.has(keyFile) || (statSync(keyFile).mode & 0o004) === 0) return;
    openKeys.add(keyFile);
    log.warn("the private key can be read by every user of this machine", { "key-file": keyFile });
  }
}

/** The revocation list; when it cannot be read, no certificate is good. */
export class RevocationList {
  readonly #files: FromFiles<ReadonlySet<string>>;

  /** @throws {NetworkError} `ETLS`. */
  constructor(path: string) {
    this.#files = new FromFiles([path], () => readRevoked(path));
  }

  /** @param serial - as a certificate has it. @throws {NetworkError} when the list cannot be used. */
  has(serial: string): boolean {
    return this.#files.current().has(serial);
  }
}

function readRevoked(path: string): ReadonlySet<string> {
  const bytes = readFile(path, fileBytesMax.revocationList);
  try {
    return revokedSerials(bytes);
  } catch (cause) {
    throw unusable(`${path}: ${(cause as Error).message}`, cause);
  }
}

function prepare(material: TlsMaterial): Prepared {
  const { certFile, keyFile, caFile, minVersion, maxVersion, ciphers } = material;
  const pair = certFile === undefined || keyFile === undefined ? undefined : readKeyPair(certFile, keyFile);
  if (certFile !== undefined && pair === undefined) checkCertificateFile(certFile);
  const authorities = caFile === undefined ? undefined : readAuthorities(caFile);
  const context = secureContext({
    ...(pair === undefined ? {} : { cert: pair.cert, key: pair.key }),
    // The CA names sent to clients. OpenSSL's own verification result is ignored.
    ca: authorities?.map(({ raw }) => toPem(raw)) ?? [],
    minVersion: minVersion ?? "TLSv1.2",
    ...(maxVersion === undefined ? {} : { maxVersion }),
    ciphers: `${ciphers ?? defaultSuitesOf12}:${suitesOf13}`,
    // A resumed session would carry an old verdict past a new CA or revocation list.
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
  });
  const trust = new Trust(() => authorities ?? readSystemRoots());
  return { context, trust, pair };
}

/**
 * OpenSSL security levels for the local certificate, from strictest to weakest. Node.js 24 requires 2048-bit RSA keys,
 * earlier versions 1024 bits, and SHA-1 signatures are rejected. Go has no such requirement and leaves the decision to
 * the remote end.
 */
const securityLevels = ["", ":@SECLEVEL=1", ":@SECLEVEL=0"];

function secureContext(options: SecureContextOptions & { readonly ciphers: string }): SecureContext {
  let failure = new Error("no security level");
  for (const level of securityLevels) {
    try {
      return createSecureContext({ ...options, ciphers: options.ciphers + level });
    } catch (cause) {
      failure = cause as Error;
      if (!/key too small|md too weak/.test(failure.message)) break;
    }
  }
  throw unusable(failure.message, failure);
}
