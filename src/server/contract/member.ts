/**
 * The member as services, HTTP endpoints and programs see it: its identity, its state, and the entry points for writes
 * (`propose`) and linearizable reads (`readIndex`). `startMember` in start-member.ts creates one.
 *
 * Requests allocate no promises here. Results are delivered by callback, exactly once.
 */
import type { AlarmStore } from "../../alarm/alarm-store.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Caller } from "../../auth/caller.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { HashResponse } from "../../hashes/collector.ts";
import type { PeerTarget } from "../../hashes/peer-target.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Store } from "../../mvcc/store.ts";
import type { UsageSummary } from "../usage/summary.ts";
import type { Growth } from "../usage/growth.ts";
import type { UsageReport } from "../../mvcc/usage/usage.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { LeaseRemaining } from "../../peer/handlers.ts";
import type { PeerLink } from "../../peer/peer.ts";
import type { PeerServer } from "../../peer/server.ts";
import type { PeerTransport } from "../../peer/transport.ts";
import type { EtcdError } from "../../wire/errors.ts";
import type { ApplyResult } from "./apply-result.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { MemberConfig } from "./config.ts";
import type { CompactionMetrics } from "./compaction-metrics.ts";
import type { EventLog } from "./event-log.ts";
import type { PrefixQuotas } from "./prefix-quotas.ts";
import type { SpaceCounters, SpaceGate } from "./space.ts";
import type { MemberLifecycle } from "./lifecycle.ts";
import type { RequestDurations } from "./request-durations.ts";
import type { WaiterKeys } from "./waiter-keys.ts";
import type { WalMetrics } from "./wal-metrics.ts";
import type { WriteTimeline } from "./write-timeline.ts";
import type { RaftStatus } from "../../raft/status.ts";
import type { SnapMetrics } from "../../storage/snap/snap-metrics.ts";
import type { DataDirProblem } from "../../wire/data-dir-problems.ts";
import type { SnapshotCause } from "../../wire/snapshot-causes.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";

/**
 * Receives the outcome of a proposal, exactly once. If the proposal is rejected up front, this may be before `propose`
 * returns. A committed entry is applied even if its client has disconnected. `error` is set if the request was rejected, if its
 * outcome is unknown (`timeout`, `stopped`), or if applying it failed; otherwise `result` is set.
 */
export type ProposalCallback = (error: EtcdError | undefined, result: ApplyResult | undefined) => void;

/** Called exactly once, possibly before `readIndex` has returned: the store then shows everything committed before the call. */
export type ReadCallback = (error: EtcdError | undefined) => void;

/**
 * What must happen within the request timeout. As in etcd, a client's read then waits for applying until its own deadline. A health check,
 * or a read that stands before a proposal, needs `applied`. The default is `confirmed`.
 */
export type ReadTimeout = "confirmed" | "applied";

/**
 * The call that waits for a read or a proposal. Once it is cancelled, its proposal is not passed to Raft, for the first time or
 * again. The next tick fails the request with `contextCanceled`, unless it is a proposal that Raft already has.
 */
export interface RequestOwner {
  readonly cancelled: boolean;
  /** Without one, the call outlasts a client that gives up and does not cancel it. */
  readonly deadline?: number | undefined;
  readonly window?: ProposalWindow | undefined;
  /** It stands for a clean-up after the call. */
  readonly outlivesCall?: boolean;
  /** Called when the proposal is passed to Raft. It may be applied from then on, even after it has timed out. */
  readonly onSubmitted?: ((requestId: bigint) => void) | undefined;
}

/** The owner of the member's own proposals. A client's could undo what that client has done since its call, on any member. */
export const noCall: RequestOwner = { cancelled: false };

/** Counts the pending proposals of one client. Each `proposed` is followed by one `settled`, whatever the outcome. */
export interface ProposalWindow {
  proposed(entryBytes: number): void;
  settled(entryBytes: number): void;
}

/** This member's current Raft state. */
export interface RaftState {
  readonly term: number;
  /** 0n while there is no leader. */
  readonly leaderId: bigint;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly commitIndex: number;
  /** Invariant: appliedIndex <= commitIndex. */
  readonly appliedIndex: number;
  /** The last applied entry that is in the local WAL. It differs from `appliedIndex` only with `--quorate-apply-ahead`. */
  readonly durableIndex: number;
  /** Term of the entry at `appliedIndex`. */
  readonly appliedTerm: number;
}

