/**
 * Describes the sources of a recovery as plain data, which may have been read on another machine. The property names
 * are part of the disk descriptor format.
 */
import { quorumSize } from "../../base/quorum.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { SshOptions } from "./ssh-options.ts";
import type { WalPosition, SalvagedRun } from "../../storage/wal/salvage.ts";

/** A disk descriptor (disk-descriptor.ts) is this object as JSON, so its property names must not change. */
export interface Source {
  /** For reports: a path, or host and path. */
  readonly name: string;
  /** `disk`: a member's data directory. `backup`: a snapshot file. */
  readonly kind: "disk" | "backup";
  /** False for a disk descriptor, whose data is on another machine. */
  readonly isHere: boolean;
  /** The path at which its WAL can be read; empty for a backup. */
  readonly walDir: string;
  /** The origin of a fetched copy; undefined for a local source. */
  readonly home?: RemoteLocation | undefined;
  /** Undefined without a readable WAL. */
  readonly memberId: bigint | undefined;
  readonly clusterId: bigint | undefined;
  /** The valid databases, newest first. */
  readonly databases: readonly DatabaseInfo[];
  /** The contiguous runs of readable WAL entries. */
  readonly stretches: readonly SalvagedRun[];
  /** The WAL is intact, so it has every entry that the member acknowledged, unless this is an older copy. */
  readonly hasWholeLog: boolean;
  /** Describes each corrupt or missing file. */
  readonly damage: readonly string[];
  /** The last modification time in milliseconds since 1970; 0 if there are no files. */
  readonly writtenMs: number;
}

/** A member's directories on another machine. */
export interface RemoteLocation {
  /** The ssh destination. */
  readonly host: string;
  /** How to connect to the host. */
  readonly reach: SshOptions;
  readonly dataDir: string;
  /** Undefined: in the data directory. */
  readonly walDir: string | undefined;
}

export interface DatabaseInfo {
  readonly path: string;
  /** The original path of a fetched copy. */
  readonly name?: string;
  /** The last entry that the database has applied. */
  readonly position: WalPosition;
  readonly revision: number;
  readonly sizeBytes: number;
  readonly members: readonly ClusterMember[];
  readonly removedIds: readonly bigint[];
}

/** The highest revision in any database. Each WAL entry adds at most one. */
export function highestRevision(sources: readonly Source[]): number {
  const revisions = sources.flatMap(({ databases }) => databases.map(({ revision }) => revision));
  return Math.max(0, ...revisions);
}

/** The voters whose complete WAL is not among the sources. */
export function absentVoters(members: readonly ClusterMember[], sources: readonly Source[]): readonly ClusterMember[] {
  const hasIntactWal = (member: ClusterMember): boolean =>
    sources.some(({ memberId, hasWholeLog }) => memberId === member.id && hasWholeLog);
  return members.filter((member) => !member.isLearner && !hasIntactWal(member));
}

/** Every write reached a quorum. If fewer disks than a quorum are missing, a source has it. */
export function coversEveryWrite(members: readonly ClusterMember[], sources: readonly Source[]): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return absentVoters(members, sources).length < quorumSize(voters.length);
}
