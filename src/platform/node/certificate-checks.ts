/**
 * Additional checks on a trusted certificate: allowed names, the client's address and revocation. The messages are
 * upstream's, since operators search for them. Source: etcd client/pkg/transport/listener_tls.go.
 */
import { quote } from "../../base/quote.ts";
import { messageOf } from "../../base/errors.ts";
import type { Certificate } from "../../x509/certificate.ts";
import { checkHost, isValidFor } from "../../x509/hostname.ts";
import { RefusedCertificate, type TlsMaterial } from "../tls.ts";
import type { NodeResolver } from "./resolver.ts";
import type { RevocationList } from "./tls-files.ts";

/** @throws {RefusedCertificate} when `--…-allowed-…` settings are there and the certificate has none of the names. */
export function checkAllowed(
  certificate: Certificate | undefined,
  { allowedNames = [], allowedHostnames = [] }: TlsMaterial,
): void {
  if (allowedNames.length === 0 && allowedHostnames.length === 0) return;
  const isAllowed =
    certificate !== undefined &&
    (allowedNames.length > 0
      ? allowedNames.includes(certificate.subject.commonName)
      : allowedHostnames.some((host) => isValidFor(certificate, host)));
  if (!isAllowed) throw new RefusedCertificate("client certificate authentication failed", certificate);
}

/** @param certificates - all that the other end sent. @throws {Error} when one is revoked, or the list cannot be used. */
export function checkRevoked(certificates: readonly Certificate[], list: RevocationList): void {
  for (const certificate of certificates) {
    if (!list.has(certificate.serialNumber)) continue;
    throw new RefusedCertificate(`transport: certificate serial ${certificate.serialNumber} revoked`, certificate);
  }
}

/**
 * The certificate of a peer names its machine: an IP among its names must be the address that the peer comes from, or one
 * of its host names must resolve to it, forward or backward. A certificate without names fits everywhere.
 *
 * @throws {RefusedCertificate} with etcd's text, by rejection.
 */
export async function checkClientAddress(
  certificate: Certificate,
  address: string,
  resolver: NodeResolver,
): Promise<void> {
  const { ips = [], hosts = [] } = certificate.alternativeNames ?? {};
  if (ips.length > 0) {
    if (isValidFor(certificate, address)) return;
    if (hosts.length === 0) refuseWith(certificate, () => checkHost(certificate, address));
  }
  if (hosts.length === 0) return;
  const problem = await problemWithHosts(address, hosts, resolver);
  if (problem === undefined) return;
  const names = hosts.map((host) => quote(host)).join(" ");
  const text = `tls: ${quote(address)} does not match any of DNSNames [${names}]${problem}`;
  throw new RefusedCertificate(text, certificate);
}

/**
 * All lookups run concurrently and the first match wins, so that an unresolvable name does not delay a peer.
 *
 * @returns undefined when a host has the address, or the address a host's name; else why that cannot be known, or
 *   nothing.
 */
async function problemWithHosts(
  address: string,
  hosts: readonly string[],
  resolver: NodeResolver,
): Promise<string | undefined> {
  const names = hosts.filter((host) => !host.startsWith("*."));
  const suffixes = hosts.filter((host) => host.startsWith("*.")).map((host) => host.slice(1));
  const isHost = (name: string): boolean => names.includes(name) || suffixes.some((suffix) => name.endsWith(suffix));
  const questions = [
    resolver.lookupNames(address).then((found) => found.some(isHost)),
    ...names.map((name) => resolver.lookupAddresses(name).then((found) => found.includes(address))),
  ];
  const mismatch = new Error("");
  try {
    await Promise.any(
      questions.map(async (question) => {
        if (!(await question)) throw mismatch;
      }),
    );
    return undefined;
  } catch (error) {
    const reason = (error as AggregateError).errors.findLast((each) => each !== mismatch);
    return reason === undefined ? "" : ` (${messageOf(reason)})`;
  }
}

function refuseWith(certificate: Certificate, check: () => void): void {
  try {
    check();
  } catch (error) {
    throw new RefusedCertificate((error as Error).message, certificate, error);
  }
}
