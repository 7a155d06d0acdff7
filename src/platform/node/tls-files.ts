/**
 * Loads certificate files for OpenSSL and reloads them on change. The files are checked before each handshake. If they are
 * unusable, for example half written, or their volume is stalled, the previous contents stay in use.
 */
import { constants } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { fileBytesMax } from "../../base/file-limits.ts";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { toPem } from "../../x509/pem.ts";
import { revokedSerials } from "../../x509/revocation-list.ts";
import type { Logger } from "../logger.ts";
import type { ClientTls, TlsMaterial } from "../tls.ts";
import {
  checkCertificateFile,
  type KeyPair,
  loadFile,
  parseAuthorities,
  parseKeyPair,
  readSystemRoots,
  tlsFileError,
} from "./certificate-files.ts";
import { handshakeSignatures } from "./handshake-signatures.ts";
import { certificateLane } from "./file-lane.ts";
import { type FileStats, ReloadedFiles } from "./reloaded-files.ts";
import { Trust } from "./trust.ts";

/** Always enabled in TLS 1.3. */
const tls13Suites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

/**
 * Go's default suites for TLS 1.2. OpenSSL's also include RSA key exchange, which scanners flag: without forward
 * secrecy, a stolen key decrypts all previously recorded traffic.
 */
const defaultTls12Suites = ["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305", "AES128-SHA", "AES256-SHA"]
  .map((suite) => `ECDHE-ECDSA-${suite}:ECDHE-RSA-${suite}`)
  .join(":");

/** World-readable keys that were already reported. Several listeners can share a key. */
const reportedKeys = new Set<string>();

/**
 * The sources for outgoing connections, by settings. They are keyed by their owner's logger, so they are freed with the
 * owner.
 */
const dialSources = new WeakMap<Logger, Map<string, TlsContextSource>>();
const dialSourcesMax = 64;

/** The result of loading the TLS files. */
export interface LoadedTls {
  readonly context: SecureContext;
  readonly trust: Trust;
  /** The local certificate and key, if any. */
  readonly pair: KeyPair | undefined;
  /** Empty without a CA file. */
  readonly authorities: readonly Certificate[];
}

/** Loads and reloads the local certificate, key and trusted roots. */
export class TlsContextSource {
  readonly #material: TlsMaterial;
  readonly #files: ReloadedFiles<LoadedTls>;
  #systemRoots: readonly Certificate[] = [];
  #loadingRoots: Promise<void> | undefined;
  #lastWarning = "";

  private constructor(material: TlsMaterial) {
    this.#material = material;
    const paths = [material.certFile, material.keyFile, material.caFile].filter((path) => path !== undefined);
    this.#files = new ReloadedFiles(certificateLane, paths, async (stats) => {
      const prepared = await prepare(material, () => this.#systemRoots);
      this.#warnAboutReadableKey(stats);
      return prepared;
    });
  }

  /** Reads the files now. Later dials with the same settings start from them. @throws {NetworkError} `ETLS`. */
  static async open(material: TlsMaterial): Promise<TlsContextSource> {
    const source = new TlsContextSource(material);
    await source.current();
    sourcesOf(material.log).set(settingsKey(material), source);
    material.observer?.loaded(material, async () => {
      const { pair, authorities } = await source.current();
      return { chain: pair?.chain.map((bytes) => parseCertificate(bytes)) ?? [], authorities };
    });
    return source;
  }

  /** @throws {NetworkError} `ETLS` if the files have never been usable. */
  static async forDial(tls: ClientTls): Promise<LoadedTls> {
    const [sources, key] = [sourcesOf(tls.log), settingsKey(tls)];
    const source = sources.get(key) ?? new TlsContextSource(tls);
    sources.set(key, source);
    if (tls.verifiesServer) await source.loadRoots();
    return source.current();
  }

  /** Must precede a verification. Without configured CAs, reads the system's roots, once. */
  async loadRoots(): Promise<void> {
    const { ca, caFile, trustsNodeExtraCas } = this.#material;
    if (ca !== undefined || caFile !== undefined) return;
    const extraFile = trustsNodeExtraCas === true ? process.env["NODE_EXTRA_CA_CERTS"] : undefined;
    await (this.#loadingRoots ??= readSystemRoots(extraFile).then((roots) => void (this.#systemRoots = roots)));
  }

  /** Returns the same object until the files change. Rejects only if the files have never been usable. */
  async current(): Promise<LoadedTls> {
    const prepared = await this.#files.current();
    const { error } = this.#files;
    if (error !== undefined && this.#lastWarning !== error.message) {
      const { certFile, keyFile, log } = this.#material;
      const fields = { "cert-file": certFile, "key-file": keyFile, error };
      log.warn("failed to reload the changed certificate files; keeping the previous ones", fields);
    }
    this.#lastWarning = error?.message ?? "";
    return prepared;
  }

  #warnAboutReadableKey(stats: FileStats): void {
    // Windows uses ACLs, and libuv reports every file there as readable by all.
    if (process.platform === "win32") return;
    const { keyFile, log } = this.#material;
    if (keyFile === undefined || reportedKeys.has(keyFile) || ((stats.get(keyFile)?.mode ?? 0n) & 0o004n) === 0n)
      return;
    reportedKeys.add(keyFile);
    log.warn("the private key can be read by every user of this machine", { "key-file": keyFile });
  }
}

