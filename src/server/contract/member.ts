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
import type { Lessor } from "../../lease/lessor.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Store } from "../../mvcc/store.ts";
import type { UsageSummary } from "../../mvcc/usage/summary.ts";
import type { Growth } from "../../mvcc/usage/growth.ts";
import type { UsageReport } from "../../mvcc/usage/usage.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { LeaseRemaining } from "../../peer/handlers.ts";
import type { PeerServer } from "../../peer/server.ts";
import type { PeerTransport } from "../../peer/transport.ts";
import type { EtcdError } from "../../wire/errors.ts";
import type { ApplyResult } from "./apply-result.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { MemberConfig } from "./config.ts";
import type { CompactionMetrics } from "./compaction-metrics.ts";
import type { SpaceCounters, SpaceGate } from "./space.ts";
import type { MemberLifecycle } from "./lifecycle.ts";
import type { RequestDurations } from "./request-durations.ts";
import type { WalMetrics } from "./wal-metrics.ts";
import type { WriteTimeline } from "./write-timeline.ts";
import type { RaftStatus } from "../../raft/status.ts";
import type { SnapMetrics } from "../../storage/snap/snap-metrics.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";

/**
 * Receives the outcome of a proposal, exactly once. If the proposal is rejected up front, this may be before `propose`
 * returns. A committed entry is applied even if its client has gone. `error` is set if the request was rejected, if its
 * outcome is unknown (`timeout`, `stopped`), or if applying it failed; otherwise `result` is set.
 */
export type ProposalCallback = (error: EtcdError | undefined, result: ApplyResult | undefined) => void;

/** Called exactly once, possibly before `readIndex` has returned: the store then shows everything committed before the call. */
export type ReadCallback = (error: EtcdError | undefined) => void;

/**
 * The call that waits for a read or a proposal. Once it is cancelled, the next tick fails the request with
 * `contextCanceled`, unless it is a proposal that Raft already has.
 */
export interface RequestOwner {
  readonly cancelled: boolean;
}

/** What raft knows on this member right now. */
export interface RaftState {
  readonly term: number;
  /** 0n while there is none. */
  readonly leaderId: bigint;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly commitIndex: number;
  /** Invariant: appliedIndex <= commitIndex. */
  readonly appliedIndex: number;
  /** Term of the entry at `appliedIndex`. */
  readonly appliedTerm: number;
}

/** A snapshot of the member's counters; they only grow unless named a gauge. For the metrics endpoint. */
export interface MemberCounters {
  readonly leaderChanges: number;
  readonly proposalsCommitted: number;
  readonly proposalsApplied: number;
  /** Gauge. */
  readonly proposalsPending: number;
  readonly proposalsFailed: number;
  readonly slowApplies: number;
  /** Heartbeats that left later than twice their interval after the last. */
  readonly heartbeatsLate: number;
  /** Gauge: longest time between two heartbeats to one member since this one leads; 0 when it does not. */
  readonly heartbeatGapMs: number;
  readonly slowReadIndexes: number;
  readonly readIndexesFailed: number;
  readonly leaseExpired: number;
  readonly snapshotsSaved: number;
  /** Gauge: 1 while a snapshot that the leader sent is taken into use. */
  readonly snapshotsInstalling: number;
  /** Learners made voters by this member as the leader. */
  readonly learnersPromoted: number;
  /** Promotions that this member rejected as the leader, or that failed, by error message. */
  readonly learnerPromotionFailures: ReadonlyMap<string, number>;
}

/** Counters of WAL stalls and of the leader's reactions. */
export interface DiskStallCounters {
  /** Stalls noticed, whatever this member was. */
  readonly stalls: number;
  /** Handovers begun because of one. */
  readonly handovers: number;
  readonly resignations: number;
}

/** Receives the result of a lease renewal: the new TTL. */
export type RenewCallback = (error: EtcdError | undefined, ttlSeconds: number) => void;

