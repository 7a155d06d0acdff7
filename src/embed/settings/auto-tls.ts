/**
 * `--auto-tls` and `--peer-auto-tls`: a self-signed certificate in the data directory. It is generated once and reused
 * at later starts, however old it is.
 *
 *     DATA/fixtures/client/{cert,key}.pem
 *     DATA/fixtures/peer/{cert,key}.pem
 *
 * @see etcd client/pkg/transport/listener.go, `SelfCert`
 */
import { dirname, join, resolve } from "node:path";
import { Url } from "../../base/url.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { selfSigned } from "../../platform/node/self-signed.ts";
import type { Platform } from "../../platform/platform.ts";
import { missingDirectories, syncDirectoryEntries } from "../../server/bootstrap/data-dir.ts";

const yearMs = 365 * 24 * 3_600_000;
const permissions = { certificate: 0o644, key: 0o600 } as const;

export interface AutoTlsPair {
  readonly certFile: string;
  readonly keyFile: string;
}

export interface AutoTlsOptions {
  /** Two levels below the data directory. */
  readonly directory: string;
  /** The listen URLs. The certificate is valid for their hosts. */
  readonly urls: readonly string[];
  readonly validityYears: number;
}

/** @throws {Error} with etcd's text for a validity of 0; {DiskError}. */
export async function autoTlsPair(
  { directory, urls, validityYears }: AutoTlsOptions,
  { disk, clock }: Pick<Platform, "disk" | "clock">,
  log: Logger,
): Promise<AutoTlsPair> {
  if (validityYears === 0) {
    const error = new Error("selfSignedCertValidity is invalid,it should be greater than 0");
    log.warn("cannot generate cert", { error });
    throw error;
  }
  const [certFile, keyFile] = ["cert.pem", "key.pem"].map((name) => resolve(join(directory, name)));
  if (disk.exists(certFile) && disk.exists(keyFile)) return { certFile, keyFile };
  const createdDirectories = missingDirectories(disk, directory);
  const notBeforeMs = clock.now();
  const notAfterMs = notBeforeMs + validityYears * yearMs;
  log.warn("automatically generate certificates", {
    "certificate-validity-bound-not-after": new Date(notAfterMs).toISOString(),
  });
  const { certificate, key } = selfSigned({
    hosts: urls.map((url) => Url.parse(url).hostname),
    notBeforeMs,
    notAfterMs,
  });
  const dataDir = dirname(dirname(directory));
  const stopInheriting = disk.exists(dataDir) ? disk.inheritOwner(dataDir, [directory]) : undefined;
  try {
    disk.makeDirectory(directory);
    writeAtomically(disk, certFile, certificate, permissions.certificate);
    log.info("created cert file", { path: certFile });
    writeAtomically(disk, keyFile, key, permissions.key);
    log.info("created key file", { path: keyFile });
  } finally {
    stopInheriting?.();
  }
  await disk.syncDirectory(directory);
  syncDirectoryEntries(disk, createdDirectories);
  return { certFile, keyFile };
}

function writeAtomically(disk: Disk, path: string, text: string, mode: number): void {
  const temporary = `${path}.tmp`;
  if (disk.exists(temporary)) disk.remove(temporary);
  const file = disk.open(temporary, "createNew", mode);
  try {
    file.writeSync(Buffer.from(text), 0);
    file.datasyncSync();
  } finally {
    file.close();
  }
  disk.rename(temporary, path);
}
