/**
 * The configuration of a member: plain typed values, one for each server flag that the member itself needs. The command
 * line (`src/cli/etcd`) turns flags, environment and YAML into this; tests and the simulator build it directly with
 * {@link memberConfig}. Flags about listeners, logs and metrics are not here: they belong to the programs around the
 * member. The only TLS settings are how the member dials peers and whether certificates identify users. Defaults are
 * etcd 3.6's and are defined only in {@link memberConfigDefaults}.
 */
import type { ClusterMember } from "../../membership/member.ts";
import type { NamedUrls } from "../../membership/peer-urls.ts";
import { toMinor, defaultVersion, type Version } from "../../membership/version.ts";
import type { ClientTls } from "../../platform/tls.ts";
import { type SpaceConfig, spaceConfigDefaults } from "./space.ts";
import { type MemoryBudget, memoryBudget } from "./memory-budget.ts";

/** Automatic compaction: disabled, by age, or by revision count. */
export type AutoCompaction =
  | { readonly mode: "off" }
  | { readonly mode: "periodic"; readonly retentionMs: number }
  | { readonly mode: "revision"; readonly retentionRevisions: number };

/** How a new member discovers the other initial members. */
export type Discovery =
  /** All members, including the local member, are known in advance. @throws {Error} with etcd's text. */
  | { readonly kind: "lookup"; readonly members: () => Promise<readonly NamedUrls[]> }
  /**
   * The member registers and waits for the other initial members.
   * @throws {DiscoveryError}
   */
  | {
      readonly kind: "registry";
      /** The discovery protocol version. */
      readonly version: 2 | 3;
      readonly join: (memberId: bigint, own: NamedUrls) => Promise<readonly NamedUrls[]>;
    };

/** The result of adding a member to a running cluster. */
export interface Admission {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Includes the new member. */
  readonly members: readonly ClusterMember[];
}

/** Durations are in milliseconds and sizes in bytes. Each comment starts with the corresponding flag. */
export interface MemberConfig {
  /** `--name`: human-readable name, published to the cluster. */
  readonly name: string;
  /** `--data-dir`: holds `member/snap` and, unless {@link walDir} is set, `member/wal`. */
  readonly dataDir: string;
  /**
   * `--wal-dir`: a dedicated WAL directory, normalized by `normalizeFilePath`; undefined for the default in the data
   * directory.
   */
  readonly walDir: string | undefined;

  /** `--snapshot-count`: applied entries between two raft snapshots on disk. */
  readonly snapshotCount: number;
  /** `--snapshot-catchup-entries`: entries kept in memory before a snapshot's index for slow followers; at least 1. */
  readonly snapshotCatchUpEntries: number;
  /** `--max-snapshots`: `.snap` files kept; 0 keeps all. */
  readonly maxSnapshots: number;
  /** `--max-wals`: WAL segments kept; 0 keeps all. */
  readonly maxWals: number;
  /** `--heartbeat-interval`: one raft tick. */
  readonly heartbeatIntervalMs: number;
  /** `--election-timeout`. */
  readonly electionTimeoutMs: number;
  /** `--initial-election-tick-advance`: start close to the first election instead of waiting a full timeout. */
  readonly initialElectionTickAdvance: boolean;
  /** `--pre-vote`. */
  readonly preVote: boolean;

  /** `--quota-backend-bytes`: 0 means 2 GiB, negative means no quota. */
  readonly quotaBackendBytes: number;
  /** quorate's space management near and at the quota. */
  readonly space: SpaceConfig;
  /** `--backend-batch-interval`: longest time between two commits of the backend. */
  readonly backendBatchIntervalMs: number;
  /** `--backend-batch-limit`: writes that force a commit of the backend. */
  readonly backendBatchLimit: number;
  /** `--bootstrap-defrag-threshold-megabytes`: defragment at start when it frees at least this much; 0 never. */
  readonly bootstrapDefragThresholdMegabytes: number;
  /** Sizes of caches and buffers, from `--quorate-memory-limit`. */
  readonly memory: MemoryBudget;
  /** `--unsafe-no-fsync`: never waits for the disk; a power failure loses data. */
  readonly unsafeNoFsync: boolean;

