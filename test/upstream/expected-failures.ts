/**
 * Upstream tests that fail against quorate or do not run as they are, and why. An expected failure that passes, or fails without its
 * evidence, fails the run.
 */

export interface ExpectedFailure {
  /** Full names. Where only some subtests fail, these are listed, so that their siblings must still pass. */
  readonly tests: readonly string[];
  readonly reason: string;
  /** Appears in the output, which includes the server logs, when the test fails for that reason. */
  readonly evidence: RegExp;
  /** The test would wait forever, and is stopped after this time. */
  readonly timeoutSeconds?: number;
  /** The outcome depends on timing, so a pass is accepted too. */
  readonly mayPass?: boolean;
}

const defragBlocks = "TestFailoverOnDefrag/defrag_blocks_one-third_of_requests_with";

export const expectedFailures: readonly ExpectedFailure[] = [
  {
    tests: [
      `${defragBlocks}_stopGRPCServiceOnDefrag_set_to_false`,
      `${defragBlocks}_stopGRPCServiceOnDefrag_set_to_true_and_client_health_check_disabled`,
      `${defragBlocks}_StopGRPCServiceOnDefrag_feature_gate_set_to_false`,
      `${defragBlocks}_StopGRPCServiceOnDefrag_feature_gate_set_to_true_and_client_health_check_disabled`,
    ],
    reason: "Requires 25% of requests to fail during defragmentation. quorate defragments online and serves them.",
    evidence: /is not greater than or equal to "0\.25"/,
  },
  {
    tests: ["TestHTTPHealthHandler/slow_buffer_write_back_with_auth_enabled"],
    reason:
      "Requires a serializable read to hang while a write holds the read buffer's lock. quorate's reads take no lock.",
    evidence: /expected: 0\s+actual {2}: 200/,
  },
  {
    tests: ["TestHTTPLivezReadyzHandler/slow_buffer_write_back_with_auth_enabled"],
    reason:
      "Requires /livez to hang on the same lock. The test panics before that check: in quorate a sleep at " +
      "beforeWritebackBuf delays every entry, including the test client's authentication.",
    evidence: /panic: context deadline exceeded[^]*triggerSlowBufferWriteBackWithAuth/,
  },
  {
    tests: ["TestEtcdCorruptHash"],
    reason: "Waits for a corrupt member to exit. quorate detects the corruption and repairs the member instead.",
    evidence: /found data inconsistency with peers[^]*ready to serve client requests/,
  },
  {
    tests: ["TestEtcdPeerCNAuth", "TestEtcdPeerMultiCNAuth"],
    reason:
      "Waits for the text of a TLS alert, which Node.js has no API to send. The peer is rejected all the same: " +
      "quorate closes the connection and logs the reason.",
    evidence: /rejected connection on peer endpoint.*client certificate authentication failed/,
    timeoutSeconds: 30,
  },
  {
    tests: ["TestEtctlutlMigrate/Upgrade_v3.6_to_v3.7_with_force_should_work"],
    reason:
      "Waits for the warning that an unknown storage version was forced. quorate knows 3.7 and migrates to it normally.",
    evidence: /updated storage version\s+\{"new-storage-version": "3\.7\.0"\}/,
    timeoutSeconds: 60,
  },
  {
    tests: ["TestForceNewCluster_BackendConsistentIndexAheadOfWAL"],
    reason:
      "Requires --force-new-cluster to fail if the database is ahead of the WAL. quorate continues after the database's index.",
    evidence: /The bootstrap must fail cleanly[^]*ready to serve client requests[^]*An error is expected but got nil/,
  },
  {
    tests: ["TestEtcdUnixPeers"],
    reason:
      "Sends SIGTERM without waiting for the exit. As the only test of its process, it then fails the suite's check for leaked " +
      "goroutines, with upstream's etcd too.",
    evidence: /--- PASS: TestEtcdUnixPeers [^]*Unexpected goroutines running[^]*\(\*ExpectProcess\)/,
    mayPass: true,
  },
  {
    tests: ["TestGrpcproxyAndCommonName", "TestGrpcproxyAndListenCipherSuite", "TestGrpcProxyAutoSync"],
    reason:
      "Passes, but does not wait for the proxy's exit, so the check for leaked goroutines fails if the proxy is slow to end.",
    evidence: /--- PASS: TestGrpc[Pp]roxy\w+ [^]*Unexpected goroutines running[^]*\(\*ExpectProcess\)/,
    mayPass: true,
  },
  {
    tests: ["TestCtlV3Lock"],
    reason:
      "Interrupts a waiting etcdctl 200 ms after its start. quorate's etcdctl has not installed its signal handler by then, " +
      "so it ends by the signal instead of reporting the cancellation.",
    evidence: /unexpected exit code \[130\] after running \S+etcdctl/,
    mayPass: true,
  },
  {
    tests: ["TestV3MetricsInsecure", "TestV3MetricsSecure"],
    reason:
      "Sends SIGTERM to a watching etcdctl, and reads the count of cancelled watches once, without waiting for the exit. " +
      "The evidence is that the first five were counted, and that the next read still has five.",
    evidence: /(?:grpc_code="Canceled",grpc_method="Watch".*\} 5\b[^]*?){2}\(expected "grpc_server_handled_total/,
    mayPass: true,
  },
  {
    tests: ["TestCtlV3AuthFromKeyPerm"],
    reason:
      "Logs in over 50 times within 15 s. quorate's bcrypt is JavaScript and takes twice the time of upstream's, so a slow " +
      "machine runs out of time. The evidence is that the first loop of puts succeeded, and that no assertion ended the test.",
    evidence: /put_z9_val\) \(\d+\): OK[^]*test timed out after 15s/,
    mayPass: true,
  },
  {
    tests: ["TestEtcdExampleConfig"],
    reason: "Reads a file from the root of etcd's repository, which the tests module does not contain.",
    evidence: /etcd\.conf\.yml\.sample: no such file or directory/,
  },
  {
    tests: ["TestRobustnessRegression/Issue15271"],
    reason:
      "Requires that no write is applied more than two seconds after the partition. If the proxy has dropped the leader's check of " +
      "the member, that check is repeated after its timeout. The leader then proposes the writes that the member forwarded " +
      "meanwhile, although their clients have timed out; see peer-gate.ts.",
    evidence: /latest revision at the end of the test between nodes should be the same/,
    mayPass: true,
  },
];

/** Tests that are never run, even when they are named. */
export const exclusions: readonly { readonly test: string; readonly reason: string }[] = [
  {
    test: "TestEtcdPeerLocalAddr",
    reason: "Finds the host's address through a route to the internet, which the test's network namespace lacks.",
  },
  {
    test: "TestAuthority",
    reason: "Waits for the HTTP/2 headers that Go's runtime logs with GODEBUG=http2debug=2.",
  },
];

/**
 * Tests of the server that start etcdctl up to 1,000 times within a fixed timeout. quorate's etcdctl needs about ten times the CPU
 * time of upstream's to start, so they run with upstream's.
 */
export const withUpstreamEtcdctl: readonly string[] = [
  "TestBreakConsistentIndexNewerThanSnapshot",
  "TestCtlV3AuthCertCNWithWithConcurrentOperation",
  "TestCtlV3AuthFromKeyPerm",
  "TestEtcdHealthyWithTinySnapshotCatchupEntries",
  "TestV3LearnerMetricRecover",
];
