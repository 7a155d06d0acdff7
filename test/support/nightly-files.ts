/**
 * The slow files that the default CI run leaves to the nightly steps (`QUORATE_SAMPLE=1`). Each
 * topic keeps a quicker test in the default run, which the comment names.
 */
export const nightlyFiles: readonly string[] = [
  // The differential test
  "test/interop/mixed-state.test.ts",
  "test/interop/side-by-side.test.ts",
  "test/interop/error-precedence.test.ts",
  // test/etcdctl-transcripts
  "test/interop/etcdctl.test.ts",
  "test/interop/help.test.ts",
  // test/client-budget/seeds.test.ts
  "test/client-budget/seeds.long.test.ts",
  // test/interop/minority.test.ts
  "test/cluster/minority.long.test.ts",
  // test/process/cluster-version.test.ts
  "test/interop/cluster-version-metric.test.ts",
  // test/interop/mixed-snapshots.test.ts
  "test/interop/large-puts.test.ts",
  "test/interop/large-snapshot.test.ts",
  // test/interop/upstream-scans.test.ts
  "test/interop/cached-verdicts.test.ts",
  // test/interop/certificates.test.ts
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
  // test/interop/lost-volumes.test.ts
  "test/cluster/second-cluster.long.test.ts",
  // test/tls/kubernetes-guide-recovery.long.test.ts, test/process/member-replace.long.test.ts
  "test/cluster/kubernetes-guide-members.long.test.ts",
  // test/grpc-transcripts/replay.test.ts, and the scene `cluster3` of test/etcdctl-transcripts
  "test/grpc-transcripts/cluster3.long.test.ts",
  // test/cluster/space.long.test.ts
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
  // test/interop/stalled-disk.test.ts
  "test/control-plane/stalled-disk.test.ts",
  "test/interop/stalled-follower.test.ts",
];

export const isSample = process.env["QUORATE_SAMPLE"] === "1";

/** All variants of a slow test, or in the default CI run only the one at `position`. */
export function sampleOf<Variant>(variants: readonly Variant[], position = 0): readonly Variant[] {
  return isSample ? [variants[position]] : variants;
}