  /** `--max-request-bytes`: largest proposal, as InternalRaftRequest bytes. */
  readonly maxRequestBytes: number;
  /** `--max-txn-ops`: maximum number of operations in one list of a transaction. */
  readonly maxTxnOps: number;

  /** `--initial-advertise-peer-urls`, in the form Go prints them, sorted. */
  readonly initialAdvertisePeerUrls: readonly string[];
  /** `--advertise-client-urls`: published to the cluster, sorted. */
  readonly advertiseClientUrls: readonly string[];
  /** `--initial-cluster`, used only with a new data directory. With {@link discovery} it lists only this member. */
  readonly initialCluster: readonly NamedUrls[];
  /** `--discovery-srv`, `--discovery-endpoints`, `--discovery`. */
  readonly discovery?: Discovery | undefined;
  /** `--initial-cluster-state`. */
  readonly initialClusterState: "new" | "existing";
  /** Set by auto-join. A new member starts with this ID, because a peer's member list may still show its predecessor. */
  readonly admission?: Admission | undefined;
  /** `--initial-cluster-token`. */
  readonly initialClusterToken: string;
  /** `--strict-reconfig-check`: reject membership changes that could cause quorum loss. */
  readonly strictReconfigCheck: boolean;
  /** `--max-learners`. */
  readonly maxLearners: number;
  /** `--force-new-cluster`. */
  readonly forceNewCluster: boolean;
  /** `--v2-deprecation=write-only-skip-check`: start even if v2 store keys would be lost. */
  readonly skipsV2KeysCheck: boolean;

  /** `--auth-token`: the token type and its options; see auth/token-options.ts. */
  readonly authToken: string;
  /** `--auth-token-ttl`: how long a simple token lives after its last use. */
  readonly authTokenTtlSeconds: number;
  /** `--bcrypt-cost`. */
  readonly bcryptCost: number;
  /** `--client-cert-auth`: the common name of a client's verified certificate is a user name. */
  readonly clientCertAuth: boolean;

  /** `--auto-compaction-mode` with `--auto-compaction-retention`. */
  readonly autoCompaction: AutoCompaction;
  /** `--compaction-batch-limit`: rows scanned between two pauses of a compaction. */
  readonly compactionBatchLimit: number;
  /** `--compaction-sleep-interval`: the pause between two batches. */
  readonly compactionSleepIntervalMs: number;

  /** Feature gate `LeaseCheckpoint`: the leader replicates remaining TTLs every 5 minutes. */
  readonly leaseCheckpoint: boolean;
  /** Feature gate `LeaseCheckpointPersist`: remaining TTLs survive a restart also below cluster version 3.6. */
  readonly leaseCheckpointPersist: boolean;
  /** Feature gate `FastLeaseKeepAlive`: an existing lease is renewed without waiting for unapplied entries. */
  readonly fastLeaseKeepAlive: boolean;
  /**
   * Feature gate `PriorityRequest`: revocations of leases are accepted for longer than other writes when the applied
   * index lags.
   */
  readonly priorityRequest: boolean;
  /** `--quorate-fair-scheduling` */
  readonly fairScheduling: boolean;
  /** `--quorate-apply-ahead` */
  readonly applyAhead: boolean;

  /** TLS settings for dialing https peer URLs, except the server name: `--peer-cert-file` and related flags. */
  readonly peerTls?: Omit<ClientTls, "serverName"> | undefined;
  /** The server name to verify in all peer certificates; undefined verifies each peer's host. */
  readonly peerServerName?: string | undefined;
  /** Local IP address for dialing peers; undefined lets the system choose. */
  readonly peerLocalAddress?: string | undefined;

