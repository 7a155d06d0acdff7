/**
 * Input for `promtool test rules`: for each alert, series that raise it and similar series that do not. Values are in promtool's
 * notation, one sample per minute; alerts are evaluated after 40 minutes.
 */

/** Series by selector. A selector without `instance` belongs to member `a`. */
export type Series = Readonly<Record<string, string>>;

export interface AlertCase {
  readonly alert: string;
  readonly firing: Series;
  readonly quiet: Series;
  /** Of the alert, apart from `job`, `cluster` and `severity`. */
  readonly labels: Readonly<Record<string, string>>;
  /** Of a second alert that the same condition raises. */
  readonly otherLabels?: AlertCase["labels"];
}

const day = 86_400;
const a = { instance: "a" };

export function steady(value: number): string {
  return `${value}+0x40`;
}

export function perMinute(increase: number, start = 0): string {
  return `${start}+${increase}x40`;
}

/** A case that differs only in the values of one series. */
function alertCase(
  alert: string,
  selector: string,
  [firing, quiet]: readonly [string | number, string | number],
  labels: AlertCase["labels"] = a,
  common: Series = {},
): AlertCase {
  const series = (values: string | number): Series => ({
    ...common,
    [selector]: typeof values === "number" ? steady(values) : values,
  });
  return { alert: `Quorate${alert}`, firing: series(firing), quiet: series(quiet), labels };
}

/** Of 1,000 observations a minute, `slow` many are in the upper bucket. */
function histogramCase(
  alert: string,
  name: string,
  bounds: [number, number],
  slow: [number, number],
  to = "",
): AlertCase {
  const bucket = (bound: number | string): string => `${name}_bucket{le="${bound}"${to && `, To="${to}"`}}`;
  const common = { [bucket(bounds[1])]: perMinute(1_000), [bucket("+Inf")]: perMinute(1_000) };
  const values = [perMinute(1_000 - slow[0]), perMinute(1_000 - slow[1])] as const;
  return alertCase(alert, bucket(bounds[0]), values, to === "" ? a : { ...a, To: to }, common);
}

const member = { up: steady(1), etcd_server_id: steady(1) };
const hasLeader = { etcd_server_has_leader: steady(1) };
const quota = { etcd_server_quota_backend_bytes: steady(1_000) };
const handled = (code: string): string =>
  `grpc_server_handled_total{grpc_service="etcdserverpb.KV", grpc_type="unary", grpc_code="${code}"}`;
const expiry = (source: string): string =>
  `quorate_certificate_expiry_timestamp_seconds{use="cert-file", source="${source}"}`;
const certificate = { ...a, use: "cert-file" };
const renewed = { [expiry("file")]: steady(365 * day) };
const lastBackup = "quorate_backup_last_success_timestamp_seconds";
const startedAt = "process_start_time_seconds";
const inUse = "etcd_mvcc_db_total_size_in_use_in_bytes";
const failed = "etcd_server_proposals_failed_total";
const applied = "etcd_server_proposals_applied_total";
const alarm = 'etcd_debugging_server_alarms{alarm_type="NOSPACE"}';
const quorateB = { 'etcd_server_go_version{instance="b", server_go_version="node20"}': steady(1) };
const delay = "quorate_event_loop_delay_seconds";
/** The fewest descriptors that are open when a member starts to reject clients. */
const descriptorCases = [
  [256, 95],
  [1_024, 725],
  [16_384, 13_300],
  [65_536, 60_200],
] as const;
const linkEnds = {
  ...hasLeader,
  'etcd_server_id{server_id="1"}': steady(1),
  'etcd_network_active_peers{Remote="2"}': steady(0),
  'etcd_server_has_leader{instance="b"}': steady(1),
  'etcd_server_id{instance="b", server_id="2"}': steady(1),
};
const walVolume = "quorate_space_wal_volume_free_bytes";
const verified = "quorate_backup_verification_last_success_timestamp_seconds";

const limits = { 'quorate_limits_file_info{fingerprint="1"}': steady(1) };

