/** Runs every check on an observation. */
import { type BackupOptions, backupSummaries, checkBackups } from "./checks/backups.ts";
import { checkBrokenLinks } from "./checks/broken-links.ts";
import { type CertificateOptions, checkCertificateFiles, checkCertificates } from "./checks/certificates.ts";
import { checkClientBudget } from "./checks/client-budget.ts";
import { checkHeavyClients, checkSlowWatchers } from "./checks/clients.ts";
import { checkClocks } from "./checks/clocks.ts";
import { checkCommits } from "./checks/commits.ts";
import { checkConsistency, checkDuplicates, checkHistories, type ConsistencyOptions } from "./checks/consistency.ts";
import { checkRejections, describeCopy, isUnverifiedCopy, isUpstream } from "./checks/copies.ts";
import { checkCpu } from "./checks/cpu.ts";
import { checkAuditLog } from "./checks/audit-log.ts";
import { checkDataDirectories } from "./checks/data-directory.ts";
import { checkDisks } from "./checks/disks.ts";
import { checkElections } from "./checks/elections.ts";
import { checkClusterIds, checkEndpoints } from "./checks/endpoints.ts";
import { checkCompaction } from "./checks/history.ts";
import { checkRepeatedSnapshots, describeCatchUp } from "./checks/catch-up.ts";
import { checkLearners } from "./checks/learners.ts";
import { checkLinks } from "./checks/links.ts";
import { checkLag, checkVersions } from "./checks/members.ts";
import { checkLimitsFiles, checkPrefixQuotas, checkQuotaPrefixes } from "./checks/prefix-quotas.ts";
import { checkQuorum, checkReachability, hasQuorum } from "./checks/quorum.ts";
import { type Draft, finish } from "./checks/remedies.ts";
import { checkSecondCluster } from "./checks/second-cluster.ts";
import { checkDifferentSettings, checkMistakenSettings, settingsLimitations } from "./checks/settings.ts";
import { checkAlarms, checkSpace } from "./checks/space.ts";
import { checkErrors, checkLatency, checkReadTraffic } from "./checks/symptoms.ts";
import { checkWalVolumes } from "./checks/wal-volume.ts";
import { clusterIdOf, type Observation, summarize } from "./observation.ts";
import { accessLimitations } from "./statistics-methods.ts";
import { listNames, printableError } from "./text.ts";
import type { Diagnosis, Severity } from "./types.ts";

export type CheckOptions = BackupOptions & CertificateOptions & ConsistencyOptions;

/** Causes come before their symptoms. */
const checks: readonly ((observation: Observation, options: CheckOptions) => Draft[])[] = [
  checkDataDirectories,
  checkClusterIds,
  checkSecondCluster,
  checkHistories,
  checkDuplicates,
  checkConsistency,
  checkCertificateFiles,
  checkCertificates,
  checkQuorum,
  checkAlarms,
  checkReachability,
  checkEndpoints,
  checkDisks,
  checkCommits,
  checkCpu,
  checkBrokenLinks,
  checkLinks,
  checkRejections,
  checkRepeatedSnapshots,
  checkLag,
  checkElections,
  checkClocks,
  checkSpace,
  checkMistakenSettings,
  checkDifferentSettings,
  checkLimitsFiles,
  checkQuotaPrefixes,
  checkAuditLog,
  checkPrefixQuotas,
  checkWalVolumes,
  checkCompaction,
  checkBackups,
  checkLearners,
  checkClientBudget,
  checkHeavyClients,
  checkReadTraffic,
  checkSlowWatchers,
  checkLatency,
  checkErrors,
  checkVersions,
];

const ranks: Record<Severity, number> = { critical: 0, warning: 1, info: 2 };

export function diagnose(observation: Observation, options: CheckOptions = {}): Diagnosis {
  const findings = finish(
    checks.flatMap((check) => check(observation, options)),
    observation,
  );
  return {
    at: observation.at,
    clusterId: clusterIdOf(observation),
    hasQuorum: hasQuorum(observation),
    members: observation.members.map((member) => summarize(member, observation)),
    findings: findings.sort((one, other) => ranks[one.severity] - ranks[other.severity]),
    comparedRevision: options.consistency?.comparedRevision,
    backups: backupSummaries(observation, options),
    limitations: [
      ...limitationsOf(observation),
      ...settingsLimitations(observation),
      ...uncomparedHashes(options),
      ...unverifiedCopies(observation),
    ],
  };
}

/** Upstream members are named only when hashes differ, because they never become verified. */
function unverifiedCopies({ members }: Observation): string[] {
  return members
    .filter((member) => !isUpstream(member) && isUnverifiedCopy(member))
    .map((member) => `${describeCopy(member)}.`);
}

function uncomparedHashes({ consistency }: ConsistencyOptions): string[] {
  const { limitation, learners = [] } = consistency ?? {};
  return [
    ...(limitation === undefined ? [] : [limitation]),
    ...learners
      .filter((learner) => learner.outcome === "unknown")
      .map(({ name, reason }) => `The hash of the learner ${name} was not compared: ${reason}.`),
  ];
}

function limitationsOf(observation: Observation): string[] {
  const { members: all, isComplete, loginError } = observation;
  const members = all.filter(({ isProxy }) => isProxy !== true);
  const proxies = all.filter(({ isProxy }) => isProxy === true);
  const loss =
    "CPU starvation, heavy clients, certificate files and client certificates were not checked; the other checks use /metrics";
  const unscraped = members.filter(({ access, metrics }) => access !== "unreachable" && metrics === undefined);
  const names = listNames(unscraped.map(({ name }) => name));
  const httpOnly = members.filter(({ access, metrics }) => access === "unreachable" && metrics !== undefined);
  const others = members
    .filter((member) => !httpOnly.includes(member))
    .map((member) => (describeCatchUp(member, observation) ? { ...member, error: "it is catching up" } : member));
  return [
    ...(loginError === undefined ? [] : [`Logging in needs a quorum, and failed: ${printableError(loginError)}.`]),
    ...(isComplete ? [] : ["The member list is not available, so only the given endpoints were checked."]),
    ...proxies.map(
      ({ name }) =>
        `${name} is a gRPC proxy, which hides the members: only the quorum, the alarms and one member's size were checked. Pass a member's client URL.`,
    ),
    ...httpOnly.map(({ name }) => `${name} responds to HTTP but not to gRPC: ${loss}.`),
    ...accessLimitations(others, loss),
    ...(names === ""
      ? []
      : [`No /metrics on the client URL of ${names}: disks, links, clocks and elections were not checked.`]),
  ];
}