/** What the services do for `--quorate-apply-ahead`. Without the flag, nothing waits. */
export interface ApplyAheadHooks {
  /** Call in the callback of a successful write. @returns when to send its response; undefined for immediately. Never rejects. */
  responseDelay(requestBytes: number): Promise<unknown> | undefined;
  /**
   * Call in the callback of a successful proposal.
   *
   * @returns a promise that resolves when its entry is in the local WAL, or undefined if it is. Rejects with `timeout`.
   */
  whenDurable(): Promise<void> | undefined;
  /** Call when the delivery of watch events waits for a read. @returns the function to call when the wait is over. */
  noteWatchRead(): () => void;
}

/** A snapshot of the member's counters; they only grow unless named a gauge. For the metrics endpoint. */
export interface MemberCounters {
  readonly leaderChanges: number;
  readonly proposalsCommitted: number;
  readonly proposalsApplied: number;
  /** Gauge. */
  readonly proposalsPending: number;
  readonly proposalsFailed: number;
  /** For how long the disk has made no progress with pending writes, in whole heartbeat intervals. */
  readonly diskWaitMs: number;
  readonly slowApplies: number;
  /** Heartbeats sent more than two intervals after the previous heartbeat. */
  readonly heartbeatsLate: number;
  /** Gauge: longest gap between two heartbeats to one follower since this member became the leader; 0 on a follower. */
  readonly heartbeatGapMs: number;
  readonly slowReadIndexes: number;
  readonly readIndexesFailed: number;
  readonly leaseExpired: number;
  readonly snapshotsSaved: number;
  /** Gauge: 1 while a snapshot from the leader is being installed. */
  readonly snapshotsInstalling: number;
  /** Learners that this member promoted as the leader. */
  readonly learnersPromoted: number;
  /** Promotions that this member rejected as the leader, or that failed, by error message. */
  readonly learnerPromotionFailures: ReadonlyMap<string, number>;
}

/** A follower that needed a snapshot or entries from the leader's WAL, and has not caught up since. */
export interface FollowerCatchUp {
  readonly id: bigint;
  readonly snapshots: number;
  /** Why it needed the last snapshot, if that was not the first. */
  readonly cause: SnapshotCause | undefined;
  /** Undefined unless it responds and the WAL is kept for it. */
  readonly lagBytes: number | undefined;
}

/** Counters of WAL stalls and of the leader's reactions. */
export interface DiskStallCounters {
  /** Stalls detected, in any role. */
  readonly stalls: number;
  /** Leadership transfers started because of a stall. */
  readonly transfers: number;
  readonly resignations: number;
}

/** Receives the result of a lease renewal: the new TTL. */
export type RenewCallback = (error: EtcdError | undefined, ttlSeconds: number) => void;

/** Password hashing, which is deliberately slow and runs off the event loop. */
export interface PasswordHasher {
  /** @throws {EtcdError} `passwordTooLong`, `tooManyRequests`, `contextCanceled`, `stopped`. */
  hash(password: string, caller?: PasswordCaller): Promise<string>;
  /** @param hash - as stored; undefined takes the same time and never matches. @param name - the user name. */
  matches(password: string, hash: string | undefined, name: string, caller?: PasswordCaller): Promise<boolean>;
  /** Stops the hashing thread and fails all pending calls. */
  close(): Promise<void>;
}

/** The call that waits for a password hash. */
export interface PasswordCaller {
  readonly call: { onCancel(callback: () => void): void };
  readonly requestBytes: number;
}

/** The backend quota. */
export interface SpaceQuota {
  /** Infinity if the quota is disabled. */
  readonly limitBytes: number;
  /** The last part of the quota, which ordinary writes may not use. */
  readonly reserveBytes: number;
}

/** Database usage by key prefix, sampled every ten seconds. */
export interface SpaceUsage {
  readonly growth: Growth;
  /** Undefined until the first sample. */
  readonly latest: UsageReport | undefined;
  /** Measures current usage, over several event loop iterations. */
  measure(): Promise<UsageReport>;
  /**
   * The largest prefix, its growth, and the time until the quota is reached, for messages (`describeUsage`). Undefined
   * until the first sample.
   */
  summary(): UsageSummary | undefined;
}

/** The client that requests a membership change. The member's own changes have none. */
export interface Requester {
  readonly call: RequestOwner;
  /** Awaited after the local checks of a change and before its proposal. It rejects the change by throwing. */
  readonly authorize: () => Promise<void>;
}

