/**
 * etcd's own metrics, with the names of etcd 3.6. Metrics that do not apply to this member, such as those of the v2 store,
 * are exported as zero where dashboards read them unconditionally.
 */
import { AlarmType } from "../../alarm/alarm-store.ts";
import { formatId } from "../../membership/member.ts";
import { formatMinor, formatVersion, defaultVersion } from "../../membership/version.ts";
import type { Member, RaftState } from "../../server/contract/member.ts";
import type { Services } from "../../server/services/register.ts";
import type { HealthCounters } from "../health.ts";
import { registerDiskMetrics, registerSnapshotMetrics } from "./disk-metrics.ts";
import type { MetricsRegistry } from "./registry.ts";
import { registerServiceMetrics } from "./service-metrics.ts";

const alarmNames: Readonly<Record<number, string>> = { [AlarmType.NoSpace]: "NOSPACE", [AlarmType.Corrupt]: "CORRUPT" };

export interface MemberMetricsSources {
  readonly member: Member;
  readonly services: Services;
  readonly health: HealthCounters;
  /** Feature gates by name, with their stage. */
  readonly features: readonly { readonly name: string; readonly stage: string; readonly enabled: boolean }[];
}

export function registerMemberMetrics(registry: MetricsRegistry, sources: MemberMetricsSources): void {
  registerServerMetrics(registry, sources);
  registerRaftMetrics(registry, sources.member);
  registerHealthMetrics(registry, sources.health);
  registerStoreMetrics(registry, sources.member);
  registerWatchMetrics(registry, sources.services);
  registerLeaseMetrics(registry, sources.member);
  registerDiskMetrics(registry, sources.member);
  registerSnapshotMetrics(registry, sources.member);
  registerServiceMetrics(registry, sources.services);
}

/** The metrics while the member is still opening its data or discovering its peers. */
export function registerEarlyMetrics(
  registry: MetricsRegistry,
  { features, health }: Pick<MemberMetricsSources, "features" | "health">,
): void {
  registerVersionMetrics(registry, features, () => formatVersion(defaultVersion));
  registerHealthMetrics(registry, health);
  registerRoleMetrics(registry, { leaderId: 0n, isLeader: false, isLearner: false });
}

function registerVersionMetrics(
  registry: MetricsRegistry,
  features: MemberMetricsSources["features"],
  serverVersion: () => string,
): void {
  registry.gauge(
    "etcd_server_version",
    "Which version is running. 1 for 'server_version' label with current version.",
    () => [{ labels: { server_version: serverVersion() }, value: 1 }],
  );
  registry.gauge(
    "etcd_server_go_version",
    "Which Go version server is running with. 1 for 'server_go_version' label with current version.",
    () => [{ labels: { server_go_version: `node${process.versions.node}` }, value: 1 }],
  );
  registry.gauge("etcd_server_feature_enabled", "Whether or not a feature is enabled. 1 is enabled, 0 is not.", () =>
    features.map(({ name, stage, enabled }) => ({ labels: { name, stage }, value: enabled ? 1 : 0 })),
  );
}

