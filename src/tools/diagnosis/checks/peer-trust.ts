/**
 * Peer certificates that another member's CA bundle does not verify. It compares files, because connections between
 * peers outlive a CA rotation: they hide an incomplete one, and still use the old CA after a complete one.
 */
import { printableText } from "../../../base/printable-text.ts";
import type { ConfiguredCertificate } from "../../../wire/gen/quoratepb/host.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { listNames } from "../text.ts";
import { change, type Draft, hostOf } from "./remedies.ts";

interface PeerFiles {
  readonly member: ObservedMember;
  readonly bundle: ConfiguredCertificate;
  readonly certificates: readonly ConfiguredCertificate[];
}

export function checkPeerTrust({ members }: Observation): Draft[] {
  const all = members.flatMap(peerFilesOf);
  const failures = all.flatMap((owner) =>
    all.flatMap((verifier) => untrusted(owner, verifier).map((file) => ({ owner, verifier, file }))),
  );
  if (failures.length === 0) return [];
  const counts = all.map((one) => failures.filter(({ owner, verifier }) => owner === one || verifier === one).length);
  const names = all.filter((_, at) => counts[at] === Math.max(...counts)).map(({ member }) => member.name);
  return [
    {
      check: "certificate-files",
      severity: "critical",
      summary: `New peer connections of ${listNames(names)} will fail, because the members trust different CAs`,
      members: names,
      evidence: failures.map(({ owner, verifier, file }) =>
        printableText(
          `the issuer of --${file.use} of ${owner.member.name} is not in --peer-trusted-ca-file of ${verifier.member.name}`,
        ),
      ),
      advice: "Do not restart a member before the files are fixed. Open connections are not affected.",
      steps: [...new Set(failures.map(({ verifier }) => verifier))].map((verifier) => {
        const owners = new Set(failures.filter((one) => one.verifier === verifier).map((one) => one.owner.member.name));
        const action = printableText(`Add the peer CA of ${listNames([...owners])} to ${verifier.bundle.path}.`);
        return change("low", hostOf(verifier.member), action, "New connections use it without a restart.");
      }),
    },
  ];
}

/** Leaves out a member that reports a problem with these files itself. */
function peerFilesOf(member: ObservedMember): PeerFiles[] {
  const files = (member.host?.certificates ?? []).filter(({ use }) => /^peer-.*(cert|ca)-file$/.test(use));
  const bundle = files.find(({ use }) => use === "peer-trusted-ca-file");
  const isValid = files.every(({ error, rejection }) => error === "" && rejection === "");
  if (bundle === undefined || !isValid || !member.peerUrls.some((url) => url.startsWith("https:"))) return [];
  return [{ member, bundle, certificates: files.filter((file) => file !== bundle) }];
}

function untrusted({ certificates }: PeerFiles, { bundle }: PeerFiles): ConfiguredCertificate[] {
  if (bundle.trustIds.length === 0) return [];
  return certificates.filter(
    ({ trustIds }) => trustIds.length > 0 && !trustIds.some((id) => bundle.trustIds.includes(id)),
  );
}