/** Password hashing, which is deliberately slow and runs off the event loop. */
export interface PasswordWork {
  /** @throws {EtcdError} by rejection: `passwordTooLong`, `tooManyRequests`, `stopped`. */
  hash(password: string): Promise<string>;
  /** @param hash - as stored; undefined takes the same time and is never right. @param name - whose it is. */
  matches(password: string, hash: string | undefined, name: string): Promise<boolean>;
  /** Ends it, and whatever waits for it. */
  close(): Promise<void>;
}

/** The space that the database may take. */
export interface SpaceQuota {
  /** Infinity when there is none. */
  readonly limitBytes: number;
}

/** What fills the database, by prefix; looked at every ten seconds. */
export interface SpaceUse {
  readonly growth: Growth;
  /** Undefined in the first moments. */
  readonly latest: UsageReport | undefined;
  /** Measures current usage, over several event loop iterations. */
  look(): Promise<UsageReport>;
  /**
   * The largest prefix, its growth, and the time until the quota is reached, for messages (`describeUsage`); undefined
   * as `latest`.
   */
  whatFills(): UsageSummary | undefined;
}

/** Changes of the cluster's members. All reject with an EtcdError. */
/** Awaited after the local checks of a change and before its proposal. It rejects the change by throwing. */
export type Authorize = () => Promise<void>;

export interface MembershipChanges {
  /** @returns the new member. */
  add(urls: readonly string[], isLearner: boolean, authorize?: Authorize): Promise<ClusterMember>;
  remove(id: bigint, authorize?: Authorize): Promise<void>;
  /** Replaces the peer URLs. */
  update(id: bigint, peerUrls: readonly string[], authorize?: Authorize): Promise<void>;
  /** Makes a learner a voter. @param token - of the caller, for the leader to check. @returns all members, as the leader knows them. */
  promote(id: bigint, token: string | undefined): Promise<readonly ClusterMember[]>;
}

export interface Member {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly raft: RaftState;
  readonly committedLog: CommittedLog;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly backend: Backend;
  readonly alarms: AlarmStore;
  readonly auth: AuthStore;
  readonly passwords: PasswordWork;
  readonly membership: Membership;
  readonly quota: SpaceQuota;
  readonly spaceUse: SpaceUse;
  /** Asked in front of {@link propose} about everything that stores data. */
  readonly spaceGate: SpaceGate;
  readonly spaceCounters: SpaceCounters;
  readonly counters: MemberCounters;
  readonly walMetrics: WalMetrics;
  readonly diskStalls: DiskStallCounters;
  readonly snapMetrics: SnapMetrics;
  readonly compactionMetrics: CompactionMetrics;
  /** Time of applying, in seconds: the key is etcd's operation, a blank, and `true` or `false` for its success. */
  readonly applyDurations: ReadonlyMap<string, Histogram>;
  readonly requestDurations: RequestDurations;
  readonly writeTimeline: WriteTimeline;

  /** Everything raft knows, copied; for reports. */
  raftStatus(): RaftStatus;

  /** The etcd version that this member reports; it changes with the cluster, see cluster/own-version.ts. */
  readonly serverVersion: string;
  /** Text of the storage version ("3.6.0"), or undefined if the database has none. */
  readonly storageVersion: string | undefined;
  /** True once attributes are published: client requests are served from here on. Never goes back except on stop. */
  readonly isReady: boolean;
  /** Settles when {@link isReady} becomes true; rejects when the member stops before. */
  whenReady(): Promise<void>;
  /**
   * Whether a majority of the cluster has equal data that differs from this member's. Unreachable members do not count.
   */
  isOutvoted(): Promise<boolean>;
  readonly integrity: DataIntegrity;

