/** Certificates that have expired or soon will, and certificate files that a restart could not use. */
import { printableText } from "../../../base/printable-text.ts";
import type { ConfiguredCertificate, PresentedCertificate } from "../../../wire/gen/quoratepb/host.ts";
import type { CertificateExpiry } from "../connections.ts";
import { type Observation, type ObservedMember, peerAddressOf } from "../observation.ts";
import { duration, listNames, utcTime } from "../text.ts";
import type { Step } from "../types.ts";
import {
  clientRenewalSteps,
  nodeRenewalSteps,
  ownRenewalSteps,
  renewalSteps,
  repairSteps,
  rotationStep,
} from "./certificate-steps.ts";
import { checkPeerTrust } from "./peer-trust.ts";
import type { Draft } from "./remedies.ts";

const dayMs = 86_400_000;
export const defaultCertificateValidityMs: number = 30 * dayMs;
const criticalValidityMs = 7 * dayMs;
const listedClientsMax = 10;

export interface CertificateUse extends CertificateExpiry {
  /** Such as `--peer-cert-file`. */
  readonly use: string;
  readonly path: string | undefined;
  /** How it is known, if not from its use. */
  readonly note?: string;
  /** It is one of kubeadm's files on this machine, and the connection does not use it. */
  readonly isNodeFile?: boolean;
}

export interface CertificateOptions {
  /** A certificate that expires sooner is reported. */
  readonly minCertificateValidityMs?: number;
  /** The files of the user's own connection and node. */
  readonly ownCertificates?: readonly CertificateUse[];
}

interface Sighting extends CertificateExpiry, Omit<PresentedCertificate, "validity"> {
  readonly member: string;
}

export function checkCertificates(observation: Observation, options: CertificateOptions): Draft[] {
  const { minCertificateValidityMs = defaultCertificateValidityMs, ownCertificates = [] } = options;
  const { members, at } = observation;
  const isExpiring = ({ notAfter }: CertificateExpiry): boolean => notAfter - at < minCertificateValidityMs;
  const owned = members.map((member) => ({ member, expiring: certificatesOf(member).filter(isExpiring) }));
  const own = ownCertificates.filter((one) => isExpiring(one) && !one.isNodeFile);
  const reported = new Set([...own, ...owned.flatMap(({ expiring }) => expiring)].map(identityOf));
  const sightings = new Map<string, Sighting[]>();
  for (const sighting of members.flatMap(sightingsOf).filter(isExpiring)) {
    const identity = identityOf(sighting);
    if (!reported.has(identity)) sightings.set(identity, [...(sightings.get(identity) ?? []), sighting]);
  }
  // kubeadm's server and peer certificates may have the same subject and expiry.
  const isOfMember = (file: CertificateUse): boolean =>
    owned.some(({ expiring }) => expiring.some((one) => one.use === file.use && identityOf(one) === identityOf(file)));
  const node = ownCertificates.filter(
    (one) => one.isNodeFile && isExpiring(one) && !isOfMember(one) && !sightings.has(identityOf(one)),
  );
  const finding = (owner: string, names: string[], uses: readonly CertificateUse[], steps: Step[]): Draft[] =>
    uses.length === 0
      ? []
      : [
          {
            ...expiryFinding(`A certificate of ${owner}`, uses, at),
            members: names,
            evidence: uses.map(describeUse),
            steps,
          },
        ];
  return [
    ...owned.flatMap(({ member, expiring }) =>
      finding(member.name, [member.name], expiring, renewalSteps(member, expiring, observation)),
    ),
    ...finding("this client", [], own, ownRenewalSteps(own)),
    ...finding("this node", [], node, nodeRenewalSteps(node)),
    ...[...sightings.values()]
      .sort(([one], [other]) => one.notAfter - other.notAfter)
      .slice(0, listedClientsMax)
      .map((group) => presentedFinding(group, observation)),
  ];
}

function expiryFinding(what: string, certificates: readonly CertificateExpiry[], at: number) {
  const leftMs = Math.min(...certificates.map(({ notAfter }) => notAfter)) - at;
  return {
    check: "expiring-certificate",
    severity: leftMs < criticalValidityMs ? "critical" : "warning",
    summary: `${what} ${leftMs < 0 ? `expired ${duration(-leftMs)} ago` : `expires in ${duration(leftMs)}`}`,
    advice: "Renew it. After the expiry, open connections keep working, but every new one fails.",
  } as const;
}

function presentedFinding(group: readonly Sighting[], observation: Observation): Draft {
  const [{ listener, subject, leafSubject, notAfter }] = group;
  const addresses = [...new Set(group.map(({ address }) => printableText(address) || "a Unix socket"))];
  const state = ({ isRejected, member, address }: Sighting): string =>
    printableText(`${address} ${isRejected ? "was rejected by" : "is connected to"} ${member}`);
  const owner = `the ${listener === "peer" ? "peer" : "client"} ${leafSubject || subject}`;
  const what = printableText(leafSubject === "" ? `The certificate of ${owner}` : `The CA ${subject} of ${owner}`);
  const owners = listener === "peer" ? rejectedMembers(group, observation) : [];
  const peerFile = [{ use: "--peer-cert-file", path: undefined }];
  const renewal =
    owners.length === 1
      ? renewalSteps(owners[0], peerFile, observation)
      : clientRenewalSteps(leafSubject || subject, listNames(addresses.slice(0, listedClientsMax)), observation);
  return {
    ...expiryFinding(what, group, observation.at),
    members: owners.map(({ name }) => name),
    evidence: [`valid until ${utcTime(notAfter)}`, ...group.slice(0, listedClientsMax).map(state)],
    steps: leafSubject === "" ? renewal : [rotationStep(), ...renewal],
  };
}

