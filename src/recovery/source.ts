/** What is known of the places where data of a lost cluster lies: plain facts, which may have been read on another machine. */
import type { ClusterMember } from "../membership/member.ts";
import type { SshOptions } from "./ssh-options.ts";
import type { LogPosition, LogStretch } from "../storage/wal/log-survey.ts";

export interface Source {
  /** As the person knows it: a path, or machine and path. */
  readonly name: string;
  /** `disk`: a member's data directory. `backup`: a snapshot file. */
  readonly kind: "disk" | "backup";
  /** False when only the facts are here, and the data is on another machine. */
  readonly isHere: boolean;
  /** Where its log can be read now; empty for a backup. */
  readonly walDir: string;
  /** Where a copy has come from; undefined for what lies in its own place. */
  readonly home?: RemoteLocation | undefined;
  /** Undefined when there is no log that says so. */
  readonly memberId: bigint | undefined;
  readonly clusterId: bigint | undefined;
  /** Those that are sound; newest first. */
  readonly databases: readonly DatabaseFacts[];
  readonly stretches: readonly LogStretch[];
  /** Everything that the member ever acknowledged can be read, unless this is an older copy. */
  readonly hasWholeLog: boolean;
  readonly damage: readonly string[];
  /** Milliseconds since 1970 when something was last written; 0 when nothing is there. */
  readonly writtenMs: number;
}

/** A member's directories on another machine. */
export interface RemoteLocation {
  /** As ssh takes it. */
  readonly host: string;
  readonly reach: SshOptions;
  readonly dataDir: string;
  /** Undefined: in the data directory. */
  readonly walDir: string | undefined;
}

export interface DatabaseFacts {
  readonly path: string;
  /** As people know it, when it was copied. */
  readonly name?: string;
  /** The last entry of the log whose effect it holds. */
  readonly position: LogPosition;
  readonly revision: number;
  readonly sizeBytes: number;
  readonly members: readonly ClusterMember[];
  readonly removedIds: readonly bigint[];
}

/** Highest revision that any database here has; those that the logs lead to are higher by less than one for each entry. */
export function highestRevision(sources: readonly Source[]): number {
  const revisions = sources.flatMap(({ databases }) => databases.map(({ revision }) => revision));
  return Math.max(0, ...revisions);
}

/** Voters of which no whole log is here. */
export function absentVoters(members: readonly ClusterMember[], sources: readonly Source[]): readonly ClusterMember[] {
  const isWhole = (member: ClusterMember): boolean =>
    sources.some(({ memberId, hasWholeLog }) => memberId === member.id && hasWholeLog);
  return members.filter((member) => !member.isLearner && !isWhole(member));
}

/** What a write needed was a majority: when fewer disks than that are absent, one of those here has it. */
export function isEveryWriteHere(members: readonly ClusterMember[], sources: readonly Source[]): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return absentVoters(members, sources).length < Math.floor(voters.length / 2) + 1;
}
