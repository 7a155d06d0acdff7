/**
 * Additional checks on a trusted certificate: allowed names, the client's address and revocation. The messages are
 * upstream's, since operators search for them. Source: etcd client/pkg/transport/listener_tls.go.
 */
import { quote } from "../../base/quote.ts";
import { messageOf } from "../../base/errors.ts";
import type { Certificate } from "../../x509/certificate.ts";
import { checkHost, isValidFor } from "../../x509/hostname.ts";
import { RejectedCertificateError, type TlsMaterial } from "../tls.ts";
import type { NodeResolver } from "./resolver.ts";
import type { RevocationList } from "./tls-files.ts";

/** @throws {RejectedCertificateError} if an `--…-allowed-…` flag is set and the certificate has none of its names. */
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
  if (!isAllowed) throw new RejectedCertificateError("client certificate authentication failed", certificate);
}

/**
 * @param certificates - the chain that the remote end sent.
 * @throws {Error} if a certificate is revoked or the list is unusable.
 */
export function checkRevoked(certificates: readonly Certificate[], list: RevocationList): void {
  for (const certificate of certificates) {
    if (!list.has(certificate.serialNumber)) continue;
    throw new RejectedCertificateError(
      `transport: certificate serial ${certificate.serialNumber} revoked`,
      certificate,
    );
  }
}

/**
 * Checks that a peer's certificate matches its source address: an IP SAN must equal the address, or a DNS SAN must
 * match it by forward or reverse lookup. A certificate without SANs matches any address.
 *
 * @throws {RejectedCertificateError} with etcd's message.
 */
export async function checkClientAddress(
  certificate: Certificate,
  address: string,
  resolver: NodeResolver,
): Promise<void> {
  const { ips = [], hosts = [] } = certificate.alternativeNames ?? {};
  if (ips.length > 0) {
    if (isValidFor(certificate, address)) return;
    if (hosts.length === 0) rejectOnError(certificate, () => checkHost(certificate, address));
  }
  if (hosts.length === 0) return;
  const problem = await problemWithHosts(address, hosts, resolver);
  if (problem === undefined) return;
  const names = hosts.map((host) => quote(host)).join(" ");
  const text = `tls: ${quote(address)} does not match any of DNSNames [${names}]${problem}`;
  throw new RejectedCertificateError(text, certificate);
}

/**
 * All lookups run concurrently and the first match wins, so that an unresolvable name does not delay a peer.
 *
 * @returns undefined on a match. Otherwise a suffix for the error message: the lookup error, or an empty string.
 */
async function problemWithHosts(
  address: string,
  hosts: readonly string[],
  resolver: NodeResolver,
): Promise<string | undefined> {
  const names = hosts.filter((host) => !host.startsWith("*."));
  const suffixes = hosts.filter((host) => host.startsWith("*.")).map((host) => host.slice(1));
  const isHost = (name: string): boolean => names.includes(name) || suffixes.some((suffix) => name.endsWith(suffix));
  const lookups = [
    resolver.lookupNames(address).then((found) => found.some(isHost)),
    ...names.map((name) => resolver.lookupAddresses(name).then((found) => found.includes(address))),
  ];
  const mismatch = new Error("");
  try {
    await Promise.any(
      lookups.map(async (lookup) => {
        if (!(await lookup)) throw mismatch;
      }),
    );
    return undefined;
  } catch (error) {
    const reason = (error as AggregateError).errors.findLast((each) => each !== mismatch);
    return reason === undefined ? "" : ` (${messageOf(reason)})`;
  }
}

function rejectOnError(certificate: Certificate, check: () => void): void {
  try {
    check();
  } catch (error) {
    throw new RejectedCertificateError((error as Error).message, certificate, error);
  }
}
