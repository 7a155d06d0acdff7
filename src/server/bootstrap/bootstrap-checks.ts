/**
 * Checks that a data directory must pass before a member starts. Each error states what was found, where, and the
 * remedy.
 */
import { MemberTable } from "../../membership/member-table.ts";
import { formatId } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { formatVersion, isOlderMinor, newestVersion, parseVersion, type Version } from "../../membership/version.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex } from "../../storage/backend/schema.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { type Entry, EntryType, type HardState, type Snapshot } from "../../wire/raft/types.ts";
import { rejectNewerCluster } from "../apply/membership-applier.ts";
import { v2StoreOf } from "../apply/v2-snapshot.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import { MismatchedDataError, RemovedError, StartError } from "../contract/start-error.ts";
import { storageVersion } from "../cluster/version-monitor.ts";

/** The members as of a snapshot; empty without a snapshot. @throws {CorruptionError} if its payload is not a v2 store. */
export function membersAt(snapshot: Snapshot | undefined, snapDir: string): MemberTable {
  return snapshot === undefined ? new MemberTable() : v2StoreOf(snapshot, snapDir).table;
}

/**
 * @throws {StartError} if this server does not support the database's storage version, cluster version or downgrade
 * target.
 */
export function checkBackend(
  backend: Backend,
  { membership, requestedVersion, path }: { membership: Membership; requestedVersion: Version; path: string },
): void {
  const version = storageVersion(backend);
  if (version !== undefined && isOlderMinor(newestVersion, version)) {
    throw new StartError(
      `${path}: version ${JSON.stringify(formatVersion(version))} is not supported; start a newer etcd`,
    );
  }
  if (membership.clusterVersion !== undefined) rejectNewerCluster(membership.clusterVersion);
  checkDowngradeTarget(membership, requestedVersion);
}

/** Rejects a downgrade target that is more than one minor version below this server's. */
function checkDowngradeTarget({ downgrade }: Membership, requestedVersion: Version): void {
  const target = downgrade.enabled ? parseVersion(downgrade.targetVersion) : undefined;
  if (target === undefined || target.minor >= requestedVersion.minor - 1) return;
  throw new StartError(
    "invalid downgrade; server version is not allowed to join when downgrade is enabled: the server is " +
      `${formatVersion(requestedVersion)}, the target ${downgrade.targetVersion}; start the target version, or cancel the downgrade`,
  );
}

export interface LogToCheck {
  readonly snapshot: Snapshot | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  readonly memberId: bigint;
  readonly backend: Backend;
  readonly dirs: DataDir;
  readonly maxLearners: number;
}

/** @throws {StartError} if the WAL and the database are inconsistent, or if this version cannot continue the WAL. */
export function checkLog(log: LogToCheck): void {
  const { snapshot, entries, hardState, backend, dirs } = log;
  const consistentIndex = readConsistentIndex(backend);
  const lastIndex = entries.at(-1)?.index ?? snapshot?.metadata.index ?? 0;
  if (hardState.commit > lastIndex) {
    throw new MismatchedDataError(
      `the WAL in ${dirs.walDir} has commit index ${hardState.commit}, but ends at ${lastIndex}: part of it is missing`,
    );
  }
  const committed = Math.max(hardState.commit, consistentIndex);
  const table = membersAt(snapshot, dirs.snapDir);
  applyChanges(
    table,
    entries.filter(({ index }) => index <= committed),
    log.maxLearners,
  );
  checkNotRemoved(table, log.memberId);
}

/** Applies the ConfChange entries to the table. */
export function applyChanges(table: MemberTable, entries: readonly Entry[], maxLearners: number): void {
  for (const entry of entries) {
    if (entry.type !== EntryType.ConfChange) continue;
    const change = decodeConfChange(entry.data);
    if (table.validate(change, maxLearners) === undefined) table.apply(change);
  }
}

/** Only a committed removal is final; an uncommitted one may be overwritten. */
function checkNotRemoved(table: MemberTable, memberId: bigint): void {
  if (!table.isRemoved(memberId)) return;
  throw new RemovedError(
    `the member has been permanently removed from the cluster (${formatId(memberId)}); remove its data directory`,
  );
}
