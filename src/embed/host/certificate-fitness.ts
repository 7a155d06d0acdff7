/**
 * Predicts whether peers and clients will reject a certificate for its key usage or its names. Open connections hide
 * that until the next restart. The peers are assumed to have this member's flags.
 */
import { printableText } from "../../base/printable-text.ts";
import type { Revocations } from "../../platform/tls.ts";
import type { Certificate } from "../../x509/certificate.ts";
import { isValidFor } from "../../x509/hostname.ts";
import { allowsUsage, usage } from "../../x509/verify.ts";
import type { FlagValues } from "../settings/flags.ts";

export interface Deployment {
  readonly values: FlagValues;
  /** This member's, from the membership. */
  readonly peerUrls: readonly string[];
  /** The certificate of the same flag at startup. */
  readonly initial: Certificate | undefined;
  /** The list in `--peer-crl-file`. */
  readonly peerRevocations?: Revocations | undefined;
}

/** @param use - the certificate's flag. @param chain - leaf first. @returns the reason, or an empty string. */
export function unfitnessOf(use: string, chain: readonly Certificate[], deployment: Deployment): string {
  if (use === "client-cert-file") return "";
  const problem = use === "cert-file" ? forClients(chain, deployment) : forPeers(use, chain, deployment);
  return printableText(problem ?? "");
}

function forClients(chain: readonly Certificate[], { values, initial }: Deployment): string | undefined {
  const hosts = secureHosts(values["advertise-client-urls"]);
  if (hosts.length === 0) return undefined;
  // Clients may connect by other names, so only the loss of a name counts.
  const served = hosts.filter((host) => initial !== undefined && isValidFor(initial, host));
  return usageProblem(chain, "server") ?? hostProblem(chain[0], served);
}

function forPeers(use: string, chain: readonly Certificate[], deployment: Deployment): string | undefined {
  const { values, peerUrls, initial } = deployment;
  const [leaf] = chain;
  const hosts = secureHosts(peerUrls);
  const isServer = use === "peer-cert-file";
  // With --peer-auto-tls, peers do not verify the generated certificate.
  if (hosts.length === 0 || (isServer && values["peer-cert-file"] === "")) return undefined;
  const asServer = isServer ? (usageProblem(chain, "server") ?? hostProblem(leaf, hosts)) : undefined;
  const isVerifiedClient =
    (!isServer || values["peer-client-cert-file"] === "") &&
    (values["peer-client-cert-auth"] || values["peer-trusted-ca-file"] !== "");
  const asClient = isVerifiedClient
    ? (usageProblem(chain, "client") ?? addressProblem(leaf, deployment) ?? revocationProblem(chain, deployment))
    : undefined;
  // A member's list may name only its peers.
  const isExcluded = initial !== undefined && isAllowed(initial, values) && !isAllowed(leaf, values);
  const flag = values["peer-cert-allowed-cn"].length > 0 ? "--peer-cert-allowed-cn" : "--peer-cert-allowed-hostname";
  return asServer ?? asClient ?? (isExcluded ? `it has none of the names in ${flag}` : undefined);
}

/** Only listeners check the list, so it does not apply to a certificate that is only served. */
function revocationProblem(chain: readonly Certificate[], { peerRevocations }: Deployment): string | undefined {
  try {
    const revoked = chain.find(({ serialNumber }) => peerRevocations?.has(serialNumber));
    return revoked && `--peer-crl-file revokes ${revoked.subject.text}, serial ${revoked.serialNumber}`;
  } catch {
    return undefined; // an unusable list is reported under its own flag
  }
}

function usageProblem(chain: readonly Certificate[], role: "server" | "client"): string | undefined {
  return allowsUsage(chain, usage[role]) ? undefined : `its extended key usage lacks ${role}Auth`;
}

/** One matching URL is enough, because the remote side tries all of them. */
function hostProblem(leaf: Certificate, hosts: readonly string[]): string | undefined {
  if (hosts.length === 0 || hosts.some((host) => isValidFor(leaf, host))) return undefined;
  return `its subject alternative names lack ${hosts.join(" or ")}`;
}

/** Peers compare the names with the source address, which NAT may change. Therefore only the loss of an address counts. */
function addressProblem(leaf: Certificate, { values, peerUrls, initial }: Deployment): string | undefined {
  const { ips = [], hosts = [] } = leaf.alternativeNames ?? {};
  if (values["peer-skip-client-san-verification"] || ips.length === 0 || hosts.length > 0) return undefined;
  const addresses = secureHosts(peerUrls).filter((host) => /^[\d.]+$|:/.test(host));
  return hostProblem(
    leaf,
    addresses.filter((address) => initial !== undefined && isValidFor(initial, address)),
  );
}

function isAllowed(certificate: Certificate, values: FlagValues): boolean {
  const [names, hosts] = [values["peer-cert-allowed-cn"], values["peer-cert-allowed-hostname"]];
  if (names.length > 0) return names.includes(certificate.subject.commonName);
  return hosts.length === 0 || hosts.some((host) => isValidFor(certificate, host));
}

function secureHosts(urls: readonly string[]): string[] {
  const hosts = urls.flatMap((url) => /^https:\/\/(.+):\d+$/i.exec(url)?.[1] ?? []);
  return hosts.filter((host) => host !== "0.0.0.0" && host !== "[::]");
}
