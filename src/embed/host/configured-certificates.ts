/** Compares the certificates that handshakes use with the files that a restart would load. */
import { access, constants } from "node:fs/promises";
import { resolve } from "node:path";
import { setImmediate } from "node:timers/promises";
import { messageOf } from "../../base/errors.ts";
import { printableText } from "../../base/printable-text.ts";
import { loadFile, parseKeyPair } from "../../platform/node/certificate-files.ts";
import { certificateLane } from "../../platform/node/file-lane.ts";
import { issuersOf } from "../../platform/node/issuers.ts";
import type { LoadedCertificates, Revocations } from "../../platform/tls.ts";
import { ConfiguredCertificate, type Validity } from "../../wire/gen/quoratepb/host.ts";
import { type Certificate, parseCertificate } from "../../x509/certificate.ts";
import { pemBlocks, toPem } from "../../x509/pem.ts";
import { timeText } from "../../x509/verify.ts";
import { type Deployment, unfitnessOf } from "./certificate-fitness.ts";
import { validityOf } from "./presented-certificates.ts";
import { bundleIds, chainIds } from "./trust-ids.ts";

const certificatesPerIteration = 8;

/** A certificate, its key and the CA bundle, which are loaded together. */
export interface FileSet {
  /** The flag of the certificate. */
  readonly use: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly caUse: string;
  readonly caFile: string | undefined;
  /** One for each listener or dialer that has loaded the files. */
  readonly users: readonly (() => Promise<LoadedCertificates>)[];
}

export interface RevocationFile {
  /** The flag of the file. */
  readonly use: string;
  readonly path: string;
  readonly list: Revocations;
}

interface CertificateFile {
  readonly certificates: readonly Certificate[];
  readonly error: string;
}

/** @returns the certificate, then the CA bundle if there is one. */
export async function inspectFiles(
  files: FileSet,
  deployment: Deployment,
  nowMs: number,
): Promise<ConfiguredCertificate[]> {
  const { use, certFile, keyFile, caUse, caFile } = files;
  const loaded = await Promise.all(files.users.map((current) => current()));
  const { certificates, error } = await readCertificates(certFile);
  const pair = await loadPair(certificates, keyFile);
  const chain = pair.certificates.length > 0 ? pair.certificates : certificates;
  const bundle = caFile === undefined ? undefined : await readCertificates(caFile);
  const authorities = bundle?.certificates ?? [];
  const problem = error || pair.error;
  const own = ConfiguredCertificate.fromPartial({
    use,
    path: resolve(certFile),
    keyPath: resolve(keyFile),
    loaded: earliest(loaded.map((one) => validityOf(one.chain))),
    file: chain.length === 0 ? undefined : validityOf(chain),
    error: problem,
    trustIds: use.startsWith("peer-") ? chainIds(chain, authorities) : [],
    rejection: problem === "" ? rejectionOf(use, chain, authorities, nowMs) || unfitnessOf(use, chain, deployment) : "",
    keyMatchesLoaded: problem !== "" && (await loadPair(loaded[0]?.chain ?? [], keyFile)).error === "",
    ...(problem === "" && caFile !== undefined && (await signingFiles(chain, authorities, caFile))),
  });
  if (caFile === undefined || bundle === undefined) return [own];
  const authority = ConfiguredCertificate.fromPartial({
    use: caUse,
    path: resolve(caFile),
    loaded: earliest(loaded.flatMap((one) => authorityValidity(one.chain, one.authorities) ?? [])),
    file: authorityValidity(chain, authorities),
    error: bundle.error,
    trustIds: use.startsWith("peer-") ? bundleIds(authorities) : [],
  });
  return [own, authority];
}

/** Uses the listener's list, which is parsed only when it changes: it may have many megabytes. */
export async function inspectRevocations({ use, path, list }: RevocationFile): Promise<ConfiguredCertificate> {
  const file = ConfiguredCertificate.fromPartial({ use, path: resolve(path) });
  try {
    await list.refresh();
    list.has(""); // throws if the file is unusable
    // A change of permissions causes no reload.
    await certificateLane.run(() => access(path, constants.R_OK));
    return file;
  } catch (error) {
    return { ...file, error: printableText(messageOf(error)) };
  }
}

async function readCertificates(path: string): Promise<CertificateFile> {
  const certificates: Certificate[] = [];
  try {
    for (const { type, bytes } of pemBlocks(await loadFile(path))) {
      if (!type.endsWith("CERTIFICATE")) continue;
      // A bundle may have hundreds.
      if (certificates.push(parseCertificate(bytes)) % certificatesPerIteration === 0) await setImmediate();
    }
    return { certificates, error: certificates.length > 0 ? "" : "no certificate in this file" };
  } catch (error) {
    return { certificates, error: printableText(messageOf(error)) };
  }
}

/** @returns the chain with the leaf first, or why the key does not fit. */
async function loadPair(chain: readonly Certificate[], keyFile: string): Promise<CertificateFile> {
  try {
    const pair = parseKeyPair(Buffer.from(chain.map(({ raw }) => toPem(raw)).join("")), await loadFile(keyFile));
    return { certificates: pair.chain.map((bytes) => parseCertificate(bytes)), error: "" };
  } catch (error) {
    return { certificates: [], error: printableText(messageOf(error)) };
  }
}

/** Open connections between peers hide this until the next restart. */
function rejectionOf(
  use: string,
  chain: readonly Certificate[],
  authorities: readonly Certificate[],
  nowMs: number,
): string {
  if (use === "client-cert-file") return "";
  if (chain[0].notBeforeMs > nowMs) return `it is not valid before ${timeText(chain[0].notBeforeMs)}`;
  // Clients may trust another CA than the member does.
  const isUntrusted = use.startsWith("peer-") && authorities.length > 0 && issuersOf(chain, authorities).length === 0;
  return isUntrusted ? `its issuer ${printableText(chain[0].issuer.text)} is not in --peer-trusted-ca-file` : "";
}

/** During a rotation a bundle retains an old CA, which matters only while it is the issuer. */
function authorityValidity(chain: readonly Certificate[], authorities: readonly Certificate[]): Validity | undefined {
  const issuers = issuersOf(chain, authorities);
  const last = (issuers.length > 0 ? issuers : authorities).toSorted((a, b) => a.notAfterMs - b.notAfterMs).at(-1);
  return last && validityOf([last]);
}

function earliest(validities: readonly Validity[]): Validity | undefined {
  return validities.toSorted((one, other) => one.notAfter - other.notAfter).at(0);
}

/** Looks for the CA's key under the names that openssl users, kubeadm and cfssl give it. The key is not read. */
async function signingFiles(chain: readonly Certificate[], authorities: readonly Certificate[], caFile: string) {
  if (chain.length !== 1 || authorities.length !== 1 || issuersOf(chain, authorities).length === 0) return {};
  const caPath = resolve(caFile);
  for (const ending of [".key", "-key.pem"]) {
    const caKeyPath = caPath.replace(/\.\w+$/, "") + ending;
    const exists = certificateLane.run(() => access(caKeyPath)).then(() => true);
    if (await exists.catch(() => false)) return { caPath, caKeyPath };
  }
  return {};
}
