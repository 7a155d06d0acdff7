# Prometheus alert rules for quorate. See docs/operations/monitoring.md.
#
# A cluster is the set of targets with equal `job`, `cluster` and `namespace` labels; the last two are optional.
# Backup followers need a job of their own.
# Rules on etcd_* metrics also cover upstream members. Each runbook_url is relative to the installation, such as /opt/quorate.
groups:
  - name: quorate-availability
    rules:
      # `up` for the targets of every job that has had a member. The rule refers to itself to outlast a complete outage.
      # A quorate member that waits to join has no ID yet.
      - record: quorate:member_up
        expr: |
          up and on (cluster, namespace, job) (
            etcd_server_id or etcd_server_go_version{server_go_version=~"node.*"} or last_over_time(quorate:member_up[1h])
          )

      # The IDs in the membership that no target reports as its own.
      - record: quorate:member_unscraped
        expr: |
          max by (cluster, namespace, job, Remote) (etcd_network_known_peers == 1)
          unless on (cluster, namespace, job, Remote) label_replace(etcd_server_id, "Remote", "$1", "server_id", "(.*)")

      # A learner, and a member whose WAL hangs, never campaign, so they keep reporting a leader that is gone.
      - record: quorate:voter_has_leader
        expr: |
          etcd_server_has_leader == 1
          unless on (cluster, namespace, job, instance) (etcd_server_is_learner == 1 or quorate_server_disk_wait_seconds > 10)

      - alert: QuorateNoQuorum
        expr: |
          count by (cluster, namespace, job) (quorate:member_up)
          unless on (cluster, namespace, job) quorate:voter_has_leader
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No reachable voter of {{ $labels.job }} has a leader.
          runbook_url: docs/operations/troubleshooting.md#quoratenoquorum

      - alert: QuorateWritesStalled
        expr: |
          count by (cluster, namespace, job) (
            (etcd_server_proposals_pending > 0 or etcd_server_proposals_failed_total > etcd_server_proposals_failed_total offset 1m)
            and etcd_server_has_leader == 1
          )
          unless on (cluster, namespace, job) etcd_server_proposals_applied_total > etcd_server_proposals_applied_total offset 1m
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Writes to {{ $labels.job }} do not complete, although it has a leader.
          runbook_url: docs/operations/troubleshooting.md#quoratewritesstalled

      - alert: QuorateClusterMissing
        expr: |
          count by (cluster, namespace, job) (last_over_time(quorate:member_up[1h]))
          unless on (cluster, namespace, job) up
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: All members of {{ $labels.job }} have left service discovery.
          runbook_url: docs/operations/troubleshooting.md#quorateclustermissing

      - alert: QuorateMemberDown
        expr: |
          quorate:member_up == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} cannot be scraped.
          runbook_url: docs/operations/troubleshooting.md#quoratememberdown

      # A target that is down or starting reports no ID, and accounts for one unscraped member.
      - alert: QuorateMemberMissing
        expr: |
          quorate:member_unscraped
          unless on (cluster, namespace, job) (
            count by (cluster, namespace, job) (quorate:member_up unless on (cluster, namespace, job, instance) etcd_server_id)
            >= count by (cluster, namespace, job) (quorate:member_unscraped)
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.Remote }} of {{ $labels.job }} is in the membership, but not in service discovery.
          runbook_url: docs/operations/troubleshooting.md#quoratemembermissing

      - alert: QuorateMemberFlapping
        expr: |
          count by (cluster, namespace, job, instance) (
            changes(process_start_time_seconds[30m]) > 3
            or changes(quorate:member_up[30m]) > 6 and avg_over_time(quorate:member_up[30m]) < 0.8
          )
          and on (cluster, namespace, job) quorate:member_up
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has restarted or become unreachable four times or more in 30 minutes.
          runbook_url: docs/operations/troubleshooting.md#quoratememberflapping

      - alert: QuorateDiskStalled
        expr: |
          quorate_server_disk_wait_seconds > 10 or quorate_server_commit_age_seconds > 10
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A WAL write or a database commit of {{ $labels.instance }} in {{ $labels.job }} has been waiting for more than a minute.
          runbook_url: docs/operations/troubleshooting.md#quoratediskstalled

      - alert: QuorateNoSpareVoter
        expr: |
          quorate_server_data_dir_problem{problem="stalled"} == 1
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} in {{ $labels.job }} has stalled. The member still serves clients, but a cluster of three has no spare voter.
          runbook_url: docs/operations/troubleshooting.md#quoratenosparevoter

      - alert: QuorateMemberWithoutLeader
        expr: |
          etcd_server_has_leader == 0
          and on (cluster, namespace, job) quorate:voter_has_leader
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has no leader, although its peers have one.
          runbook_url: docs/operations/troubleshooting.md#quoratememberwithoutleader

      # The peers to which a member with a leader has no connection. A peer that was never connected has no active_peers series.
      - record: quorate:peer_disconnected
        expr: |
          (
            group by (cluster, namespace, job, instance, Remote) (etcd_network_known_peers == 1 or etcd_network_active_peers == 0)
            unless on (cluster, namespace, job, instance, Remote) (
              etcd_network_active_peers > 0 or label_replace(etcd_server_id, "Remote", "$1", "server_id", "(.*)")
            )
            and on (cluster, namespace, job, instance) etcd_server_has_leader == 1
          )
          * on (cluster, namespace, job, instance) group_left (Local)
          topk by (cluster, namespace, job, instance) (1, label_replace(etcd_server_id, "Local", "$1", "server_id", "(.*)"))

      # Both ends must report the link, which excludes members that are down or removed.
      - alert: QuoratePeerLinkDown
        expr: |
          label_join(quorate:peer_disconnected, "link", "-", "Local", "Remote")
          and on (cluster, namespace, job, link) label_join(quorate:peer_disconnected, "link", "-", "Remote", "Local")
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has no connection to peer {{ $labels.Remote }}, although both are running.
          runbook_url: docs/operations/troubleshooting.md#quoratepeerlinkdown

      - alert: QuorateMemberLagging
        expr: |
          etcd_server_proposals_applied_total
          < on (cluster, namespace, job) group_left ()
          max by (cluster, namespace, job) (etcd_server_proposals_committed_total offset 1m)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} is more than a minute behind.
          runbook_url: docs/operations/troubleshooting.md#quoratememberlagging

      # A follower also counts each reconnection to the same leader. An election is counted by most members, and by its winner.
      - alert: QuorateFrequentElections
        expr: |
          quantile by (cluster, namespace, job) (0.5, increase(etcd_server_leader_changes_seen_total[15m])) > 4.5
          and on (cluster, namespace, job) (
            increase(etcd_server_leader_changes_seen_total[15m]) > 4.5 and max_over_time(etcd_server_is_leader[15m]) == 1
          )
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.job }} has changed five times or more in 15 minutes.
          runbook_url: docs/operations/troubleshooting.md#quoratefrequentelections

      # Upstream's gauge can stay positive after a disarm, so it counts only if no quorate member has a leader.
      - alert: QuorateAlarmRaised
        expr: |
          max by (cluster, namespace, job, alarm_type) (
            etcd_debugging_server_alarms and on (cluster, namespace, job, instance) etcd_server_go_version{server_go_version=~"node.*"}
            or etcd_debugging_server_alarms unless on (cluster, namespace, job) (
              etcd_server_go_version{server_go_version=~"node.*"} and on (cluster, namespace, job, instance) etcd_server_has_leader == 1
            )
          ) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Alarm {{ $labels.alarm_type }} is raised in {{ $labels.job }}.
          runbook_url: docs/operations/troubleshooting.md#quoratealarmraised

      - alert: QuorateDifferentHistory
        expr: |
          max by (cluster, namespace, job, instance) (quorate_network_isolated_peers or quorate_network_duplicate_peers) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has isolated a member, or a machine outside the membership, whose history differs.
          runbook_url: docs/operations/troubleshooting.md#quoratedifferenthistory

      - alert: QuorateSecondCluster
        expr: |
          max by (cluster, namespace, job, local_cluster_id, remote_cluster_id) (quorate_network_second_cluster_peers) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.local_cluster_id }} of {{ $labels.job }} has found members of a second cluster, {{ $labels.remote_cluster_id }}.
          runbook_url: docs/operations/troubleshooting.md#quoratesecondcluster

      - alert: QuorateDataDirProblem
        expr: |
          quorate_server_data_dir_problem{problem!="stalled"} == 1
        labels:
          severity: critical
        annotations:
          summary: The files of {{ $labels.instance }} in {{ $labels.job }} are {{ $labels.problem }}. Do not restart it before you have read the runbook.
          runbook_url: docs/operations/troubleshooting.md#quoratedatadirproblem

      - alert: QuorateDatabaseDisputed
        expr: |
          max by (cluster, namespace, job, instance) (
            quorate_server_database_disputed
            or (quorate_server_snapshot_conflict and on (cluster, namespace, job, instance) quorate_server_database_unverified == 1)
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} serves a copy of a database that another member, or its own previous data, contradicts.
          runbook_url: docs/operations/troubleshooting.md#quoratedatabasedisputed

      - alert: QuorateDatabaseUnverified
        expr: |
          quorate_server_database_unverified == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: No second member has confirmed the database of {{ $labels.instance }} in {{ $labels.job }}.
          runbook_url: docs/operations/troubleshooting.md#quoratedatabaseunverified

  - name: quorate-performance
    rules:
      - alert: QuorateRequestsFailing
        expr: |
          sum by (cluster, namespace, job, instance) (rate(grpc_server_handled_total{
            grpc_service=~"etcdserverpb.*", grpc_type="unary",
            grpc_code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|DataLoss"
          }[5m]))
          / sum by (cluster, namespace, job, instance) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*", grpc_type="unary"}[5m]))
          > 0.05
          and on (cluster, namespace, job, instance) quorate:member_up
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} fails more than 5 % of its requests.
          runbook_url: docs/operations/troubleshooting.md#quoraterequestsfailing

      # A write that its client stops waiting for has the gRPC code Canceled, which the rule above ignores.
      - alert: QuorateProposalsFailing
        expr: |
          rate(etcd_server_proposals_failed_total[2m]) > 0.05 * rate(etcd_server_proposals_applied_total[2m])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The proposals that fail on {{ $labels.instance }} in {{ $labels.job }} exceed 5 % of the applied entries.
          runbook_url: docs/operations/troubleshooting.md#quorateproposalsfailing

      - alert: QuorateSlowRequests
        expr: |
          rate(etcd_server_slow_apply_total[5m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has more than one slow request per second.
          runbook_url: docs/operations/troubleshooting.md#quorateslowrequests

      - alert: QuorateSlowDisk
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.256
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than 1 % of the WAL fsyncs of {{ $labels.instance }} in {{ $labels.job }} take over 256 ms.
          runbook_url: docs/operations/troubleshooting.md#quorateslowdisk

      - alert: QuorateSlowCommits
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 1.024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than 1 % of the database commits of {{ $labels.instance }} in {{ $labels.job }} take over a second.
          runbook_url: docs/operations/troubleshooting.md#quorateslowcommits

      - alert: QuorateSlowPeerLink
        expr: |
          histogram_quantile(0.5, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The median round trip from {{ $labels.instance }} in {{ $labels.job }} to peer {{ $labels.To }} exceeds 100 ms.
          runbook_url: docs/operations/troubleshooting.md#quorateslowpeerlink

      # A long stall is only one sample, but dominates the sum. The sum also grows on a busy member without stalls.
      - alert: QuorateEventLoopStalls
        expr: |
          histogram_quantile(0.99, rate(quorate_event_loop_delay_seconds_bucket[5m])) > 0.1
          or (
            rate(quorate_event_loop_delay_seconds_sum[5m]) > 0.1
            and rate(quorate_event_loop_delay_seconds_count[5m])
              > ignoring (le) rate(quorate_event_loop_delay_seconds_bucket{le="0.256"}[5m])
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The event loop of {{ $labels.instance }} in {{ $labels.job }} is often blocked for over 100 ms.
          runbook_url: docs/operations/troubleshooting.md#quorateeventloopstalls

      - alert: QuorateSlowWatchers
        expr: |
          etcd_debugging_mvcc_slow_watcher_total > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} has had slow watchers for 15 minutes.
          runbook_url: docs/operations/troubleshooting.md#quorateslowwatchers

  - name: quorate-capacity
    rules:
      - alert: QuorateDatabaseNearQuota
        expr: |
          etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database of {{ $labels.instance }} in {{ $labels.job }} exceeds 80 % of its quota.
          runbook_url: docs/operations/troubleshooting.md#quoratedatabasenearquota

      # A new member's database grows while it catches up, so the trend is that of the largest one, and ignores small ones.
      - alert: QuorateDatabaseFillingUp
        expr: |
          (etcd_server_quota_backend_bytes > 0)
          < on (cluster, namespace, job) group_left ()
          predict_linear(
            max by (cluster, namespace, job) (etcd_mvcc_db_total_size_in_use_in_bytes > etcd_server_quota_backend_bytes / 4)[1h:1m],
            4 * 3600
          )
          and etcd_mvcc_db_total_size_in_use_in_bytes > etcd_server_quota_backend_bytes / 2
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The database of {{ $labels.instance }} in {{ $labels.job }} will reach its quota within four hours.
          runbook_url: docs/operations/troubleshooting.md#quoratedatabasefillingup

      - alert: QuorateWritesRejected
        expr: |
          increase(quorate_space_refused_requests_total[5m]) > 0
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} rejects writes for lack of space.
          runbook_url: docs/operations/troubleshooting.md#quoratewritesrejected

      - alert: QuoratePrefixQuotaNearlyFull
        expr: |
          max by (cluster, namespace, job, quota, prefix, resource) (
            quorate_prefix_quota_used{mode="enforce"} / ignoring (prefix) group_left () quorate_prefix_quota_limit
          ) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A prefix of quota {{ $labels.quota }} in {{ $labels.job }} exceeds 80 % of its {{ $labels.resource }} limit.
          runbook_url: docs/operations/troubleshooting.md#quorateprefixquotanearlyfull

      - alert: QuoratePrefixQuotaExceeded
        expr: |
          sum by (cluster, namespace, job, quota) (increase(quorate_prefix_quota_exceeded_total{mode="enforce"}[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Quota {{ $labels.quota }} in {{ $labels.job }} rejects writes.
          runbook_url: docs/operations/troubleshooting.md#quorateprefixquotaexceeded

      - alert: QuorateLimitsFileInvalid
        expr: |
          quorate_limits_file_valid == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} cannot use its limits file, and would fail to restart.
          runbook_url: docs/operations/troubleshooting.md#quoratelimitsfileinvalid

      - alert: QuorateLimitsDiffer
        expr: |
          count by (cluster, namespace, job) (count by (cluster, namespace, job, fingerprint) (quorate_limits_file_info)) > 1
          or count by (cluster, namespace, job) (quorate_limits_file_info) < count by (cluster, namespace, job) (etcd_server_id)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The members of {{ $labels.job }} enforce different prefix quotas.
          runbook_url: docs/operations/troubleshooting.md#quoratelimitsdiffer

      - alert: QuorateAuditLogFailing
        expr: |
          quorate_audit_failing == 1 or increase(quorate_audit_lost_records_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} cannot write its audit log, or has lost records.
          runbook_url: docs/operations/troubleshooting.md#quorateauditlogfailing

      - alert: QuorateVolumeNearlyFull
        expr: |
          quorate_space_volume_free_bytes < etcd_mvcc_db_total_size_in_bytes + 256e6
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The data volume of {{ $labels.instance }} in {{ $labels.job }} has no space for a copy of the database.
          runbook_url: docs/operations/troubleshooting.md#quoratevolumenearlyfull

      # Four WAL segments. The rule above covers a WAL on the data volume.
      - alert: QuorateWalVolumeNearlyFull
        expr: |
          quorate_space_wal_volume_free_bytes < 256e6 unless quorate_space_volume_free_bytes < 256e6
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The WAL volume of {{ $labels.instance }} in {{ $labels.job }} has less than 256 MB free. The member exits when it is full.
          runbook_url: docs/operations/troubleshooting.md#quoratewalvolumenearlyfull

      - alert: QuorateMemoryNearLimit
        expr: |
          quorate_memory_anonymous_bytes / (quorate_memory_limit_bytes > 0) > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} uses more than 90 % of its memory limit.
          runbook_url: docs/operations/troubleshooting.md#quoratememorynearlimit

      # A member reserves 150 descriptors for its files. Clients get at least 80 % of the rest.
      - alert: QuorateFileDescriptorsNearLimit
        expr: |
          process_open_fds / (process_max_fds - 150 > 0) > 0.7
          and on (cluster, namespace, job, instance) quorate:member_up
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} is running out of file descriptors for client connections.
          runbook_url: docs/operations/troubleshooting.md#quoratefiledescriptorsnearlimit

  - name: quorate-certificates
    rules:
      - alert: QuorateCertificateExpiring
        expr: |
          min by (cluster, namespace, job, instance, use) (quorate_certificate_expiry_timestamp_seconds)
          - time() < 30 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The certificate of --{{ $labels.use }} on {{ $labels.instance }} in {{ $labels.job }} expires within 30 days.
          runbook_url: docs/operations/troubleshooting.md#quoratecertificateexpiring

      - alert: QuorateCertificateExpiryImminent
        expr: |
          min by (cluster, namespace, job, instance, use) (quorate_certificate_expiry_timestamp_seconds)
          - time() < 7 * 86400
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The certificate of --{{ $labels.use }} on {{ $labels.instance }} in {{ $labels.job }} expires within 7 days, or has expired.
          runbook_url: docs/operations/troubleshooting.md#quoratecertificateexpiryimminent

      - alert: QuoratePresentedCertificateExpiring
        expr: |
          quorate_certificate_presented_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A {{ $labels.listener }} that is connected to {{ $labels.instance }} in {{ $labels.job }} has a certificate or CA that expires within 7 days.
          runbook_url: docs/operations/troubleshooting.md#quoratepresentedcertificateexpiring

      - alert: QuorateCertificateFilesInvalid
        expr: |
          quorate_certificate_files_valid == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.instance }} of {{ $labels.job }} could not rejoin after a restart with the files of --{{ $labels.use }}.
          runbook_url: docs/operations/troubleshooting.md#quoratecertificatefilesinvalid

  - name: quorate-backups
    rules:
      # The kinds of backup for which a member is configured.
      - record: quorate:backup_configured
        expr: |
          group by (cluster, namespace, job, kind) (
            label_replace(quorate_backup_lag_seconds, "kind", "continuous", "", "")
            or label_replace(quorate_backup_last_success_timestamp_seconds, "kind", "scheduled", "", "")
          )

      # Silent for a cluster that is shut down or has no leader. A job of backup followers has no etcd_* metrics.
      - alert: QuorateBackupMissing
        expr: |
          max_over_time(quorate:backup_configured[7d]) unless quorate:backup_configured
          unless on (cluster, namespace, job) (
            last_over_time(etcd_server_has_leader[7d]) unless on (cluster, namespace, job) max_over_time(etcd_server_has_leader[5m]) == 1
          )
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: No running member of {{ $labels.job }} is configured for the {{ $labels.kind }} backup any more.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupmissing

      - alert: QuorateBackupLagging
        expr: |
          min by (cluster, namespace, job) (quorate_backup_lag_seconds) > 60
          unless max by (cluster, namespace, job) (etcd_server_has_leader) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The continuous backup of {{ $labels.job }} is more than a minute behind.
          runbook_url: docs/operations/troubleshooting.md#quoratebackuplagging

      - alert: QuorateBackupNotRestorable
        expr: |
          max by (cluster, namespace, job) (quorate_backup_window_end_revision) == 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: The continuous backup of {{ $labels.job }} has no restorable point.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupnotrestorable

      - alert: QuorateBackupProblem
        expr: |
          max by (cluster, namespace, job, kind) (quorate_backup_problem) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The continuous backup of {{ $labels.job }} has the problem "{{ $labels.kind }}".
          runbook_url: docs/operations/troubleshooting.md#quoratebackupproblem

      - alert: QuorateBackupUnencryptedRefused
        expr: |
          quorate_backup_unencrypted_refused > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.job }} backs up nothing, because it lacks the age recipients of its repository."
          runbook_url: docs/operations/troubleshooting.md#quoratebackupunencryptedrefused

      - alert: QuorateBackupGap
        expr: |
          sum by (cluster, namespace, job) (
            quorate_backup_gaps_total and time() - process_start_time_seconds < 3600
            or increase(quorate_backup_gaps_total[1h])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: Changes are missing from the continuous backup of {{ $labels.job }}.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupgap

      - alert: QuorateBackupOperationFailing
        expr: |
          sum by (cluster, namespace, job, operation) (increase(quorate_backup_failures_total{operation!="changes"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: The backup operation "{{ $labels.operation }}" of {{ $labels.job }} has failed in the last hour.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupoperationfailing

      - alert: QuorateBackupVerificationFailed
        expr: |
          max by (cluster, namespace, job) (quorate_backup_verification_last_timestamp_seconds)
          > max by (cluster, namespace, job) (quorate_backup_verification_last_success_timestamp_seconds)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The last verification of the continuous backup of {{ $labels.job }} failed.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupverificationfailed

      # An idle cluster takes no base, and needs no further verification.
      - alert: QuorateBackupUnverified
        expr: |
          max by (cluster, namespace, job) (quorate_backup_base_last_success_timestamp_seconds)
          - max by (cluster, namespace, job) (
            quorate_backup_verification_last_success_timestamp_seconds > 0 or quorate_backup_window_start_timestamp_seconds > 0
          ) > 36 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The continuous backup of {{ $labels.job }} has not been verified for more than 36 hours.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupunverified

      - alert: QuorateBackupVerificationPostponed
        expr: |
          max by (cluster, namespace, job) (quorate_backup_verification_postponed) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The verification of the continuous backup of {{ $labels.job }} does not fit the memory limit.
          runbook_url: docs/operations/troubleshooting.md#quoratebackupverificationpostponed

      - alert: QuorateScheduledBackupFailed
        expr: |
          increase(quorate_backup_runs_total{result="failure"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: A scheduled backup on {{ $labels.instance }} in {{ $labels.job }} has failed in the last hour.
          runbook_url: docs/operations/troubleshooting.md#quoratescheduledbackupfailed

      # The age of the newest backup or, only if there is none, the longest uptime.
      - alert: QuorateScheduledBackupStale
        expr: |
          (
            min by (cluster, namespace, job) (abs(time() - (quorate_backup_last_success_timestamp_seconds > 0)))
            or max by (cluster, namespace, job) (time() - (process_start_time_seconds and quorate_backup_last_success_timestamp_seconds))
          ) > 26 * 3600
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no scheduled backup from the last 26 hours."
          runbook_url: docs/operations/troubleshooting.md#quoratescheduledbackupstale
