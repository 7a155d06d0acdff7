/**
 * Maintains the cluster and storage versions. The leader raises the cluster version to the lowest server version of all
 * members, or lowers it to the target of a downgrade. Every member then migrates its storage to the cluster version.
 * Both are checked every 4 s and after relevant events. Source: etcd server/etcdserver/version/monitor.go and
 * server/storage/schema.
 */
import type { Membership } from "../../membership/membership.ts";
import {
  compareVersions,
  formatMinor,
  formatVersion,
  minClusterVersion,
  parseVersion,
  toMinor,
  type Version,
} from "../../membership/version.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readStorageVersion, readTerm, writeStorageVersion } from "../../storage/backend/schema.ts";
import { ClusterVersionSetRequest, DowngradeInfoSetRequest } from "../../wire/gen/membershippb/membership.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import type { ProposalCallback } from "../contract/member.ts";
import type { OwnVersion } from "./own-version.ts";

const MONITOR_INTERVAL_MS = 4_000;
/** The 3.5 schema has no version row, and is the first with a `term` row. */
const unmarkedStorageVersion: Version = { major: 3, minor: 5, patch: 0 };
const firstMarkedVersion: Version = { major: 3, minor: 6, patch: 0 };

export interface VersionMonitorParts {
  readonly memberId: bigint;
  readonly membership: Membership;
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Logger;
  readonly own: Pick<OwnVersion, "current" | "blocksDowngrade">;
  /** 0 disables the check. */
  readonly downgradeCheckTimeMs: number;
  readonly isLeader: () => boolean;
  /** Server versions of the peers; undefined for an unreachable peer. */
  readonly serverVersions: () => Promise<readonly (Version | undefined)[]>;
  readonly propose: (kind: RequestKind, request: Uint8Array, callback: ProposalCallback) => void;
}

/** The storage version row for `version`; undefined before 3.6, which introduced it. */
export function storageVersionRow(version: Version): string | undefined {
  return compareVersions(version, firstMarkedVersion) < 0 ? undefined : formatVersion(toMinor(version));
}

/** The stored storage version; undefined before the first commit of a new or very old database. */
export function storageVersion(backend: Backend): Version | undefined {
  const text = readStorageVersion(backend);
  if (text !== undefined) return parseVersion(text);
  return readTerm(backend) > 0 ? unmarkedStorageVersion : undefined;
}

/** Migrates a database that no member has open, as its member would have done after the last change of the cluster version. */
export function migrateToClusterVersion(backend: Backend, { clusterVersion }: Membership): void {
  if (clusterVersion === undefined || compareVersions(clusterVersion, minClusterVersion) === 0) return;
  const row = storageVersionRow(clusterVersion);
  if (row !== readStorageVersion(backend)) writeStorageVersion(backend, row);
}

/** Whether the cluster version was lowered and this member's files are not prepared for it yet. */
export function isStorageAheadOfCluster(backend: Backend, { clusterVersion }: Membership): boolean {
  if (clusterVersion === undefined || compareVersions(clusterVersion, minClusterVersion) === 0) return false;
  return compareVersions(storageVersion(backend) ?? unmarkedStorageVersion, toMinor(clusterVersion)) > 0;
}

export class VersionMonitor {
  /** False until the snapshot that a downgrade requires is on disk. The older etcd cannot read all entries before it. */
  isLogReady: () => boolean = () => true;
  readonly #parts: VersionMonitorParts;
  readonly #timers: Timer[];
  #isProposing = false;
  #isFetching = false;
  #isStopped = false;