/** The members outside the quorum whose peer URL has a rejected address, or else the only one whose URL has a DNS name. */
function rejectedMembers(group: readonly Sighting[], { members }: Observation): ObservedMember[] {
  const absent = members.filter(({ hasQuorum }) => !hasQuorum);
  const hostOf = (member: ObservedMember): string => peerAddressOf(member)?.host.replace(/^\[|]$/g, "") ?? "";
  const matching = absent.filter((member) => group.some(({ address }) => address === hostOf(member)));
  if (matching.length > 0) return matching;
  return absent.length === 1 && !/^[\d.]+$|:/.test(hostOf(absent[0])) ? absent : [];
}

/** A connection between peers outlives the rotation of its certificate, so only a rejected peer counts. */
function sightingsOf({ name: member, host }: ObservedMember): Sighting[] {
  return (host?.presented ?? []).flatMap(({ validity, ...rest }) =>
    validity && (rest.listener === "client" || rest.isRejected) ? [{ ...rest, ...validity, member }] : [],
  );
}

function identityOf({ subject, notAfter }: CertificateExpiry): string {
  return `${notAfter} ${printableText(subject)}`;
}

function describeUse({ use, subject, notAfter, note }: CertificateUse): string {
  return printableText(`${use}: ${subject}, valid until ${utcTime(notAfter)}${note === undefined ? "" : ` (${note})`}`);
}

/** What the member reports as loaded, or else what a handshake has shown; and the files, where they differ. */
export function certificatesOf({ host, health, servedCertificates }: ObservedMember): CertificateUse[] {
  const inUse: CertificateUse[] = host
    ? host.certificates.flatMap(({ use, path, loaded }) => (loaded ? [{ use: `--${use}`, path, ...loaded }] : []))
    : servedCertificates.map((served) => ({ ...served, path: undefined }));
  const files: CertificateUse[] = host
    ? host.certificates.flatMap(({ use, path, file }) => (file ? [{ use: `--${use}`, path, ...file }] : []))
    : (health?.certificates ?? []).map(({ flag, ...file }) => ({ use: `--${flag}`, ...file }));
  const counterpart = (one: CertificateUse, others: readonly CertificateUse[]) =>
    others.find(({ use }) => use === one.use);
  const differs = (one: CertificateUse, other?: CertificateUse) =>
    other !== undefined && identityOf(one) !== identityOf(other);
  return [
    ...inUse.map((one) => {
      const file = counterpart(one, files);
      return { ...one, path: one.path ?? file?.path, ...(differs(one, file) && { note: "in use; the file differs" }) };
    }),
    ...files.flatMap((file) => {
      const used = counterpart(file, inUse);
      return used === undefined ? [file] : differs(file, used) ? [{ ...file, note: "in the file, not in use" }] : [];
    }),
  ];
}

export function checkCertificateFiles(observation: Observation): Draft[] {
  return [...checkOwnFiles(observation), ...checkPeerTrust(observation)];
}

function checkOwnFiles(observation: Observation): Draft[] {
  return observation.members.flatMap((member): Draft[] => {
    const broken = (member.host?.certificates ?? []).filter(({ error, rejection }) => error !== "" || rejection !== "");
    // A member that is not ready, or that denies access, still exports this.
    const invalid = (member.host ? [] : (member.metrics?.samples("quorate_certificate_files_valid") ?? []))
      .filter(({ value }) => value === 0)
      .map(({ labels }) => printableText(`--${labels["use"] ?? ""} cannot be loaded, or peers will reject it`));
    if (broken.length + invalid.length === 0) return [];
    const canLoad = invalid.length === 0 && broken.every(({ error }) => error === "");
    return [
      {
        check: "certificate-files",
        severity: "critical",
        summary: canLoad
          ? `The ${broken.every(({ use }) => use === "cert-file") ? "clients" : "peers"} of ${member.name} will reject its certificate`
          : `${member.name} cannot load its certificate files, and would not start again`,
        members: [member.name],
        evidence: [...broken.map(describeProblem), ...invalid],
        advice: "Do not restart the member before the files are fixed. Its open connections are not affected.",
        steps: repairSteps(member, broken, observation),
      },
    ];
  });
}

function describeProblem({ use, path, error, rejection, loaded }: ConfiguredCertificate): string {
  const kept = error !== "" && loaded ? `; still using ${loaded.subject}, valid until ${utcTime(loaded.notAfter)}` : "";
  return printableText(`--${use} ${path}: ${error || rejection}${kept}`);
}
