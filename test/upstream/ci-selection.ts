/** What `--ci` runs: about three minutes of tests that assert neither latency nor throughput. */
export const ciSelection: readonly string[] = [
  "TestRestartAfterDefragCrash",
  "TestLeaseRevoke_IgnoreOldLeader/3_members",
  "TestHTTPHealthHandler",
  "TestDowngradeUpgradeClusterOf3",
  "TestDowngradeCancellationRightAfterEnablingClusterOf3",
  "TestV2DeprecationNotYet",
  "TestV2DeprecationWriteOnlyWAL",
  "TestCtlV3Version",
  "TestBootstrapDefragFlag",
];
