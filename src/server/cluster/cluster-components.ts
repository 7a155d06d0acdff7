/**
 * Constructs the components that deal with peers: the transport, requests to the leader, reconfiguration, outgoing
 * snapshots and version agreement.
 */
import { failpointsOff } from "../../base/failpoints.ts";
import { isPublished } from "../../membership/member.ts";
import type { PeerClient } from "../../peer/client.ts";
import { registerHandlers } from "../../peer/handlers.ts";
import { registerHistoryHandler } from "../../peer/history-handler.ts";
import type { PeerServer } from "../../peer/server.ts";
import { registerWaiterHandler } from "../../peer/waiter-handler.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { requestTimeoutMs } from "../contract/config.ts";
import type { LeaseExpiry } from "../background/lease-expiry.ts";
import { noCall } from "../contract/member.ts";
import { WalCatchUp, type WalCatchUpParts } from "./catch-up/wal-catch-up.ts";
import { CorruptionCheck } from "./integrity/corruption-check.ts";
import { MemberIntegrity } from "./integrity/data-integrity.ts";
import { HistoryCheck } from "./identity/history-check.ts";
import { knownPeers } from "./initial-members.ts";
import { LeaderRequests } from "./leader-requests.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import { LeaseRequests } from "./lease-requests.ts";
import { createPeerClient } from "./peer-client.ts";
import { refusesConnections } from "./peer-dial.ts";
import { Reconfiguration } from "./reconfiguration.ts";
import { peerServices } from "./peer-services.ts";
import { OwnVersion } from "./own-version.ts";
import { waitForInstallation } from "./snapshots/installation-wait.ts";
import { Peers } from "./peers.ts";
import { serverVersionsOf } from "./server-versions.ts";
import { SnapshotSource } from "./snapshots/snapshot-source.ts";
import { PeerHashes } from "./integrity/peer-hashes.ts";
import { UnverifiedDatabase } from "./snapshots/unverified-database.ts";
import { SnapshotVerifier } from "./snapshots/snapshot-verifier.ts";
import { VerifiedState } from "./snapshots/verified-state.ts";
import { storageVersion, VersionMonitor } from "./version-monitor.ts";
import { WaiterDeletions } from "./waiter-deletions.ts";

export interface ClusterComponentsParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly walVolume: WalCatchUpParts["volume"];
}

export class ClusterComponents {
  readonly peers: Peers;
  readonly history: HistoryCheck;
  readonly snapshots: SnapshotSource;
  readonly catchUp: WalCatchUp;
  readonly verified: VerifiedState;
  readonly changes: Reconfiguration;
  readonly corruption: CorruptionCheck;
  readonly integrity: MemberIntegrity;
  readonly transfer: LeaderTransfer;
  readonly leaseRequests: LeaseRequests;
  readonly waiterKeys: WaiterDeletions;
  readonly ownVersion: OwnVersion;
  readonly versions: VersionMonitor;
  readonly #parts: ClusterComponentsParts;
  readonly #database: UnverifiedDatabase;
  readonly #client: PeerClient;
  /** Reuses only the connections of a recent check. An older connection may lead to the former owner of a URL. */
  readonly #historyClient: PeerClient;