  /**
   * Proposes a request and calls back when it is applied locally.
   *
   * @param kind - which field of InternalRaftRequest the request is.
   * @param request - canonical bytes of that field's message; borrowed until the call returns (copied once, into the
   *   log entry).
   * @param caller - the authenticated caller; anonymous if absent. Applying it checks what the caller may do.
   * @param callback - see {@link ProposalCallback}. Etcd's reasons: `requestTooLarge`, `tooManyRequests`, `timeout`,
   *   `noLeader`, `stopped`, and whatever applying the request gives.
   */
  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    caller?: Caller,
    owner?: RequestOwner,
  ): void;

  /**
   * Calls `proceed` once the entry at `index` is applied. It is also called after a second, or if there are too many
   * waiters.
   */
  whenApplied(index: number, proceed: () => void): void;

  /**
   * Calls back when the store shows everything that was committed before this call (a linearizable read may then be
   * served from it). Calls made in one turn of the loop share one confirmation; no call waits for the disk.
   * Reasons: `timeout`, `stopped`.
   */
  readIndex(callback: ReadCallback, owner?: RequestOwner): void;

  /** A positive ID for a new lease. Another member may choose the same ID, which makes the later grant fail. */
  nextLeaseId(): bigint;

  /** Deadline of internal requests: 5 s + 2 election timeouts. */
  readonly requestTimeoutMs: number;

  /**
   * Renews a lease if that can be done within the call: this member leads for sure. @returns its TTL in seconds, 0 when there is
   * none with this id; undefined when it takes {@link renewLease}.
   */
  renewLeaseAtOnce(leaseId: bigint): number | undefined;

  /**
   * Renews a lease on the primary lessor without a Raft proposal; calls back with its TTL in seconds. Reasons:
   * `leaseNotFound`, `noLeader`, `timeout`, `stopped`.
   */
  renewLease(leaseId: bigint, callback: RenewCallback): void;

  /** What is left of a lease, as the leader knows it. Rejects with `leaseNotFound`, `noLeader`, `timeout`, `stopped`. */
  leaseTimeToLive(leaseId: bigint, withKeys: boolean): Promise<LeaseRemaining>;

  /** Changes of the cluster's members. */
  readonly changes: MembershipChanges;

  /** Counts of what goes to the other members and comes from them. */
  readonly peerMetrics: PeerTransport["metrics"];

  /**
   * Hands leadership to a voter and resolves when it leads.
   * Rejects with `notLeader`, `badLeaderTransferee`, `timeoutLeaderTransfer`.
   */
  moveLeader(target: bigint): Promise<void>;

  /** Stands for election now, not only when its election timeout is over. */
  campaign(): void;

  /**
   * For a program that runs several members and knows that the leader's process has ended: requests wait for the next leader
   * from now on, where they would go to the dead one until the election timeout and be lost.
   */
  forgetLeader(): void;

  /** Puts the endpoints for other members on the peer port. Once. */
  registerPeerEndpoints(server: PeerServer): void;

  /** The lifecycle state and callbacks. */
  readonly lifecycle: MemberLifecycle;

  /** Called on every change of leader or of readiness; returns the unsubscribe function. */
  onLeadershipChange(callback: () => void): () => void;

  /**
   * Gives leadership to another voter, if this member leads. Call it on the way down, while clients are still served: those who
   * are sent away afterwards find a leader. {@link stop} does it too. Never fails.
   */
  handOver(): Promise<void>;

  /** Shuts down in etcd's order: reject new requests, drain pending proposals, fsync, close files. Idempotent. */
  stop(): Promise<void>;
}

export interface DataIntegrity {
  /** False while the database comes from a snapshot that no second member has confirmed. */
  readonly isVerified: boolean;
  /** Members with which this member exchanges no Raft messages, because their history differs. */
  readonly isolatedMemberIds: readonly bigint[];
  /** Compares the hash of a copy of this member's data with the reachable peers. `outvoted`: a majority shares another hash. */
  compare(hash: KeyValueHash): Promise<"undisputed" | "disputed" | "outvoted">;
  /** Runs a corruption check now, and raises the CORRUPT alarm if it fails. */
  check(): Promise<void>;
}
