/**
 * The running member: constructs the components bottom-up and orders their startup and shutdown.
 *
 *     start   state (leases, store, alarms) ► Raft, peers ► replay ► leader ► publish own attributes ► ready
 *     stop    transfer leadership ► reject new requests ► drain pending proposals ► peers, Raft, WAL ► backend
 *
 * A member whose files may belong to another process closes them without writing; see background/data-dir-monitor.ts.
 */
import { type AlarmStore, AlarmType } from "../alarm/alarm-store.ts";
import type { AuthStore } from "../auth/auth-store.ts";
import type { Caller } from "../auth/caller.ts";
import type { Histogram } from "../base/histogram.ts";
import type { Lessor } from "../lease/lessor.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { formatMinor, formatVersion } from "../membership/version.ts";
import type { Store } from "../mvcc/store.ts";
import type { LeaseRemaining } from "../peer/handlers.ts";
import type { PeerLink } from "../peer/peer.ts";
import type { PeerServer } from "../peer/server.ts";
import type { Platform } from "../platform/platform.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { Backend } from "../storage/backend/backend.ts";
import type { SnapMetrics } from "../storage/snap/snap-metrics.ts";
import { EtcdError } from "../wire/errors.ts";
import type { RequestKind } from "../wire/hot/raft-request.ts";
import { AppliedLog } from "./apply/applied-log.ts";
import { Applier } from "./apply/applier.ts";
import { EntryApplier } from "./apply/entry-applier.ts";
import { MembershipApplier } from "./apply/membership-applier.ts";
import { type MemberState, persistsCheckpoints } from "./apply/state.ts";
import type { Passwords } from "./auth/passwords.ts";
import { ClusterComponents } from "./cluster/cluster-components.ts";
import { FirstPublication } from "./cluster/identity/first-publication.ts";
import { knownPeers } from "./cluster/initial-members.ts";
import { Leadership } from "./cluster/leadership.ts";
import { ProgressMonitor } from "./cluster/progress-monitor.ts";
import { Publication } from "./cluster/publication.ts";
import { SnapshotInstall } from "./cluster/snapshots/snapshot-install.ts";
import { isStorageAheadOfCluster, storageVersion } from "./cluster/version-monitor.ts";
import { Applied } from "./consensus/applied.ts";
import { Consensus } from "./consensus/consensus.ts";
import { advanceFirstElection } from "./consensus/first-election.ts";
import type { MemberContext } from "./consensus/member-context.ts";
import { RequestIds } from "./consensus/ids.ts";
import { RaftLoop } from "./consensus/raft-loop.ts";
import { RaftView } from "./consensus/raft-node.ts";
import { ReadyScheduler } from "./consensus/ready-scheduler.ts";
import type { Bootstrapped } from "./contract/bootstrapped.ts";
import type { CompactionMetrics } from "./contract/compaction-metrics.ts";
import { type MemberConfig, requestTimeoutMs } from "./contract/config.ts";
import { EventLog } from "./contract/event-log.ts";
import { MemberLifecycle } from "./contract/lifecycle.ts";
import { DifferentDataError } from "./contract/start-error.ts";
import type {
  DiskStallCounters,
  Member,
  MemberCounters,
  MembershipChanges,
  ProposalCallback,
  RaftState,
  ReadCallback,
  ReadTimeout,
  RenewCallback,
  SpaceQuota,
  SpaceUsage,
  RequestOwner,
} from "./contract/member.ts";
import type { WalMetrics } from "./contract/wal-metrics.ts";
import { Background } from "./background/background.ts";
import { SpaceAlarm } from "./background/space-alarm.ts";
import type { SpaceCounters, SpaceGate } from "./contract/space.ts";
import type { RequestDurations } from "./contract/request-durations.ts";
import { SpaceComponents } from "./space/space-components.ts";
import { VolumeMonitor } from "./space/volume-monitor.ts";
import { ClusterRecorder } from "./statistics/cluster-recorder.ts";

export class EtcdMember implements Member {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly committedLog: AppliedLog;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly backend: Backend;
  readonly alarms: AlarmStore;
  readonly auth: AuthStore;
  readonly passwords: Passwords;
  readonly membership: Membership;
  readonly quota: SpaceQuota;
  readonly requestTimeoutMs: number;
  readonly raft: RaftState;
  readonly applyAhead: Member["applyAhead"];
  readonly walMetrics: WalMetrics;
  readonly lifecycle: MemberLifecycle;
  readonly events: EventLog;
  readonly dataDir: Member["dataDir"];
  readonly integrity: Member["integrity"];
  /** Called when {@link stop} has closed the WAL and the database. */
  onClosed: (() => void) | undefined = undefined;

