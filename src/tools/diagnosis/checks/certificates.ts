/** Certificates that have expired or soon will. */
import { printableText } from "../../../base/printable-text.ts";
import type { CertificateExpiry } from "../connections.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { duration, shellWord, utcTime } from "../text.ts";
import type { Finding } from "../types.ts";

const dayMs = 86_400_000;
export const defaultCertificateValidityMs: number = 30 * dayMs;
const criticalValidityMs = 7 * dayMs;

export interface CertificateUse extends CertificateExpiry {
  /** Such as `--peer-cert-file`. */
  readonly use: string;
  readonly path: string | undefined;
}

export interface CertificateOptions {
  /** A certificate that expires sooner is reported. */
  readonly minCertificateValidityMs?: number;
  /** The files of the user's own connection. */
  readonly ownCertificates?: readonly CertificateUse[];
}

export function checkCertificates({ members, at }: Observation, options: CertificateOptions): Finding[] {
  const { minCertificateValidityMs = defaultCertificateValidityMs, ownCertificates = [] } = options;
  const owners = [
    ...members.map((member) => ({ name: member.name, members: [member.name], certificates: certificatesOf(member) })),
    { name: "this client", members: [], certificates: ownCertificates },
  ];
  return owners.flatMap(({ name, members: names, certificates }): Finding[] => {
    const expiring = certificates.filter(({ notAfter }) => notAfter - at < minCertificateValidityMs);
    if (expiring.length === 0) return [];
    const leftMs = Math.min(...expiring.map(({ notAfter }) => notAfter)) - at;
    const paths = new Set(expiring.map(({ path = "CERT_FILE" }) => printableText(path)));
    return [
      {
        check: "expiring-certificate",
        severity: leftMs < criticalValidityMs ? "critical" : "warning",
        summary: `A certificate of ${name} ${leftMs < 0 ? `expired ${duration(-leftMs)} ago` : `expires in ${duration(leftMs)}`}`,
        members: names,
        evidence: expiring.map(({ use, subject, notAfter }) =>
          printableText(`${use}: ${subject}, valid until ${utcTime(notAfter)}`),
        ),
        advice:
          "Issue a new certificate and replace the file and its key. Members reload their own certificates without a restart.",
        commands: [...paths].map((path) => `cp NEW_CERT ${shellWord(path)}`),
      },
    ];
  });
}

function certificatesOf({ health, servedCertificate }: ObservedMember): CertificateUse[] {
  if (health !== undefined) return health.certificates.map(({ flag, ...file }) => ({ use: `--${flag}`, ...file }));
  return servedCertificate === undefined ? [] : [{ use: "--cert-file", path: undefined, ...servedCertificate }];
}