/** Cluster reconfiguration. Every method rejects with an EtcdError on failure. */
export interface MembershipChanges {
  /** @returns the new member. */
  add(urls: readonly string[], isLearner: boolean, requester?: Requester): Promise<ClusterMember>;
  remove(id: bigint, requester?: Requester): Promise<void>;
  /** Replaces the peer URLs. */
  update(id: bigint, peerUrls: readonly string[], requester?: Requester): Promise<void>;
  /** Promotes a learner. @param token - the caller's token, which the leader checks. @returns the leader's member list. */
  promote(id: bigint, token: string | undefined, requester?: Requester): Promise<readonly ClusterMember[]>;
}

export interface Member {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly raft: RaftState;
  readonly applyAhead: ApplyAheadHooks;
  readonly committedLog: CommittedLog;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly backend: Backend;
  readonly alarms: AlarmStore;
  readonly auth: AuthStore;
  readonly passwords: PasswordHasher;
  readonly membership: Membership;
  readonly quota: SpaceQuota;
  readonly spaceUsage: SpaceUsage;
  /** Consulted before {@link propose} for every request that stores data. */
  readonly spaceGate: SpaceGate;
  readonly prefixQuotas: PrefixQuotas;
  readonly spaceCounters: SpaceCounters;
  readonly counters: MemberCounters;
  readonly walMetrics: WalMetrics;
  readonly diskStalls: DiskStallCounters;
  readonly snapMetrics: SnapMetrics;
  readonly compactionMetrics: CompactionMetrics;
  /** Apply latency in seconds, keyed by etcd's operation name, a space, and `true` or `false` for success. */
  readonly applyDurations: ReadonlyMap<string, Histogram>;
  readonly requestDurations: RequestDurations;
  readonly writeTimeline: WriteTimeline;
  readonly events: EventLog;

  /** A copy of the full Raft status, for reports. */
  raftStatus(): RaftStatus;

  /** The etcd version that this member reports; it changes with the cluster, see cluster/own-version.ts. */
  readonly serverVersion: string;
  /** Text of the storage version ("3.6.0"), or undefined if the database has none. */
  readonly storageVersion: string | undefined;
  /** True once the attributes are published, from when client requests are served. Becomes false only at shutdown. */
  readonly isReady: boolean;
  /** Settles when {@link isReady} becomes true; rejects when the member stops before. */
  whenReady(): Promise<void>;
  /** Hashes the current data of this member and of the reachable voters. */
  compareWithVoters(): Promise<Standing>;
  readonly integrity: DataIntegrity;

  /**
   * Proposes a request and calls back when it is applied locally.
   *
   * @param kind - which field of InternalRaftRequest the request is.
   * @param request - canonical bytes of that field's message; borrowed until the call returns (copied once, into the
   *   log entry).
   * @param owner - the client's call, or {@link noCall}.
   * @param caller - the authenticated caller; anonymous if absent. Permissions are checked when it is applied.
   * @param callback - see {@link ProposalCallback}. Etcd's reasons: `requestTooLarge`, `tooManyRequests`, `timeout`,
   *   `noLeader`, `stopped`, and any error from applying the request.
   */
  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner,
    caller?: Caller,
  ): void;

  /**
   * Calls back when the store shows everything that was committed before this call (a linearizable read may then be
   * served from it). Calls made in one turn of the loop share one confirmation; no call waits for the disk.
   * Reasons: `timeout`, `stopped`.
   */
  readIndex(callback: ReadCallback, owner?: RequestOwner, timeout?: ReadTimeout): void;

  /** A positive ID for a new lease. Another member may choose the same ID, which makes the later grant fail. */
  nextLeaseId(): bigint;

  /**
   * Renews a lease synchronously if this member holds a valid leader lease.
   *
   * @returns the TTL in seconds, 0 if the lease does not exist, or undefined if the caller must use {@link renewLease}.
   */
  tryRenewLease(leaseId: bigint): number | undefined;

  /**
   * Renews a lease on the primary lessor without a Raft proposal; calls back with its TTL in seconds. Reasons:
   * `leaseNotFound`, `noLeader`, `timeout`, `stopped`.
   *
   * @param stream - the renewals of one stream never wait for those of another. None waits for a leader after its end.
   */
  renewLease(leaseId: bigint, callback: RenewCallback, stream?: RequestOwner): void;

  /**
   * The remaining TTL of a lease according to the leader. Rejects with `leaseNotFound`, `noLeader`, `timeout`,
   * `stopped`.
   */
  leaseTimeToLive(leaseId: bigint, withKeys: boolean): Promise<LeaseRemaining>;

  readonly changes: MembershipChanges;
  readonly waiterKeys: WaiterKeys;

  /** Whether the transport currently reaches a peer. */
  isConnectedTo(peerId: bigint): boolean;

  /** The other members, also before a joining member has received the membership. */
  knownPeers(): ClusterMember[];

  /** The state of the connections with a peer; undefined for an unknown peer. */
  peerLink(peerId: bigint): PeerLink | undefined;

  /** Metrics of the traffic to and from peers. */
  readonly peerMetrics: PeerTransport["metrics"];

  /** Empty unless this member is the leader. */
  readonly catchUps: readonly FollowerCatchUp[];

  /**
   * Transfers leadership to a voter and resolves when that member is the leader. Rejects with `notLeader`,
   * `badLeaderTransferee`, `timeoutLeaderTransfer`.
   */
  moveLeader(target: bigint): Promise<void>;

  /** Starts an election without waiting for the election timeout. */
  campaign(): void;

  /**
   * For a program that runs several members and has seen the leader's process exit. Requests then wait for the next
   * leader, instead of being forwarded to the dead leader and lost until the election timeout.
   */
  forgetLeader(): void;

  /** Registers the peer endpoints on the peer listener. Call it once. */
  registerPeerEndpoints(server: PeerServer): void;

  readonly dataDir: DataDirStatus;

  /** The lifecycle state and callbacks. */
  readonly lifecycle: MemberLifecycle;

  /** Called on every change of leader or of readiness; returns the unsubscribe function. */
  onLeadershipChange(callback: () => void): () => void;

  /**
   * Transfers leadership to another voter if this member is the leader. Call it at shutdown before draining clients, so
   * that they find a leader when they reconnect. {@link stop} also calls it. Never rejects.
   */
  transferLeadership(): Promise<void>;

  /** Shuts down in etcd's order: reject new requests, drain pending proposals, fsync, close files. Idempotent. */
  stop(): Promise<void>;
}

