/**
 * The slow files that the default CI run leaves to the nightly steps (`QUORATE_SAMPLE=1`). Each
 * topic keeps a quicker test in the default run, which the comment names.
 */
export const nightlyFiles: readonly string[] = [
  // The differential test
  "test/interop/mixed-state.test.ts",
  "test/interop/side-by-side.test.ts",
  "test/interop/error-precedence.test.ts",
  "test/interop/auth.test.ts",
  // test/etcdctl-transcripts
  "test/interop/etcdctl.test.ts",
  "test/interop/help.test.ts",
  // test/client-budget/seeds.test.ts
  "test/client-budget/seeds.long.test.ts",
  "test/client-budget/mutations.long.test.ts",
  "test/interop/grpcio/bursts.test.ts",
  // test/interop/minority.test.ts
  "test/cluster/minority.long.test.ts",
  // test/process/cluster-version.test.ts
  "test/interop/cluster-version-metric.test.ts",
  // test/interop/mixed-snapshots.test.ts
  "test/interop/large-puts.test.ts",
  "test/interop/large-snapshot.test.ts",
  // src/hashes/collector.test.ts, test/interop/tools-with-etcd.test.ts
  "test/interop/cached-verdicts.test.ts",
  "test/interop/upstream-scans.test.ts",
  "test/interop/switch-check.test.ts",
  // src/platform/node/trust.test.ts, which has upstream's recorded verdicts, and test/interop/tls.test.ts
  "test/interop/certificates.test.ts",
  "test/interop/client-certificates.test.ts",
  // test/interop/member-repair.test.ts, test/cluster/silent-corruption.test.ts
  "test/interop/corruption.test.ts",
  // test/cluster/silent-corruption.test.ts
  "test/cluster/rejected-snapshots.long.test.ts",
  // test/interop/proxies.test.ts
  "test/process/grpc-proxy.long.test.ts",
  "test/process/gateway.long.test.ts",
  "test/cluster/proxied-peers.long.test.ts",
  // The other files in test/crash, and test/interop/power-loss
  "test/crash/maintenance-operations.long.test.ts",
  "test/crash/lost-clusters.long.test.ts",
  "test/crash/overwritten-wal.long.test.ts",
  // sim/auto-join/second-cluster.test.ts, sim/run/stray-machines.long.test.ts, test/cluster/used-id.long.test.ts
  "test/interop/lost-volumes.test.ts",
  "test/cluster/second-cluster.long.test.ts",
  // test/tls/kubernetes-guide-recovery.long.test.ts, test/process/member-replace.long.test.ts
  "test/cluster/kubernetes-guide-members.long.test.ts",
  // test/grpc-transcripts/replay.test.ts, and the scene `cluster3` of test/etcdctl-transcripts
  "test/grpc-transcripts/cluster3.long.test.ts",
  // test/cluster/space.test.ts, test/cluster/space-reserve.long.test.ts
  "test/cluster/space.long.test.ts",
  "test/interop/space.test.ts",
  // test/security/slow-and-endless.long.test.ts
  "test/security/floods.long.test.ts",
  // test/helm/lifecycle.test.ts, sim/auto-join/dns-check.test.ts
  "test/helm/lost-volumes.test.ts",
  // test/helm/compatibility.test.ts, test/helm/templates.test.ts
  "test/helm/installations.test.ts",
  "test/helm/rehearsal.test.ts",
  // test/helm/lifecycle.test.ts, test/diagnosis/node-steps.test.ts
  "test/helm/point-in-time.test.ts",
  // sim/auto-join/restores.test.ts
  "test/s3/rehearsal.test.ts",
  // test/backup/format.test.ts
  "test/upgrade/backup.test.ts",
  // test/upgrade/markers.test.ts
  "test/upgrade/data.test.ts",
  // test/interop/mixed-versions.test.ts, test/interop/promotion-quota.test.ts
  "test/interop/mixed-rolling.test.ts",
  "test/interop/trial.test.ts",
  // test/interop/client-library.test.ts, test/interop/proxies.test.ts
  "test/interop/client-fronts.test.ts",
  // test/interop/discovery.test.ts
  "test/cluster/discovery.long.test.ts",
  // test/helm/lifecycle.test.ts, sim/auto-join
  "test/tls/auto-join.long.test.ts",
  // test/control-plane/undelete-addresses.test.ts, test/control-plane/stored-formats.test.ts
  "test/control-plane/undelete.test.ts",
  // test/changes
  "test/control-plane/changes.test.ts",
  // test/undelete/names.test.ts, src/tools/kubernetes/manifest.test.ts, src/tools/kubernetes/encryption-config.test.ts
  "test/control-plane/names-and-manifests.test.ts",
  // test/cluster/stalled-disk.test.ts, test/interop/power-loss/apply-ahead.test.ts
  "test/interop/stalled-disk.test.ts",
  "test/control-plane/stalled-disk.test.ts",
  "test/interop/stalled-follower.test.ts",
  // test/corruption/table.long.test.ts, test/interop/member-repair.test.ts
  "test/interop/corruption-table.test.ts",
  "test/corruption/sequences.long.test.ts",
  // test/interop/tools-with-etcd.test.ts, test/commands/quorate-space.test.ts, test/undelete/commands.test.ts
  "test/interop/space-command.test.ts",
  "test/interop/undelete.test.ts",
  "test/interop/diagnosis.test.ts",
  // test/crash/kill-points.test.ts, test/interop/power-loss, and the torture test
  "test/interop/kill.test.ts",
  "test/crash/kill-points.long.test.ts",
  // test/interop/mixed-leaders.test.ts, test/interop/mixed-snapshots.test.ts, test/interop/peer-bytes.test.ts
  "test/interop/peer.test.ts",
  // test/interop/restore.test.ts, test/interop/backup.test.ts
  "test/interop/snapshot.test.ts",
  // test/interop/data-dir.test.ts, src/storage/backend/fixtures.long.test.ts
  "test/interop/bbolt/bbolt.test.ts",
  // test/interop/clients.test.ts
  "test/interop/load-balancer.test.ts",
  // etcd's own suites and test/control-plane, which use the Go client
  "test/interop/go-client.test.ts",
  // test/process/data-dir-lock.long.test.ts
  "test/interop/data-dir-lock.test.ts",
  // test/process/recover-remote.long.test.ts, test/interop/recover.test.ts
  "test/interop/recover-remote.test.ts",
  // test/diagnosis/virtual-findings.test.ts, test/diagnosis/member-findings.long.test.ts
  "test/diagnosis/cluster-findings.long.test.ts",
  // test/diagnosis/certificate-steps.test.ts, test/diagnosis/node-steps.test.ts
  "test/diagnosis/kubeadm-findings.long.test.ts",
  // sim/backup/backup-model.long.test.ts, test/network-faults
  "test/backup/recurring-failures.long.test.ts",
  // test/cluster/remount.test.ts
  "test/process/remount.long.test.ts",
  // test/tls/cluster.test.ts, test/tls/flags
  "test/tls/kubernetes-guide.long.test.ts",
  // test/upgrade/markers.test.ts, test/upgrade/surface.test.ts
  "test/upgrade/rolling.test.ts",
  // test/control-plane/authentication.test.ts, test/process/prefix-quotas.test.ts, test/tls/audit-log.test.ts
  "test/control-plane/tenants.test.ts",
  // test/interop/alert-rules.test.ts
  "test/interop/follower/monitoring.test.ts",
  // test/interop/follower/guarantees.test.ts, test/backup/judgement.long.test.ts
  "test/interop/follower/evidence.test.ts",
  "test/interop/follower/versions.test.ts",
  "test/interop/follower/renewal.test.ts",
  // sim/apply-ahead/comparison.integration.test.ts
  "sim/apply-ahead/comparison.long.test.ts",
];

export const isSample = process.env["QUORATE_SAMPLE"] === "1";

/** All variants of a slow test, or in the default CI run only the one at `position`. */
export function sampleOf<Variant>(variants: readonly Variant[], position = 0): readonly Variant[] {
  return isSample ? [variants[position]] : variants;
}