  constructor(parts: VersionMonitorParts) {
    this.#parts = parts;
    this.#timers = [parts.clock.setTicker(() => this.check(), MONITOR_INTERVAL_MS)];
    if (parts.downgradeCheckTimeMs > 0) {
      this.#timers.push(parts.clock.setTicker(() => this.#endDowngrade(), parts.downgradeCheckTimeMs));
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
  }

  /** Must not be called while an entry is being applied, because it writes to the backend and proposes entries. */
  check(): void {
    this.#withServerVersions((versions) => this.#checkCluster(versions && lowestOf(versions)));
    this.#checkStorage();
  }

  #checkCluster(lowest: Version | undefined): void {
    const { membership, log, propose } = this.#parts;
    if (this.#isProposing) return;
    const version = this.#decide(lowest);
    if (version === undefined) return;
    this.#isProposing = true;
    const to = formatMinor(version);
    if (membership.clusterVersion === undefined) {
      log.info("setting up initial cluster version using v3 API", { "cluster-version": to });
    } else {
      log.info("updating cluster version using v3 API", { from: formatMinor(membership.clusterVersion), to });
    }
    const request = ClusterVersionSetRequest.encode({ ver: formatVersion(version) }).finish();
    propose("clusterVersionSet", request, (error) => {
      this.#isProposing = false;
      if (error === undefined) log.info("cluster version is updated", { "cluster-version": to });
      else if (error.reason !== "stopped") log.warn("failed to update cluster version", { error });
    });
  }

  /** Returns the new cluster version, or undefined for no change. */
  #decide(lowest: Version | undefined): Version | undefined {
    const { clusterVersion, downgrade } = this.#parts.membership;
    if (clusterVersion === undefined) return lowest ?? minClusterVersion;
    if (lowest === undefined) return undefined;
    if (downgrade.enabled) {
      const target = parseVersion(downgrade.targetVersion);
      return target === undefined || compareVersions(target, clusterVersion) === 0 ? undefined : target;
    }
    return compareVersions(clusterVersion, lowest) < 0 ? lowest : undefined;
  }

  /** On the leader, calls `use` with the minor versions of all members, or with undefined if any member is unreachable. */
  #withServerVersions(use: (versions: readonly Version[] | undefined) => void): void {
    const { membership, memberId, own, isLeader, serverVersions } = this.#parts;
    if (!isLeader()) return;
    if (membership.members().every((member) => member.id === memberId)) return use([toMinor(own.current)]);
    if (this.#isFetching) return;
    this.#isFetching = true;
    void serverVersions().then((versions) => {
      this.#isFetching = false;
      if (this.#isStopped || !isLeader()) return;
      const known = versions.filter((version) => version !== undefined);
      use(known.length < versions.length ? undefined : [own.current, ...known].map(toMinor));
    });
  }

  /**
   * A downgrade is complete when every member runs the target version. A member that returned to the newer version
   * keeps it open.
   */
  #endDowngrade(): void {
    if (this.#parts.membership.downgrade.enabled) {
      this.#withServerVersions((versions) => this.#endDowngradeAt(versions));
    }
  }

  #endDowngradeAt(versions: readonly Version[] | undefined): void {
    const { membership, log, propose } = this.#parts;
    const target = membership.downgrade.enabled ? parseVersion(membership.downgrade.targetVersion) : undefined;
    if (target === undefined || versions === undefined) return;
    if (versions.some((version) => compareVersions(toMinor(target), version) !== 0)) return;
    log.info("the cluster has been downgraded", { "cluster-version": membership.downgrade.targetVersion });
    propose("downgradeInfoSet", DowngradeInfoSetRequest.encode({ enabled: false, ver: "" }).finish(), (error) => {
      if (error !== undefined) log.warn("failed to cancel downgrade", { error });
    });
  }

  #checkStorage(): void {
    const { membership, backend, log, own } = this.#parts;
    const desired = membership.clusterVersion;
    if (desired === undefined || compareVersions(desired, minClusterVersion) === 0) return;
    // A database without a version or term row becomes a 3.5 database when the next commit writes the term.
    const current = storageVersion(backend) ?? unmarkedStorageVersion;
    const order = compareVersions(current, toMinor(desired));
    if (order === 0 || (order > 0 && !this.isLogReady())) return;
    log.info("cluster version differs from storage version.", {
      "cluster-version": formatVersion(desired),
      "storage-version": formatVersion(current),
    });
    writeStorageVersion(backend, storageVersionRow(desired));
    log.info("updated storage version", { "new-storage-version": formatVersion(toMinor(desired)) });
    const { enabled, targetVersion } = membership.downgrade;
    if (!enabled) return;
    const versions = { "target-version": targetVersion, "server-version": formatVersion(own.current) };
    log.info("The server is ready to downgrade", versions);
    if (!own.blocksDowngrade) return;
    log.warn("the downgrade waits until this member restarts without --quorate-etcd-version", versions);
  }
}

function lowestOf(versions: readonly Version[]): Version {
  return versions.reduce((lowest, version) => (compareVersions(version, lowest) < 0 ? version : lowest));
}