/** All voters have this member's data, a majority has it, a majority has other data, or no data has a majority. */
export type Standing = "unanimous" | "confirmed" | "outvoted" | "undecided";

/**
 * If any peer differs, a majority has the hash of the copy (`confirmed`), another one (`outvoted`), or none (`disputed`).
 * `uncompared`: every request to a peer failed.
 */
export type CopyOutcome = "uncompared" | "undisputed" | "confirmed" | "disputed" | "outvoted";

/** How far a copy of a member's data was compared with the peers. */
export interface CopyCoverage {
  /** A peer has hashed its data at the revision of the copy, or there is no peer. */
  readonly isCompared: boolean;
  /** The revision up to which the member was compared with a peer. A cached hash precedes the copy. */
  readonly comparedRevision?: number | undefined;
}

/** The rows of this member contradicted the last snapshot that it received. */
export interface SnapshotConflict {
  readonly senderId: bigint;
  /** Those rows were no unverified copy. */
  readonly wasVerified: boolean;
}

export type PeerResponses = readonly HashResponse<PeerTarget>[];

export interface DataIntegrity {
  /** False while the database comes from a snapshot that no second member has confirmed. */
  readonly isVerified: boolean;
  /** The database is unverified only because its witnesses are large upstream members, which have not cached a hash yet. */
  readonly isVerificationDeferred: boolean;
  /** The members whose hash differs from that of the unverified database. */
  readonly disputingIds: readonly bigint[];
  readonly snapshotConflict: SnapshotConflict | undefined;
  /** Running peers with which this member exchanges no Raft messages, because their history differs. */
  readonly isolatedMemberIds: readonly bigint[];
  /** Requests the peers' hashes for {@link compare}. Call it when the copy begins, before a compaction can overtake it. Never rejects. */
  requestHashes(revisions: Omit<KeyValueHash, "hash">): Promise<PeerResponses>;
  /** Compares the hash of a copy of this member's data with the reachable peers. */
  compare(hash: KeyValueHash, responses?: PeerResponses): Promise<CopyCoverage & { readonly outcome: CopyOutcome }>;
  /** Runs a corruption check now, and raises the CORRUPT alarm if it fails. */
  check(): Promise<void>;
}

/** See background/data-dir-monitor.ts. */
export interface DataDirStatus {
  /** A member with a problem fails its readiness checks. */
  readonly problem: DataDirProblem | undefined;
  /** The files are displaced, and no peer leads a quorum. */
  readonly mayBeLastCopy: boolean;
}
