/** Everything that the checks know about a cluster. */
import { formatId } from "../../membership/member.ts";
import type { DescribeResponse } from "../../wire/gen/quoratepb/host.ts";
import type { HealthResponse } from "../../wire/gen/quoratepb/statistics.ts";
import { printableText } from "../../base/printable-text.ts";
import { parseEndpoint } from "../../client/endpoint.ts";
import { isDenied } from "./connections.ts";
import { processOf } from "./member-process.ts";
import type { Metrics } from "../../base/metrics-reader.ts";
import type { ClockOffset } from "./scraper.ts";
import type { ServedCertificate } from "./served-certificates.ts";
import type { Shell } from "./shell.ts";
import type { Survey, SurveyedMember } from "./survey.ts";
import { printableEndpoint, printableError } from "./text.ts";
import type { HistoryPoint, LoadReport, MemberSummary, StatisticsAccess } from "./types.ts";

export interface ObservedMember extends SurveyedMember {
  readonly access: StatisticsAccess;
  readonly health: HealthResponse | undefined;
  readonly metrics: Metrics | undefined;
  /** The history points within the observation window. */
  readonly points: readonly HistoryPoint[];
  readonly clockOffset: ClockOffset | undefined;
  readonly host: DescribeResponse | undefined;
  /** From TLS handshakes, for a member without `host`. */
  readonly servedCertificates: readonly ServedCertificate[];
  /** How long a linearizable read took, if it was served. */
  readonly probeMs: number | undefined;
  /** Whether it has a leader and, where it can be probed, has served a linearizable read. */
  readonly hasQuorum: boolean;
}

/** What was known at least a second before an observation. */
export interface EarlierState {
  readonly ageMs: number;
  readonly commitIndex: number;
  /** Names of the members that reported slow watchers in `/metrics`. */
  readonly withSlowWatchers: ReadonlySet<string>;
  /** Names of the members on which a linearizable read was slow. */
  readonly withSlowProbe: ReadonlySet<string>;
  /** The {@link positionOf} each member. */
  readonly positions: ReadonlySet<string>;
}

export interface Observation extends Survey {
  readonly at: number;
  readonly windowSeconds: number;
  readonly members: readonly ObservedMember[];
  /** The last minute, or the window if that is shorter. */
  readonly load: LoadReport;
  readonly earlier: EarlierState | undefined;
  /** Why the user's credentials could not be exchanged for a token. */
  readonly loginError: unknown;
  /** Whether a Kubernetes API server uses the cluster. Checked only if the database is large. */
  readonly isKubernetes: boolean;
  readonly shell: Shell;
}

/** Whether the member responded in any way. */
export function isRunning({ status, metrics, error }: ObservedMember): boolean {
  return status !== undefined || metrics !== undefined || isDenied(error);
}

export function isLeader({ status, metrics }: ObservedMember): boolean {
  return status === undefined
    ? metrics?.value("etcd_server_is_leader") === 1
    : status.leader === status.header?.memberId;
}

export function positionOf({ id, status }: SurveyedMember): string {
  return `${id} ${status?.raftIndex} ${status?.raftAppliedIndex} ${status?.header?.revision}`;
}

/** Undefined for a Unix socket. An IPv6 host is in brackets. */
export function addressOf(url: string | undefined): { readonly host: string; readonly port: number } | undefined {
  if (url === undefined) return undefined;
  const { address, problem } = parseEndpoint(printableEndpoint(url));
  if (problem !== undefined || "path" in address) return undefined;
  return { host: address.host.includes(":") ? `[${address.host}]` : address.host, port: address.port };
}

export function peerAddressOf({ peerUrls }: SurveyedMember): ReturnType<typeof addressOf> {
  return addressOf(peerUrls.at(0));
}

export function commitIndexOf(members: readonly SurveyedMember[]): number {
  return Math.max(0, ...members.map(({ status }) => Number(status?.raftIndex ?? 0n)));
}

/** Infinity if unknown. */
export function volumeFreeBytesOf({ metrics }: ObservedMember): number {
  return metrics?.value("quorate_space_volume_free_bytes") ?? Infinity;
}

/** Whether the member rejects writes because of its volume. */
export function hasFullVolume({ health }: ObservedMember): boolean {
  return health?.shortage?.cause === "volume";
}

export function startedAtOf({ metrics }: ObservedMember): number | undefined {
  const seconds = metrics?.value("process_start_time_seconds");
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** On the member's own clock. */
export function nowOf({ clockOffset }: ObservedMember, { at }: Observation): number {
  return at + (clockOffset?.ms ?? 0);
}

export function nameOf(id: string, { members }: Observation): string {
  return members.find((member) => member.id === id)?.name ?? printableText(id);
}

export function clusterIdOf({ members }: Observation): string | undefined {
  const id = members.find(({ status }) => status !== undefined)?.status?.header?.clusterId;
  return id === undefined ? undefined : formatId(id);
}

export function summarize(member: ObservedMember, { members }: Pick<Observation, "members">): MemberSummary {
  const { id, name, endpoint, status, metrics, error } = member;
  const figure = (value: bigint | undefined, metric?: string): number | undefined =>
    value === undefined ? (metric === undefined ? undefined : metrics?.value(metric)) : Number(value);
  const isReachable = isRunning(member);
  const voterRole = !isReachable ? "unknown" : isLeader(member) ? "leader" : "follower";
  // Before 3.6 only the metrics have the quota.
  const quotaBytes = figure(status?.dbSizeQuota || undefined, "etcd_server_quota_backend_bytes") ?? 0;
  return {
    id,
    name,
    endpoint: endpoint && printableEndpoint(endpoint),
    role: member.isLearner ? "learner" : voterRole,
    isReachable,
    error: error === undefined ? undefined : printableError(error),
    statistics: member.access,
    version: status && printableText(status.version),
    term: figure(status?.raftTerm),
    revision: figure(status?.header?.revision, "etcd_debugging_mvcc_current_revision"),
    appliedIndex: figure(status?.raftAppliedIndex),
    lagEntries: status && Math.max(0, commitIndexOf(members) - Number(status.raftAppliedIndex)),
    dbBytes: figure(status?.dbSize, "etcd_mvcc_db_total_size_in_bytes"),
    dbBytesInUse: figure(status?.dbSizeInUse, "etcd_mvcc_db_total_size_in_use_in_bytes"),
    quotaBytes: quotaBytes > 0 ? quotaBytes : undefined,
    startedAt: startedAtOf(member),
    ...processOf(member),
  };
}