  /** `--warning-apply-duration`: a slower apply is logged. */
  readonly warningApplyDurationMs: number;
  /** `--warning-unary-request-duration`: a slower request is logged. */
  readonly warningUnaryRequestDurationMs: number;
  /** `--watch-progress-notify-interval`. */
  readonly watchProgressNotifyIntervalMs: number;
  /** Feature gate `InitialCorruptCheck`: compare with the other members before serving. */
  readonly initialCorruptCheck: boolean;
  /** Set by a repair: peers that it found corrupt. They are not consulted when a snapshot is verified. */
  readonly corruptPeerIds?: readonly bigint[];
  /** `--corrupt-check-time`: how often the leader compares all data with the other members; 0 never. */
  readonly corruptCheckTimeMs: number;
  /**
   * `--compact-hash-check-time` with feature gate `CompactHashCheck`: how often the leader compares compaction hashes;
   * 0 never.
   */
  readonly compactHashCheckTimeMs: number;
  /** `--downgrade-check-time`: how often the leader checks whether a downgrade has finished. */
  readonly downgradeCheckTimeMs: number;
  /**
   * `--quorate-auto-promote`, `--quorate-repair`: as the leader, accept a learner's request for its own promotion
   * without a token.
   */
  readonly promotesOnRequest: boolean;
  /** `--quorate-etcd-version`: the lowest etcd minor version that the member reports. */
  readonly requestedVersion: Version;
}

/** etcd 3.6's defaults. */
export const memberConfigDefaults = {
  name: "default",
  dataDir: "default.etcd",
  walDir: undefined,
  snapshotCount: 10_000,
  snapshotCatchUpEntries: 5_000,
  maxSnapshots: 5,
  maxWals: 5,
  heartbeatIntervalMs: 100,
  electionTimeoutMs: 1_000,
  initialElectionTickAdvance: true,
  preVote: true,
  quotaBackendBytes: 0,
  space: spaceConfigDefaults,
  backendBatchIntervalMs: 100,
  backendBatchLimit: 10_000,
  bootstrapDefragThresholdMegabytes: 0,
  memory: memoryBudget(undefined),
  unsafeNoFsync: false,
  maxRequestBytes: 1_572_864,
  maxTxnOps: 128,
  initialAdvertisePeerUrls: ["http://localhost:2380"],
  advertiseClientUrls: ["http://localhost:2379"],
  initialCluster: [{ name: "default", peerUrls: ["http://localhost:2380"] }],
  initialClusterState: "new",
  initialClusterToken: "etcd-cluster",
  strictReconfigCheck: true,
  maxLearners: 1,
  forceNewCluster: false,
  skipsV2KeysCheck: false,
  authToken: "simple",
  authTokenTtlSeconds: 300,
  bcryptCost: 10,
  clientCertAuth: false,
  autoCompaction: { mode: "off" },
  compactionBatchLimit: 1_000,
  compactionSleepIntervalMs: 10,
  leaseCheckpoint: false,
  leaseCheckpointPersist: false,
  fastLeaseKeepAlive: true,
  priorityRequest: false,
  fairScheduling: true,
  applyAhead: false,
  warningApplyDurationMs: 100,
  warningUnaryRequestDurationMs: 300,
  watchProgressNotifyIntervalMs: 600_000,
  initialCorruptCheck: false,
  corruptCheckTimeMs: 0,
  compactHashCheckTimeMs: 0,
  downgradeCheckTimeMs: 5_000,
  promotesOnRequest: false,
  requestedVersion: toMinor(defaultVersion),
} as const satisfies MemberConfig;

/** Returns the defaults, overridden by `changes`. */
export function memberConfig(changes: Partial<MemberConfig> = {}): MemberConfig {
  return { ...memberConfigDefaults, ...changes };
}

const REQUEST_TIMEOUT_BASE_MS = 5_000;

/** The server-side request timeout, which allows for disk latency and two elections. */
export function requestTimeoutMs(config: MemberConfig): number {
  return REQUEST_TIMEOUT_BASE_MS + 2 * config.electionTimeoutMs;
}

/** The election timeout in Raft ticks. One tick is one heartbeat interval. */
export function electionTicksOf({ electionTimeoutMs, heartbeatIntervalMs }: MemberConfig): number {
  return Math.round(electionTimeoutMs / heartbeatIntervalMs);
}