function sourcesOf(log: Logger): Map<string, TlsContextSource> {
  let sources = dialSources.get(log);
  if (sources === undefined || sources.size >= dialSourcesMax) dialSources.set(log, (sources = new Map()));
  return sources;
}

function settingsKey(material: TlsMaterial): string {
  const { certFile, keyFile, caFile, cert, key, ca, trustsNodeExtraCas, minVersion, maxVersion, ciphers } = material;
  return JSON.stringify([
    certFile,
    keyFile,
    caFile,
    cert,
    key,
    ca,
    trustsNodeExtraCas,
    minVersion,
    maxVersion,
    ciphers,
  ]);
}

/** A certificate revocation list. While it cannot be read, every certificate is rejected. */
export class RevocationList {
  readonly #files: ReloadedFiles<ReadonlySet<string>>;
  #serials: ReadonlySet<string> = new Set();

  private constructor(path: string) {
    this.#files = new ReloadedFiles(certificateLane, [path], () => readRevoked(path));
  }

  /** @throws {NetworkError} `ETLS`. */
  static async open(path: string): Promise<RevocationList> {
    const list = new RevocationList(path);
    await list.refresh();
    return list;
  }

  async refresh(): Promise<void> {
    this.#serials = await this.#files.current();
  }

  /**
   * @param serial - in the format of `Certificate.serialNumber`.
   * @throws {NetworkError} if the list is unusable.
   */
  has(serial: string): boolean {
    if (this.#files.error !== undefined) throw this.#files.error;
    return this.#serials.has(serial);
  }
}

async function readRevoked(path: string): Promise<ReadonlySet<string>> {
  const bytes = await loadFile(path, fileBytesMax.revocationList);
  try {
    return revokedSerials(bytes);
  } catch (cause) {
    throw tlsFileError(`${path}: ${(cause as Error).message}`, cause);
  }
}

async function pemOf(content: string | undefined, path: string | undefined): Promise<Buffer | undefined> {
  if (content !== undefined) return Buffer.from(content);
  return path === undefined ? undefined : await loadFile(path);
}

async function prepare(material: TlsMaterial, systemRoots: () => readonly Certificate[]): Promise<LoadedTls> {
  const { certFile, keyFile, caFile, minVersion, maxVersion, ciphers } = material;
  let pair: KeyPair | undefined;
  const cert = await pemOf(material.cert, certFile);
  if (cert !== undefined) {
    const key = await pemOf(material.key, keyFile);
    if (key === undefined) checkCertificateFile(cert);
    else pair = parseKeyPair(cert, key);
  }
  const ca = await pemOf(material.ca, caFile);
  const authorities = ca === undefined ? undefined : parseAuthorities(ca, caFile ?? "ca");
  const context = secureContext({
    ...(pair === undefined ? {} : { cert: pair.cert, key: pair.key }),
    // The CA names sent to clients. OpenSSL's own verification result is ignored.
    ca: authorities?.map(({ raw }) => toPem(raw)) ?? [],
    minVersion: minVersion ?? "TLSv1.2",
    ...(maxVersion === undefined ? {} : { maxVersion }),
    ciphers: `${ciphers ?? defaultTls12Suites}:${tls13Suites}`,
    ...handshakeSignatures(),
    // A resumed session would bypass a new CA file or revocation list.
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
  });
  const trust = new Trust(() => authorities ?? systemRoots());
  return { context, trust, pair, authorities: authorities ?? [] };
}

/**
 * OpenSSL security levels for the local certificate, from strictest to weakest. Level 1 requires 1024-bit RSA keys and rejects
 * SHA-1 signatures. Go has no such requirement and leaves the decision to the remote end. Level 2, the default since
 * Node.js 24, would accept a certificate here and then fail each handshake if its CA has a 1024-bit key.
 * BoringSSL, which Bun uses, has no levels and rejects the option.
 */
const securityLevels = (): string[] => ("boringssl" in process.versions ? [""] : [":@SECLEVEL=1", ":@SECLEVEL=0"]);

function secureContext(options: SecureContextOptions & { readonly ciphers: string }): SecureContext {
  let failure = new Error("no security level");
  for (const level of securityLevels()) {
    try {
      return createSecureContext({ ...options, ciphers: options.ciphers + level });
    } catch (cause) {
      failure = cause as Error;
      if (!/key too small|md too weak/.test(failure.message)) break;
    }
  }
  throw tlsFileError(failure.message, failure);
}