  constructor(parts: ClusterComponentsParts) {
    const { config, platform, log, bootstrapped, consensus, lifecycle } = parts.base;
    const { state } = parts;
    const { clock, failpoints = failpointsOff } = platform;
    const { memberId, clusterId } = bootstrapped;
    const { membership, backend, lessor, store } = state;
    const { node } = consensus;
    const timeoutMs = requestTimeoutMs(config);
    this.#parts = parts;
    const client = createPeerClient(config, platform);
    this.#client = client;
    const isIsolated = (id: bigint): boolean => this.history.gate.isIsolated(id);
    const hashParts = { memberId, store, clock, log, requestTimeoutMs: timeoutMs };
    const hashes = new PeerHashes({ ...hashParts, clusterId, client, backend, leaderId: () => node.lead });
    const database = new UnverifiedDatabase({ ...parts, client, hashes, isIsolated });
    this.#database = database;
    this.verified = new VerifiedState(clock);
    const verifier = new SnapshotVerifier({
      ...parts,
      verified: this.verified,
      client,
      hashes,
      database,
      isIsolated,
      isolate: (id, difference) => this.history.isolate(id, difference),
    });
    const quotaBytes = state.quota.limitBytes;
    this.snapshots = new SnapshotSource({ backend, clock, log, memberId, quotaBytes });
    const receivedBytes = (id: bigint): number => this.peers.metrics.of(id).receivedBytes;
    this.catchUp = new WalCatchUp({ base: parts.base, backend, quotaBytes, volume: parts.walVolume, receivedBytes });
    node.useCompactedLog(this.catchUp);
    this.#historyClient = createPeerClient(config, platform);
    this.history = new HistoryCheck({
      ...parts,
      client: this.#historyClient,
      hashes,
      urlsOf: (id) => this.peers.urlsOf(id),
      linkOf: (id) => this.peers.link(id),
      release: (message, isIncoming, isAdmitted) => this.peers.release(message, isIncoming, isAdmitted),
    });
    consensus.canSendTo = (id) => this.history.gate.isOpen(id);
    const peers = new Peers({
      filter: this.history,
      config,
      platform,
      memberId,
      clusterId,
      membership,
      snapshotDirectory: bootstrapped.dirs.snapDir,
      checkDatabase: async (path, index, senderId) => {
        await waitForInstallation(parts.base);
        return verifier.verifyReceived(path, index, senderId);
      },
      ownVersion: () => this.ownVersion.current,
      snapshots: this.snapshots,
      handlers: {
        receive: (message) => consensus.receive(message),
        streamOpened: (id, leaderLeaseMs) => consensus.leaderLoss.streamOpened(id, leaderLeaseMs),
        streamEnded: (id) =>
          consensus.leaderLoss.streamEnded(id, () => refusesConnections(config, platform, this.peers.urlsOf(id))),
        isRemoved: (id) => membership.isRemoved(id),
        reportUnreachable: (id) => consensus.report(() => node.reportUnreachable(id)),
        reportSnapshot: (id, ok) => consensus.report(() => node.reportSnapshot(id, ok)),
        removedFromCluster: (id) => void this.history.removal.reportedBy(id),
        isUnstarted: (id) => this.history.isUnstarted(id),
        posted: (id, statesUnstarted) => this.history.usedId.posted(id, statesUnstarted),
      },
    });
    this.peers = peers;
    this.ownVersion = new OwnVersion({
      requested: config.requestedVersion,
      storage: storageVersion(backend),
      membership,
      upstreamVersion: (id) => peers.upstreamVersion(id),
    });
    const leaderRequests = new LeaderRequests({
      membership,
      clock,
      timeoutMs,
      leaderId: () => node.lead,
      isStopping: () => lifecycle.isStopping,
    });
    this.leaseRequests = new LeaseRequests({ lessor, consensus, leaderRequests, client, clock, timeoutMs, failpoints });
    this.waiterKeys = new WaiterDeletions({ base: parts.base, membership, client });
    this.transfer = new LeaderTransfer({
      node,
      membership,
      peers,
      clock,
      log,
      heartbeatIntervalMs: config.heartbeatIntervalMs,
      schedule: () => parts.base.scheduler.schedule(),
      isStopping: () => lifecycle.isStopping,
    });
    const checkParts = {
      ...hashParts,
      hashes,
      membership,
      isVerified: () => database.isVerified,
      // An old machine may respond at the URL of a member that has not started yet. After a restore, none has.
      mayHaveOtherHistory: (id: bigint) =>
        isIsolated(id) || (isPublished(membership.member(memberId)) && !isPublished(membership.member(id))),
    };
    this.corruption = new CorruptionCheck({ ...checkParts, sharesHistory: () => this.history.sharesHistory() });
    this.integrity = new MemberIntegrity({
      ...checkParts,
      isVerificationDeferred: () => database.isDeferred,
      disputingIds: () => database.disputingIds,
      snapshotConflict: () => verifier.conflict,
      isolatedMemberIds: () => this.history.isolated.runningIds,
      proposeAlarm: (request) => consensus.propose("alarm", request, () => undefined, noCall),
    });
    this.changes = new Reconfiguration({
      memberId,
      clusterId,
      strict: config.strictReconfigCheck,
      node,
      membership,
      peers,
      client,
      leaderRequests,
      clock,
      log,
      requestTimeoutMs: timeoutMs,
      waitApplied: () => consensus.whenApplied(),
      propose: (change, callback, owner, asLeader) => consensus.proposeConfChange(change, callback, owner, asLeader),
    });
    this.versions = new VersionMonitor({
      memberId,
      membership,
      backend,
      clock,
      log,
      own: this.ownVersion,
      downgradeCheckTimeMs: config.downgradeCheckTimeMs,
      isLeader: () => node.isLeader,
      serverVersions: () => serverVersionsOf({ membership, memberId, client, log, timeoutMs }),
      propose: (kind, request, callback) => consensus.proposeAsLeader(kind, request, callback),
    });
  }

  /** Dials the peers, including the members of a cluster that is being joined, and starts the corruption checks. */
  start(): void {
    const { config, bootstrapped, consensus } = this.#parts.base;
    this.peers.start(knownPeers(bootstrapped));
    this.#database.start();
    this.history.start();
    this.corruption.startPeriodic({
      intervalMs: config.corruptCheckTimeMs,
      compactionIntervalMs: config.compactHashCheckTimeMs,
      isLeader: () => consensus.node.isLeader,
      readIndex: () => consensus.confirmRead(),
      proposeAlarm: (request) => consensus.propose("alarm", request, () => undefined, noCall),
    });
  }

  /** Registers the handlers of the peer listener. */
  register(server: PeerServer, leases: LeaseExpiry): void {
    const { bootstrapped, log, platform, consensus, config } = this.#parts.base;
    const { state } = this.#parts;
    const { changes, ownVersion } = this;
    const leaseParts = { leases, leaseRequests: this.leaseRequests };
    const { promotesOnRequest } = config;
    const { memberId, clusterId } = bootstrapped;
    const { clock } = platform;
    this.peers.register(server);
    registerHistoryHandler(server, (index) => this.history.report(index));
    const bodyBytesMax = 2 * config.maxRequestBytes;
    registerWaiterHandler(server, { clusterId, bodyBytesMax, decide: (request) => this.waiterKeys.decide(request) });
    registerHandlers(
      server,
      peerServices({
        memberId,
        clusterId,
        log,
        clock,
        promotesOnRequest,
        state,
        ownVersion,
        consensus,
        changes,
        database: this.#database,
        ...leaseParts,
      }),
    );
  }

  async stop(): Promise<void> {
    this.corruption.stop();
    this.verified.drop();
    this.#client.close();
    this.#historyClient.close();
    await this.peers.stop();
  }
}