  readonly #base: MemberContext;
  readonly #consensus: Consensus;
  readonly #leaseIds: RequestIds;
  readonly #space: SpaceComponents;
  readonly #cluster: ClusterComponents;
  readonly #background: Background;
  readonly #leadership: Leadership;
  readonly #install: SnapshotInstall;
  readonly #publication: Publication;
  readonly #entries: EntryApplier;
  readonly #loop: RaftLoop;
  #stopped: Promise<void> | undefined;
  #shutdownTransfer: { readonly term: number; readonly done: Promise<void> } | undefined;

  constructor(config: MemberConfig, platform: Platform, bootstrapped: Bootstrapped, state: MemberState) {
    const { clock } = platform;
    const { memberId, storage } = bootstrapped;
    const { backend, membership, lessor, alarms, quota } = state;
    const log = platform.log.withCaller("server/etcd-member.ts");
    this.config = config;
    this.platform = platform;
    this.memberId = memberId;
    this.clusterId = bootstrapped.clusterId;
    this.store = state.store;
    this.lessor = lessor;
    this.backend = backend;
    this.alarms = alarms;
    this.auth = state.auth;
    this.passwords = state.passwords;
    this.membership = membership;
    this.quota = quota;
    this.requestTimeoutMs = requestTimeoutMs(config);
    this.walMetrics = bootstrapped.walMetrics;
    this.events = new EventLog(clock);

    const lifecycle = new MemberLifecycle(clock, log);
    const applied = new Applied(clock, storage.snapshot().metadata);
    const scheduler = new ReadyScheduler(clock, () => this.#loop.runCycle());
    const consensus = new Consensus({
      config,
      platform,
      log,
      memberId,
      storage,
      backend,
      wal: bootstrapped.wal,
      applied,
      lifecycle,
      scheduler,
    });
    const base = { config, platform, log, events: this.events, bootstrapped, lifecycle, applied, scheduler, consensus };
    // Even without a reserve for the database, the segments that are kept for a follower must not fill the volume.
    const reserveBytes = Math.max(0, config.space.volumeReserveBytes);
    const walVolume = new VolumeMonitor(platform.disk, bootstrapped.dirs.walDir, log, reserveBytes);
    const cluster = new ClusterComponents({ base, state, walVolume });
    const { peers, ownVersion, versions, leaseRequests, catchUp } = cluster;
    const background = new Background({ base, state, leaseRequests, catchUp });
    const { snapshotter, leases, dataDir } = background;
    const leadership = new Leadership({ base, lessor, leases, peers, versions });
    leadership.onChange(() => leaseRequests.leaderChanged());
    const spaceAlarm = new SpaceAlarm({ memberId, alarms, quotaBytes: quota.limitBytes, log, consensus });
    this.committedLog = new AppliedLog(base, state.consistentIndex);
    const entries = new EntryApplier({
      base,
      committedLog: this.committedLog,
      consistentIndex: state.consistentIndex,
      applier: new Applier({ ...state, clock }),
      membershipApplier: new MembershipApplier({
        membership,
        log,
        snapshotter,
        discardsV2Keys: config.skipsV2KeysCheck,
      }),
      peers,
      leadership,
      waiterKeys: cluster.waiterKeys,
      quota,
      spaceAlarm,
    });
    const publication = new Publication({
      config,
      memberId,
      clusterId: this.clusterId,
      membership,
      consensus,
      lifecycle,
      log,
    });
    const install = new SnapshotInstall({ base, state, snapshotter, peers, publication, verified: cluster.verified });
    this.#loop = new RaftLoop({ base, entries, peers, leadership, snapshotter, dataDir, snapshots: install });
    dataDir.isWalStalled = () => this.#loop.diskStall.isStalled && consensus.ahead.lead > 0;
    this.dataDir = dataDir;
    this.lifecycle = lifecycle;
    this.integrity = cluster.integrity;
    this.raft = new RaftView(consensus.node, consensus.ahead, applied, membership);
    // The applied index moves after the callback of the entry's proposal.
    this.applyAhead = {
      responseDelay: (requestBytes) => consensus.pacer.delay(applied.index + 1, requestBytes),
      whenDurable: () => consensus.pacer.whenDurable(applied.index + 1),
      noteWatchRead: () => consensus.ahead.noteWatchRead(),
    };
    this.#base = base;
    this.#consensus = consensus;
    this.#leaseIds = RequestIds.fromTime(memberId, clock.now());
    this.#cluster = cluster;
    this.#background = background;
    this.#leadership = leadership;
    this.#space = new SpaceComponents({ base, state, spaceAlarm, spaceUsage: background.usage, walVolume });
    catchUp.spaceOf = (id) => this.#space.peers.lastReportOf(id);
    this.#entries = entries;
    this.#install = install;
    this.#publication = publication;
    const recorder = new ClusterRecorder(this);
    leadership.onChange(() => recorder.noteLeader());
    entries.onClusterChange = () => recorder.noteEntry();
    install.onInstalled = () => {
      recorder.skipChanges();
      cluster.waiterKeys.onEntriesSkipped?.();
    };
    lifecycle.onEnd = () => this.#cancelPendingWork();
    // A crash may have interrupted the snapshot that a downgrade forces.
    if (isStorageAheadOfCluster(backend, membership)) snapshotter.force();
    versions.isLogReady = () => !snapshotter.isDue;
    snapshotter.onSaved = () => versions.check();
    membership.onVersionChange = () => {
      lessor.persistCheckpoints = persistsCheckpoints(config, membership);
      ownVersion.noteDowngrade();
      lifecycle.nextIteration(() => versions.check());
    };
  }

  /** Starts the timers and the Raft loop. */
  run(): void {
    const { config, lifecycle } = this.#base;
    const { clock, failpoints } = this.platform;
    const { clusterVersion } = this.membership;
    this.#base.log.info("starting etcd server", {
      "local-member-id": formatId(this.memberId),
      "local-server-version": this.serverVersion,
      "cluster-id": formatId(this.clusterId),
      "cluster-version": clusterVersion === undefined ? "to_be_decided" : formatMinor(clusterVersion),
    });
    lifecycle.every(config.heartbeatIntervalMs, () => this.#loop.tick());
    this.#cluster.start();
    this.#space.start();
    this.#background.dataDir.start();
    const { peers, history } = this.#cluster;
    new ProgressMonitor({ base: this.#base, peers, install: this.#install, diskStall: this.#loop.diskStall }).start();
    advanceFirstElection({ config, clock, node: this.#consensus.node, peers, lifecycle });
    const serve = (): void => {
      lifecycle.becomeReady();
      this.#leadership.notifyListeners();
    };
    const first = new FirstPublication({ base: this.#base, membership: this.membership, history });
    const publish = (): void => first.whenAllowed(() => this.#publication.begin(serve));
    const before = failpoints?.beforePublishing?.pass();
    if (before === undefined) publish();
    else void before.then(() => lifecycle.unlessStopping(publish));
    this.#base.scheduler.schedule();
  }

  /**
   * The initial corruption check.
   *
   * @throws {DifferentDataError} if this member's data differs from its peers'.
   */
  async checkBeforeStart(hasRunBefore: boolean): Promise<void> {
    const { corruption } = this.#cluster;
    if (!hasRunBefore) return;
    if (this.config.initialCorruptCheck) return void (await corruption.beforeStart());
    // The alarm's member ID is unreliable: a corrupt leader raises it for its followers.
    if (!this.alarms.isRaised(AlarmType.Corrupt) || (await this.compareWithVoters()) !== "outvoted") return;
    throw new DifferentDataError(`the data of ${formatId(this.memberId)} differs from that of a majority`, true);
  }

  async compareWithVoters(): ReturnType<Member["compareWithVoters"]> {
    try {
      return await this.#cluster.corruption.beforeStart();
    } catch (error) {
      if (!(error instanceof DifferentDataError)) throw error;
      const advice = "compare `etcdctl endpoint hashkv --cluster`, and replace the member whose data is wrong";
      if (!error.isOutvoted) this.#base.log.error("the data of the members differs", { error, advice });
      return error.isOutvoted ? "outvoted" : "undecided";
    }
  }

  get changes(): MembershipChanges {
    return this.#cluster.changes;
  }

  get waiterKeys(): Member["waiterKeys"] {
    return this.#cluster.waiterKeys;
  }

  get isReady(): boolean {
    return this.lifecycle.isReady;
  }

  get serverVersion(): string {
    return formatVersion(this.#cluster.ownVersion.current);
  }

  get storageVersion(): string | undefined {
    const version = storageVersion(this.backend);
    return version === undefined ? undefined : formatVersion(version);
  }

  get counters(): MemberCounters {
    const { proposals, reads } = this.#consensus;
    const { changes } = this.#cluster;
    return {
      leaderChanges: this.#leadership.changes,
      proposalsCommitted: this.raft.commitIndex,
      proposalsApplied: this.raft.appliedIndex,
      proposalsPending: proposals.count,
      proposalsFailed: proposals.failed,
      diskWaitMs: this.#loop.diskStall.waitingTicks * this.config.heartbeatIntervalMs,
      slowApplies: this.#entries.slow,
      heartbeatsLate: this.#loop.heartbeats.late,
      heartbeatGapMs: this.#loop.heartbeats.longestGapMs,
      slowReadIndexes: reads.slow,
      readIndexesFailed: reads.failed,
      leaseExpired: this.#background.leases.expired,
      snapshotsSaved: this.#background.snapshotter.saved,
      snapshotsInstalling: this.#install.isInstalling ? 1 : 0,
      learnersPromoted: changes.promoted,
      learnerPromotionFailures: changes.promotionFailures,
    };
  }

  get spaceGate(): SpaceGate {
    return this.#space.gate;
  }

  get prefixQuotas(): Member["prefixQuotas"] {
    return this.#space.prefixQuotas;
  }

  get spaceCounters(): SpaceCounters {
    return this.#space.counters;
  }

  get peerMetrics(): Member["peerMetrics"] {
    return this.#cluster.peers.metrics;
  }

  get catchUps(): Member["catchUps"] {
    return this.#cluster.catchUp.followers;
  }

  get spaceUsage(): SpaceUsage {
    return this.#background.usage;
  }

  get diskStalls(): DiskStallCounters {
    return this.#loop.diskStall.counters;
  }

  get snapMetrics(): SnapMetrics {
    return this.#background.snapshotter.metrics;
  }

  get compactionMetrics(): CompactionMetrics {
    return this.#background.compactions.metrics;
  }

  get applyDurations(): ReadonlyMap<string, Histogram> {
    return this.#entries.durations.toMap();
  }

  get requestDurations(): RequestDurations {
    return this.#consensus.proposals.durations;
  }

  get writeTimeline(): Member["writeTimeline"] {
    return this.#consensus.proposals.timeline;
  }

  isConnectedTo(peerId: bigint): boolean {
    return this.#cluster.peers.activeSince(peerId) !== undefined;
  }

  knownPeers(): ClusterMember[] {
    return knownPeers(this.#base.bootstrapped);
  }

  peerLink(peerId: bigint): PeerLink | undefined {
    return this.#cluster.peers.link(peerId);
  }

  raftStatus(): RaftStatus {
    return this.#consensus.node.status();
  }

  whenReady(): Promise<void> {
    return this.lifecycle.whenReady();
  }

  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner,
    caller?: Caller,
  ): void {
    if (this.#consensus.isSuspended) return callback(new EtcdError("noLeader"), undefined);
    this.#consensus.propose(kind, request, callback, owner, caller);
  }

  readIndex(callback: ReadCallback, owner?: RequestOwner, timeout?: ReadTimeout): void {
    if (this.#consensus.isSuspended) return callback(new EtcdError("noLeader"));
    this.#consensus.readIndex(callback, owner, timeout);
  }

  nextLeaseId(): bigint {
    return BigInt.asUintN(63, this.#leaseIds.toBigInt(this.#leaseIds.next()));
  }

  tryRenewLease(leaseId: bigint): number | undefined {
    return this.#background.leases.tryRenew(leaseId);
  }

  renewLease(leaseId: bigint, callback: RenewCallback, stream?: RequestOwner): void {
    this.#background.leases.renew(leaseId, callback, stream);
  }

  leaseTimeToLive(leaseId: bigint, withKeys: boolean): Promise<LeaseRemaining> {
    return this.#cluster.leaseRequests.timeToLive(leaseId, withKeys);
  }

  moveLeader(target: bigint): Promise<void> {
    return this.#cluster.transfer.move(target, this.requestTimeoutMs);
  }

  campaign(): void {
    this.#consensus.report((node) => node.campaign());
  }

  forgetLeader(): void {
    this.#consensus.report((node) => node.forgetLeader());
  }

  registerPeerEndpoints(server: PeerServer): void {
    this.#cluster.register(server, this.#background.leases);
    this.#space.register(server);
  }

  onLeadershipChange(callback: () => void): () => void {
    return this.#leadership.onChange(callback);
  }

  async transferLeadership(): Promise<void> {
    await this.#background.dataDir.checkBeforeStop();
    const { term } = this.raft;
    // Try once per term; a failed transfer is not retried.
    if (this.#shutdownTransfer?.term !== term) {
      this.#shutdownTransfer = { term, done: this.#cluster.transfer.beforeStop(this.requestTimeoutMs) };
    }
    return this.#shutdownTransfer.done;
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    const { lifecycle } = this.#base;
    if (!lifecycle.hasFailed) {
      // The member may have been re-elected while its clients were being drained.
      if (this.#shutdownTransfer === undefined || this.raft.isLeader) await this.transferLeadership();
      lifecycle.beginStop();
      await this.#consensus.drain();
      lifecycle.end();
    }
    await this.#background.dataDir.checkBeforeStop();
    await this.passwords.close();
    await this.#background.settled();
    await this.#cluster.stop();
    await this.#loop.stop();
    await this.#base.bootstrapped.wal.close();
    await this.backend.close().finally(this.onClosed);
  }

  #cancelPendingWork(): void {
    this.#background.stop();
    this.#space.stop();
    this.#cluster.versions.stop();
    this.#consensus.failAll("stopped");
    this.#base.applied.failAll("stopped");
  }
}