function registerServerMetrics(registry: MetricsRegistry, { member, services, features }: MemberMetricsSources): void {
  registerVersionMetrics(registry, features, () => member.serverVersion);
  registry.gauge(
    "etcd_server_id",
    "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
    () => [{ labels: { server_id: formatId(member.memberId) }, value: 1 }],
  );
  registry.gauge(
    "etcd_cluster_version",
    "Which version is running. 1 for 'cluster_version' label with current cluster version",
    () => {
      const { clusterVersion } = member.membership;
      const past = member.membership.pastClusterVersions().map((version) => [version, 0] as const);
      const all = clusterVersion === undefined ? past : [...past, [formatMinor(clusterVersion), 1] as const];
      return all.map(([version, value]) => ({ labels: { cluster_version: version }, value }));
    },
  );
  registry.counter("etcd_server_client_requests_total", "The total number of client requests per client version.", () =>
    [...services.clientRequests].map(([key, value]) => {
      const [type, version] = key.split(" ", 2);
      return { labels: { client_api_version: version, type }, value };
    }),
  );
  registry.gauge("etcd_server_quota_backend_bytes", "Current backend storage quota size in bytes.", () =>
    Number.isFinite(member.quota.limitBytes) ? member.quota.limitBytes : 0,
  );
  registry.gauge("etcd_debugging_auth_revision", "The current revision of auth store.", () => services.authRevision());
  registry.gauge(
    "etcd_debugging_server_alarms",
    "Alarms for every member in cluster. 1 for 'server_id' label with current ID. 2 for 'alarm_type' label with type of this alarm",
    () =>
      member.alarms.list().map(({ memberId, alarm }) => ({
        labels: { alarm_type: alarmNames[alarm] ?? String(alarm), server_id: formatId(memberId) },
        value: 1,
      })),
  );
  registry.counter(
    "etcd_server_slow_apply_total",
    "The total number of slow apply requests (likely overloaded from slow disk).",
    () => member.counters.slowApplies + services.slowReads(),
  );
  registry.histogram(
    "etcd_server_apply_duration_seconds",
    "The latency distributions of v2 apply called by backend.",
    () =>
      [...member.applyDurations].map(([key, histogram]) => {
        const [op, success] = key.split(" ", 2);
        return { labels: { op, success, version: "v3" }, histogram };
      }),
  );
  registry.histogram(
    "etcd_server_request_duration_seconds",
    "Response latency distribution in seconds for each type.",
    () => member.requestDurations.distributions(),
  );
  registry.gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "1 if the server is applying the incoming snapshot. 0 if none.",
    () => member.counters.snapshotsInstalling,
  );
}

type Role = Pick<RaftState, "leaderId" | "isLeader" | "isLearner">;

function registerRoleMetrics(registry: MetricsRegistry, raft: Role): void {
  registry.gauge("etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not.", () =>
    raft.leaderId === 0n ? 0 : 1,
  );
  registry.gauge("etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise.", () =>
    raft.isLeader ? 1 : 0,
  );
  registry.gauge("etcd_server_is_learner", "Whether or not this member is a learner. 1 if is, 0 otherwise.", () =>
    raft.isLearner ? 1 : 0,
  );
}