export const alertCases: readonly AlertCase[] = [
  // The quiet cluster has an election.
  alertCase("NoQuorum", "etcd_server_has_leader", [0, "1+0x39 0"], {}, member),
  // Members that wait to join have no ID.
  alertCase("NoQuorum", "etcd_server_has_leader", [0, 1], {}, { up: steady(1), ...quorateB }),
  // Only a learner, or a member with a hung WAL, still reports a leader.
  alertCase("NoQuorum", "etcd_server_is_learner", [1, 0], {}, { ...member, ...hasLeader }),
  alertCase("NoQuorum", "quorate_server_disk_wait_seconds", [60, 0], {}, { ...member, ...hasLeader }),
  // All members have been down for a long time. The quiet job has never had a member.
  {
    alert: "QuorateNoQuorum",
    firing: { up: "1 1 0+0x38", etcd_server_id: "1 1 stale", etcd_server_has_leader: "1 1 stale" },
    quiet: { up: steady(0) },
    labels: {},
  },
  alertCase(
    "WritesStalled",
    applied,
    [7, perMinute(1)],
    {},
    { ...hasLeader, etcd_server_proposals_pending: steady(1) },
  ),
  // The quiet cluster is idle, and one client has given up.
  alertCase("WritesStalled", failed, [perMinute(1), "0+0x37 1 1 1"], {}, { ...hasLeader, [applied]: steady(7) }),
  // The quiet member is cut off from an idle cluster.
  alertCase("WritesStalled", "etcd_server_has_leader", [1, 0], {}, { [failed]: perMinute(1), [applied]: steady(7) }),
  alertCase("ClusterMissing", "up", ["1 1 stale", "1+0x38 stale"], {}, { etcd_server_id: "1 1 stale" }),
  // Upstream reports a removed member as 0.
  alertCase("MemberMissing", 'etcd_network_known_peers{Remote="2"}', [1, 0], { Remote: "2" }, member),
  alertCase("MemberFlapping", startedAt, [perMinute(60), "0+0x20 1+0x5 2+0x5 3+0x7"], a, member),
  alertCase("DiskStalled", "quorate_server_disk_wait_seconds", ["0+0x37 20 80 140", "0+0x39 20"]),
  alertCase("DiskStalled", "quorate_server_commit_age_seconds", ["0+0x37 20 80 140", "0+0x39 20"]),
  // The quiet cluster has a connection that only one end reports as lost.
  {
    alert: "QuoratePeerLinkDown",
    firing: { ...linkEnds, 'etcd_network_active_peers{instance="b", Remote="1"}': steady(0) },
    quiet: { ...linkEnds, 'etcd_network_active_peers{instance="b", Remote="1"}': steady(1) },
    labels: { ...a, Local: "1", Remote: "2", link: "1-2" },
    otherLabels: { instance: "b", Local: "2", Remote: "1", link: "2-1" },
  },
  // The member has never been up; the quiet one is restarting.
  alertCase("MemberDown", 'up{instance="b"}', [0, "1+0x38 0 0"], { instance: "b" }, member),
  alertCase("MemberWithoutLeader", 'etcd_server_has_leader{instance="b"}', [1, 0], a, {
    etcd_server_has_leader: steady(0),
  }),
  alertCase("MemberLagging", "etcd_server_proposals_applied_total", [perMinute(100), perMinute(100, 450)], a, {
    'etcd_server_proposals_committed_total{instance="b"}': perMinute(100, 500),
  }),
  // A rolling restart of three members may cause three elections.
  alertCase(
    "FrequentElections",
    "etcd_server_leader_changes_seen_total",
    ["1+0x35 2+1x4", "1+0x37 2+1x2"],
    {},
    { etcd_server_is_leader: steady(1) },
  ),
  alertCase("AlarmRaised", 'etcd_debugging_server_alarms{alarm_type="NOSPACE"}', [1, "1+0x30 0+0x9"], {
    alarm_type: "NOSPACE",
  }),
  // Only the upstream member reports the alarm. It is believed while the quorate member has no leader.
  alertCase(
    "AlarmRaised",
    'etcd_server_has_leader{instance="b"}',
    [0, 1],
    { alarm_type: "NOSPACE" },
    { ...quorateB, [alarm]: steady(5) },
  ),
  alertCase(
    "AlarmRaised",
    'etcd_debugging_server_alarms{instance="b", alarm_type="NOSPACE"}',
    [1, "1 stale"],
    { alarm_type: "NOSPACE" },
    {
      ...quorateB,
      'etcd_server_has_leader{instance="b"}': steady(1),
      [alarm]: steady(5),
    },
  ),
  alertCase("DifferentHistory", 'quorate_network_duplicate_peers{Remote="b",urls="c"}', [1, 0]),
  alertCase("DifferentHistory", 'quorate_network_isolated_peers{Remote="b"}', [1, 0]),
  alertCase(
    "SecondCluster",
    'quorate_network_second_cluster_peers{local_cluster_id="1",remote_cluster_id="2",remote_member="b",remote_state="waiting"}',
    [1, "1+0x38 stale"],
    { local_cluster_id: "1", remote_cluster_id: "2" },
  ),
  alertCase("DataDirProblem", 'quorate_server_data_dir_problem{problem="displaced"}', ["_x40 1", "1+0x38 stale"], {
    ...a,
    problem: "displaced",
  }),
  alertCase("NoSpareVoter", 'quorate_server_data_dir_problem{problem="stalled"}', ["_x39 1 1", "_x40 1"], {
    ...a,
    problem: "stalled",
  }),
  // It fires at the first sample, and not for a copy that is merely unconfirmed.
  alertCase("DatabaseDisputed", 'quorate_server_database_disputed{Remote="b"}', ["_x40 1", "1+0x38 stale"], a, {
    quorate_server_database_unverified: "0+0x30 1+0x9",
  }),
  alertCase("DatabaseDisputed", "quorate_server_database_unverified", ["0+0x39 1", 0], a, {
    'quorate_server_snapshot_conflict{From="b",verified="true"}': steady(1),
  }),
  alertCase("DatabaseUnverified", "quorate_server_database_unverified", [1, "0+0x30 1+0x9"]),
  alertCase("RequestsFailing", handled("Unavailable"), [perMinute(12), perMinute(9)], a, {
    ...member,
    [handled("OK")]: perMinute(100),
    [handled("PermissionDenied")]: perMinute(100),
  }),
  alertCase("ProposalsFailing", failed, [perMinute(6), perMinute(4)], a, { [applied]: perMinute(100) }),
  alertCase("SlowRequests", "etcd_server_slow_apply_total", [perMinute(70), perMinute(50)]),
  histogramCase("SlowDisk", "etcd_disk_wal_fsync_duration_seconds", [0.256, 0.512], [20, 5]),
  histogramCase("SlowCommits", "etcd_disk_backend_commit_duration_seconds", [1.024, 2.048], [20, 5]),
  histogramCase("SlowPeerLink", "etcd_network_peer_round_trip_time_seconds", [0.0512, 0.2048], [900, 300], "b"),
  histogramCase("EventLoopStalls", "quorate_event_loop_delay_seconds", [0.064, 0.256], [50, 5]),
  // Five stalls of 4 s a minute. The quiet member is busy: its delays are short, but have the same sum.
  alertCase("EventLoopStalls", `${delay}_bucket{le="0.256"}`, [perMinute(1_995), perMinute(2_000)], a, {
    [`${delay}_bucket{le="0.064"}`]: perMinute(1_995),
    [`${delay}_bucket{le="+Inf"}`]: perMinute(2_000),
    [`${delay}_count`]: perMinute(2_000),
    [`${delay}_sum`]: perMinute(20),
  }),
  alertCase("SlowWatchers", "etcd_debugging_mvcc_slow_watcher_total", [1, "1+0x29 0 1+0x9"]),
  alertCase("DatabaseNearQuota", "etcd_mvcc_db_total_size_in_bytes", [810, 790], a, quota),
  // A quota of 0 is disabled.
  alertCase("DatabaseNearQuota", "etcd_server_quota_backend_bytes", [100, 0], a, {
    etcd_mvcc_db_total_size_in_bytes: steady(90),
  }),
  alertCase("DatabaseFillingUp", inUse, [perMinute(2, 500), perMinute(1, 500)], a, quota),
  // A new database grows quickly too.
  alertCase("DatabaseFillingUp", inUse, [perMinute(10, 400), perMinute(10)], a, quota),
  alertCase("WritesRejected", "quorate_space_refused_requests_total", ["0+0x38 1 1", "0+0x10 1+0x29"]),
  alertCase(
    "PrefixQuotaNearlyFull",
    'quorate_prefix_quota_used{mode="enforce", quota="1", resource="keys", prefix="/a/"}',
    [81, 79],
    { quota: "1", resource: "keys", prefix: "/a/" },
    {
      'quorate_prefix_quota_used{mode="enforce", quota="1", resource="keys", prefix="/b/"}': steady(1),
      'quorate_prefix_quota_limit{mode="enforce", quota="1", resource="keys"}': steady(100),
    },
  ),
  alertCase(
    "PrefixQuotaExceeded",
    'quorate_prefix_quota_exceeded_total{mode="enforce", quota="1"}',
    ["0+0x38 1 1", "0+0x10 1+0x29"],
    { quota: "1" },
    { 'quorate_prefix_quota_exceeded_total{mode="report", quota="2"}': perMinute(1) },
  ),
  alertCase("AuditLogFailing", "quorate_audit_failing", [1, 0]),
  alertCase("AuditLogFailing", "quorate_audit_lost_records_total", ["0+0x38 1 1", "0+0x10 1+0x29"]),
  alertCase("LimitsFileInvalid", "quorate_limits_file_valid", [0, 1]),
  alertCase("LimitsDiffer", 'quorate_limits_file_info{instance="b", fingerprint="2"}', [1, "1+0x20 stale"], {}, limits),
  alertCase(
    "LimitsDiffer",
    'etcd_server_id{instance="b"}',
    [1, "1+0x20 stale"],
    {},
    { ...limits, etcd_server_id: steady(1) },
  ),
  alertCase("VolumeNearlyFull", "quorate_space_volume_free_bytes", [1.2e9, 1.3e9], a, {
    etcd_mvcc_db_total_size_in_bytes: steady(1e9),
  }),
  alertCase("WalVolumeNearlyFull", walVolume, [250e6, 260e6], a, { quorate_space_volume_free_bytes: steady(1e9) }),
  // The quiet member has its WAL on the data volume.
  alertCase("WalVolumeNearlyFull", "quorate_space_volume_free_bytes", [1e9, 1e6], a, { [walVolume]: steady(1e6) }),
  alertCase("MemoryNearLimit", "quorate_memory_limit_bytes", [1_000, 0], a, {
    quorate_memory_anonymous_bytes: steady(910),
  }),
  alertCase("MemoryNearLimit", "quorate_memory_anonymous_bytes", [910, 890], a, {
    process_resident_memory_bytes: steady(1_300),
    quorate_memory_limit_bytes: steady(1_000),
  }),
  ...descriptorCases.map(([limit, open]) =>
    alertCase("FileDescriptorsNearLimit", "process_open_fds", [open, open >> 1], a, {
      ...member,
      process_max_fds: steady(limit),
    }),
  ),
  alertCase("CertificateExpiring", expiry("loaded"), [29 * day, 31 * day], certificate, renewed),
  alertCase("CertificateExpiryImminent", expiry("loaded"), [6 * day, 8 * day], certificate, renewed),
  alertCase(
    "PresentedCertificateExpiring",
    'quorate_certificate_presented_expiry_timestamp_seconds{listener="client"}',
    [day, 8 * day],
    { ...a, listener: "client" },
  ),
  // The quiet member is between the writes of a certificate and its key.
  alertCase(
    "CertificateFilesInvalid",
    'quorate_certificate_files_valid{use="cert-file"}',
    [0, "1+0x39 0"],
    certificate,
  ),
  // The other kind of backup continues. The quiet member is being replaced.
  ...[
    ["scheduled", lastBackup, "quorate_backup_lag_seconds"],
    ["continuous", "quorate_backup_lag_seconds", lastBackup],
  ].map(([kind, lost, kept]) =>
    alertCase("BackupMissing", lost, ["1 1 stale", "1+0x20 stale"], { kind }, { ...hasLeader, [kept]: steady(1) }),
  ),
  // The quiet cluster has been shut down.
  alertCase(
    "BackupMissing",
    "etcd_server_has_leader",
    [1, "1 1 stale"],
    { kind: "scheduled" },
    { [lastBackup]: "1 1 stale" },
  ),
  alertCase(
    "BackupLagging",
    "quorate_backup_lag_seconds",
    [61, 1],
    {},
    {
      ...hasLeader,
      'quorate_backup_lag_seconds{instance="b"}': steady(300),
    },
  ),
  alertCase("BackupLagging", "etcd_server_has_leader", [1, 0], {}, { quorate_backup_lag_seconds: steady(300) }),
  alertCase("BackupNotRestorable", "quorate_backup_window_end_revision", [0, "0+0x20 5+0x19"], {}),
  alertCase("BackupProblem", 'quorate_backup_problem{kind="damaged"}', [1, "0+0x35 1+0x4"], { kind: "damaged" }),
  alertCase("BackupUnencryptedRefused", "quorate_backup_unencrypted_refused", ["0+0x39 1", 0], a),
  alertCase("BackupVerificationPostponed", "quorate_backup_verification_postponed", [1, "0+0x20 1+0x19"], {}),
  alertCase("BackupGap", "quorate_backup_gaps_total", ["0+0x30 1+0x9", 1], {}),
  // The gap was found before the first scrape.
  alertCase("BackupGap", "process_start_time_seconds", [0, -day], {}, { quorate_backup_gaps_total: steady(1) }),
  // Failed uploads of changes are retried, and appear as lag.
  alertCase(
    "BackupOperationFailing",
    'quorate_backup_failures_total{operation="base"}',
    ["0+0x30 1+0x9", 0],
    { operation: "base" },
    {
      'quorate_backup_failures_total{operation="changes"}': perMinute(1),
    },
  ),
  // In the quiet cluster, another member has verified the backup since.
  alertCase(
    "BackupVerificationFailed",
    `${verified}{instance="b"}`,
    [100, 300],
    {},
    {
      quorate_backup_verification_last_timestamp_seconds: steady(200),
      [verified]: steady(100),
    },
  ),
  alertCase(
    "BackupUnverified",
    verified,
    [1, 2 * day],
    {},
    { quorate_backup_base_last_success_timestamp_seconds: steady(3 * day) },
  ),
  // It has never been verified.
  alertCase(
    "BackupUnverified",
    "quorate_backup_window_start_timestamp_seconds",
    [1, 2 * day],
    {},
    {
      quorate_backup_base_last_success_timestamp_seconds: steady(3 * day),
      [verified]: steady(0),
    },
  ),
  alertCase("ScheduledBackupFailed", 'quorate_backup_runs_total{result="failure"}', ["0+0x30 1+0x9", 0], {
    ...a,
    result: "failure",
  }),
  // The backup is dated in the future.
  alertCase("ScheduledBackupStale", lastBackup, [2 * day, 60], {}, { [startedAt]: steady(-2 * day) }),
  // A member that has just joined has no backup.
  alertCase(
    "ScheduledBackupStale",
    lastBackup,
    [2 * day, 60],
    {},
    { [`${lastBackup}{instance="b"}`]: steady(0), [`${startedAt}{instance="b"}`]: steady(0) },
  ),
  // There has never been a backup. The quiet member has only just started.
  alertCase("ScheduledBackupStale", startedAt, [-2 * day, 0], {}, { [lastBackup]: steady(0) }),
];
