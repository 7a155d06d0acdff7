/** Upstream tests that fail against quorate, and why. A listed test that passes, or fails without its evidence, fails the run. */

export interface ExpectedFailure {
  /** Full names. Where only some subtests fail, these are listed, so that their siblings must still pass. */
  readonly tests: readonly string[];
  readonly reason: string;
  /** Appears in the output, which includes the server logs, when the test fails for that reason. */
  readonly evidence: RegExp;
  /** The test would wait forever, and is stopped after this time. */
  readonly timeoutSeconds?: number;
  /** The outcome depends on chance, so a pass is accepted too. */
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
    tests: ["TestEtcdExampleConfig"],
    reason: "Reads a file from the root of etcd's repository, which the tests module does not contain.",
    evidence: /etcd\.conf\.yml\.sample: no such file or directory/,
  },
];

/** Tests that are never run, even when they are named. */
export const exclusions: readonly { readonly test: string; readonly reason: string }[] = [
  {
    test: "TestEtcdPeerLocalAddr",
    reason: "Finds the host's address through a route to the internet, which the test's network namespace lacks.",
  },
];