function registerRaftMetrics(registry: MetricsRegistry, member: Member): void {
  registerRoleMetrics(registry, member.raft);
  registry.counter(
    "etcd_server_leader_changes_seen_total",
    "The number of leader changes seen.",
    () => member.counters.leaderChanges,
  );
  registry.gauge(
    "etcd_server_proposals_committed_total",
    "The total number of consensus proposals committed.",
    () => member.raft.commitIndex,
  );
  registry.gauge(
    "etcd_server_proposals_applied_total",
    "The total number of consensus proposals applied.",
    () => member.raft.appliedIndex,
  );
  registry.gauge(
    "etcd_server_proposals_pending",
    "The current number of pending proposals to commit.",
    () => member.counters.proposalsPending,
  );
  registry.counter(
    "etcd_server_proposals_failed_total",
    "The total number of failed proposals seen.",
    () => member.counters.proposalsFailed,
  );
  registry.counter(
    "etcd_server_heartbeat_send_failures_total",
    "The total number of leader heartbeat send failures (likely overloaded from slow disk).",
    () => {
      return member.counters.heartbeatsLate;
    },
  );
  registry.gauge(
    "quorate_server_heartbeat_gap_max_seconds",
    "Longest interval between two heartbeats to one follower since this member became the leader.",
    () => {
      const { heartbeatGapMs } = member.counters;
      return heartbeatGapMs === 0 ? [] : [{ value: heartbeatGapMs / 1000 }];
    },
  );
  registry.gauge(
    "quorate_server_data_dir_problem",
    "1 while the member is unhealthy because its files are displaced, unreadable or unpurged, or because it applies ahead of a stalled WAL.",
    () => (member.dataDir.problem === undefined ? [] : [{ value: 1, labels: { problem: member.dataDir.problem } }]),
  );
  registry.gauge(
    "quorate_server_database_unverified",
    "1 while the database comes from a snapshot that no second member has confirmed, unless its verification is deferred.",
    () => Number(!member.integrity.isVerified && !member.integrity.isVerificationDeferred),
  );
  registry.gauge(
    "quorate_server_database_verification_deferred",
    "1 while the verification of a received snapshot waits for compactions, because a scan would block upstream members.",
    () => Number(member.integrity.isVerificationDeferred),
  );
  registry.gauge(
    "quorate_server_database_disputed",
    "1 for each member whose hash differs from that of the unverified snapshot that this member serves.",
    () => member.integrity.disputingIds.map((id) => ({ value: 1, labels: { Remote: formatId(id) } })),
  );
  registry.gauge(
    "quorate_server_snapshot_conflict",
    "1 if the member's own rows contradicted the last snapshot that it received. The label verified is false if those rows were an unverified copy.",
    () => {
      const { senderId, wasVerified } = member.integrity.snapshotConflict ?? {};
      return senderId === undefined
        ? []
        : [{ value: 1, labels: { From: formatId(senderId), verified: `${wasVerified}` } }];
    },
  );
  registry.gauge(
    "quorate_server_follower_snapshots",
    "Snapshots that this leader has begun to send to a follower that has not caught up yet. The label cause explains the last one, and is none for the first.",
    () =>
      member.catchUps
        .filter(({ snapshots }) => snapshots > 0)
        .map(({ id, snapshots, cause = "none" }) => ({ value: snapshots, labels: { To: formatId(id), cause } })),
  );
  registry.gauge(
    "quorate_server_follower_lag_bytes",
    "Bytes of entries that this leader keeps in its WAL for a follower that responds and is catching up.",
    () =>
      member.catchUps.flatMap(({ id, lagBytes }) =>
        lagBytes === undefined ? [] : [{ value: lagBytes, labels: { To: formatId(id) } }],
      ),
  );
  registry.gauge(
    "quorate_server_disk_wait_seconds",
    "For how long no pending WAL write has completed, or the database has blocked a full apply backlog; otherwise 0.",
    () => member.counters.diskWaitMs / 1000,
  );
  registry.gauge(
    "quorate_server_applied_ahead_entries",
    "The number of applied entries that are not in this member's WAL yet. Always 0 without --quorate-apply-ahead.",
    () => member.raft.appliedIndex - member.raft.durableIndex,
  );
  registry.counter(
    "quorate_server_disk_stalls_total",
    "Total number of WAL stalls longer than an election timeout (noticed), and of the actions that this " +
      "member took as the leader.",
    () => {
      const { stalls, transfers, resignations } = member.diskStalls;
      const values = { noticed: stalls, "handed-over": transfers, resigned: resignations };
      return Object.entries(values)
        .filter(([, value]) => value > 0)
        .map(([event, value]) => ({ labels: { event }, value }));
    },
  );
  registry.counter(
    "etcd_server_slow_read_indexes_total",
    "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
    () => member.counters.slowReadIndexes,
  );
  registry.counter(
    "etcd_server_read_indexes_failed_total",
    "The total number of failed read indexes seen.",
    () => member.counters.readIndexesFailed,
  );
  registry.counter(
    "etcd_server_learner_promote_successes",
    "The total number of successful learner promotions while this member is leader.",
    () => member.counters.learnersPromoted,
  );
  registry.counter(
    "etcd_server_learner_promote_failures",
    "The total number of failed learner promotions (likely learner not ready) while this member is leader.",
    () =>
      [...member.counters.learnerPromotionFailures].map(([reason, value]) => ({ labels: { Reason: reason }, value })),
  );
}

function registerHealthMetrics(registry: MetricsRegistry, health: HealthCounters): void {
  registry.counter(
    "etcd_server_health_success",
    "The total number of successful health checks",
    () => health.successes,
  );
  registry.counter("etcd_server_health_failures", "The total number of failed health checks", () => health.failures);
  const labelsOf = (key: string): { name: string; type: string } => {
    const [type, name] = key.split("/", 2);
    return { name, type };
  };
  registry.gauge("etcd_server_healthcheck", "The result of each kind of healthcheck.", () =>
    [...health.checks].map(([key, { lastPassed }]) => ({ labels: labelsOf(key), value: lastPassed ? 1 : 0 })),
  );
  registry.counter("etcd_server_healthchecks_total", "The total number of each kind of healthcheck.", () =>
    [...health.checks].flatMap(([key, { passed, failed }]) => [
      ...(passed > 0 ? [{ labels: { ...labelsOf(key), status: "success" }, value: passed }] : []),
      ...(failed > 0 ? [{ labels: { ...labelsOf(key), status: "error" }, value: failed }] : []),
    ]),
  );
}

function registerStoreMetrics(registry: MetricsRegistry, { store, compactionMetrics }: Member): void {
  const { counters } = store;
  registry.counter("etcd_mvcc_range_total", "Total number of ranges seen by this member.", () => counters.ranges);
  registry.counter("etcd_mvcc_put_total", "Total number of puts seen by this member.", () => counters.puts);
  registry.counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member.", () => counters.deletes);
  registry.counter("etcd_mvcc_txn_total", "Total number of txns seen by this member.", () => counters.txns);
  registry.gauge("etcd_debugging_mvcc_keys_total", "Total number of keys.", () => store.keyCount);
  registry.gauge("etcd_debugging_mvcc_current_revision", "The current revision of store.", () => store.currentRevision);
  registry.gauge(
    "etcd_debugging_mvcc_compact_revision",
    "The revision of the last compaction in store.",
    () => store.compactRevision,
  );
  registry.gauge(
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "The total size of put kv pairs seen by this member.",
    () => counters.putBytes,
  );
  registry.counter(
    "etcd_debugging_mvcc_db_compaction_keys_total",
    "Total number of db keys compacted.",
    () => counters.compactedRows,
  );
  registry.gauge(
    "etcd_debugging_mvcc_db_compaction_last",
    "The unix time of the last db compaction. Resets to 0 on start.",
    () => counters.lastCompactionSeconds,
  );
  registry.histogram(
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
    "Bucketed histogram of index compaction pause duration.",
    () => compactionMetrics.indexPauseMs,
  );
  registry.histogram(
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
    "Bucketed histogram of db compaction pause duration.",
    () => compactionMetrics.rowsPauseMs,
  );
  registry.histogram(
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
    "Bucketed histogram of db compaction total duration.",
    () => compactionMetrics.totalMs,
  );
}

function registerWatchMetrics(registry: MetricsRegistry, { hub }: Services): void {
  registry.gauge("etcd_debugging_mvcc_watch_stream_total", "Total number of watch streams.", () => hub.streamCount);
  registry.gauge("etcd_debugging_mvcc_watcher_total", "Total number of watchers.", () => hub.watcherCount);
  registry.gauge(
    "etcd_debugging_mvcc_slow_watcher_total",
    "Total number of unsynced slow watchers.",
    () => hub.slowWatcherCount,
  );
  registry.counter(
    "etcd_debugging_mvcc_events_total",
    "Total number of events sent by this member.",
    () => hub.eventsDelivered,
  );
  registry.gauge("etcd_debugging_mvcc_pending_events_total", "Total number of pending events to be sent.", () => 0);
}

function registerLeaseMetrics(registry: MetricsRegistry, { lessor, counters }: Member): void {
  registry.counter(
    "etcd_debugging_lease_granted_total",
    "The total number of granted leases.",
    () => lessor.counters.granted,
  );
  registry.counter(
    "etcd_debugging_lease_revoked_total",
    "The total number of revoked leases.",
    () => lessor.counters.revoked,
  );
  registry.counter(
    "etcd_debugging_lease_renewed_total",
    "The number of renewed leases seen by the leader.",
    () => lessor.counters.renewed,
  );
  registry.histogram(
    "etcd_debugging_lease_ttl_total",
    "Bucketed histogram of lease TTLs.",
    () => lessor.counters.ttlSeconds,
  );
  registry.counter(
    "etcd_debugging_server_lease_expired_total",
    "The total number of expired leases.",
    () => counters.leaseExpired,
  );
}
