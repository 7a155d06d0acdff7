/**
 * This member's connections to its peers. Keeps the transport in sync with the membership, and routes outgoing messages
 * and snapshots.
 *
 * How long a peer has been connected decides whether a reconfiguration is safe, and whether a request that timed out
 * may have been lost in transit. Source: etcd server/etcdserver/cluster_util.go, server/etcdserver/server.go.
 */
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { formatVersion, minClusterVersion, type Version } from "../../membership/version.ts";
import type { PeerLink } from "../../peer/peer.ts";
import type { PeerServer } from "../../peer/server.ts";
import { PeerTransport } from "../../peer/transport.ts";
import type { PeerHandlers } from "../../peer/types.ts";
import type { Platform } from "../../platform/platform.ts";
import { type ConfChange, ConfChangeType, type Message, MessageType } from "../../wire/raft/types.ts";
import { leaderLeaseMs } from "../consensus/leader-lease.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { PeerGate } from "./identity/peer-gate.ts";
import { peerDial } from "./peer-dial.ts";
import type { SnapshotSource } from "./snapshots/snapshot-source.ts";

/** The dial timeout is the election timeout plus this margin, as in etcd. */
const DIAL_MARGIN_MS = 1_000;

/** Decides which messages pass; see history-check.ts. */
export interface MessageFilter {
  readonly gate: PeerGate;
  admits(incoming: Message): boolean;
  withholds(outgoing: Message): boolean;
  nonMemberDialed(peerId: bigint): void;
}

export interface PeersParts {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly membership: Membership;
  readonly snapshotDirectory: string;
  /** Rejects when the database of a received snapshot must not be installed. */
  readonly checkDatabase: (path: string, index: number, senderId: bigint) => void | Promise<void>;
  readonly ownVersion: () => Version;
  readonly snapshots: SnapshotSource;
  readonly handlers: PeerHandlers;
  readonly filter: MessageFilter;
}

export class Peers {
  /** The highest commit index in any message received. It can exceed the last index of the local Raft log. */
  reportedCommit = 0;
  readonly #parts: PeersParts;
  readonly #transport: PeerTransport;
  #isStopped = false;

  constructor(parts: PeersParts) {
    const { config, platform, memberId, clusterId, snapshotDirectory, handlers, filter } = parts;
    this.#parts = parts;
    this.#transport = new PeerTransport({
      platform,
      local: {
        memberId,
        clusterId,
        get serverVersion() {
          return formatVersion(parts.ownVersion());
        },
        minClusterVersion: formatVersion(minClusterVersion),
        peerUrls: config.initialAdvertisePeerUrls,
        leaderLeaseMs: leaderLeaseMs(config),
      },
      handlers: {
        ...handlers,
        receive: (message) => this.#receive(message),
        becameReachable: (id) => filter.gate.restartSlowCheck(id),
        connectionChanged: (id, change) => {
          if (change === "connected") return filter.gate.connected(id);
          filter.gate.close(id);
          // The check runs while the streams are redialed, and takes about as long.
          if (change === "lost" && !this.#isStopped) filter.gate.checkIfDue(id);
        },
        unknownPeerDialed: (id) => filter.nonMemberDialed(id),
      },
      snapshotDirectory,
      checkDatabase: parts.checkDatabase,
      dialTimeoutMs: peerDialTimeoutMs(config),
      dial: peerDial(config, platform),
    });
  }

  /** Serves the raft endpoints on the peer port. */
  register(server: PeerServer): void {
    this.#transport.register(server);
  }

  get metrics(): PeerTransport["metrics"] {
    return this.#transport.metrics;
  }

  /** Dials all peers. @param members - default: the peers in the membership. */
  start(members: readonly ClusterMember[] = this.#remoteMembers()): void {
    for (const member of members) this.#transport.addPeer(member.id, member.peerUrls);
  }

  /** Call when a ConfChange has taken effect. @param member - the new state; undefined if the member was removed. */
  changed({ type, nodeId }: ConfChange, member: ClusterMember | undefined): void {
    if (nodeId === this.#parts.memberId) return;
    if (member === undefined) this.#transport.removePeer(nodeId);
    else if (type === ConfChangeType.UpdateNode) this.#transport.updatePeer(nodeId, member.peerUrls);
    else this.#transport.addPeer(nodeId, member.peerUrls);
  }

  /** Call when the membership has been reloaded from a snapshot. */
  reset(): void {
    this.#transport.removeAllPeers();
    this.start();
  }

  send(messages: readonly Message[]): void {
    const { membership, handlers, snapshots, filter } = this.#parts;
    const plain: Message[] = [];
    for (const message of messages) {
      if (membership.isRemoved(message.to) || filter.withholds(message)) continue;
      if (!filter.gate.isOpen(message.to)) this.#holdOutgoing(message);
      else if (message.type !== MessageType.Snap) plain.push(message);
      else if (!snapshots.send(message, this.#transport)) handlers.reportSnapshot(message.to, false);
    }
    if (plain.length > 0) this.#transport.send(plain);
  }

  /** Takes a message that was queued while its peer was checked. */
  release(message: Message, isIncoming: boolean, isAdmitted: boolean): void {
    if (this.#isStopped) return;
    if (!isIncoming) return isAdmitted ? this.send([message]) : this.#reportLost(message);
    if (isAdmitted && !this.#parts.membership.isRemoved(message.from)) this.#receive(message);
  }

  urlsOf(id: bigint): readonly string[] {
    return this.#transport.urlsOf(id);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#transport.stop();
  }

  /** See {@link PeerTransport.upstreamVersion}. */
  upstreamVersion(id: bigint): Version | undefined {
    return this.#transport.upstreamVersion(id);
  }

  link(id: bigint): PeerLink | undefined {
    return this.#transport.link(id);
  }

  get activeCount(): number {
    return this.#transport.activePeers();
  }

  /** Monotonic time since which the peer can be reached; undefined while it cannot. */
  activeSince(id: bigint): number | undefined {
    return this.#transport.activeSince(id);
  }

  isConnectedSince(id: bigint, sinceMs: number): boolean {
    const activeSinceMs = this.#transport.activeSince(id);
    return activeSinceMs !== undefined && activeSinceMs < sinceMs;
  }

  /** Counts the `members` that have been connected continuously since `sinceMs`. The local member always counts. */
  countConnectedSince(members: readonly ClusterMember[], sinceMs: number): number {
    const { memberId } = this.#parts;
    return members.filter(({ id }) => id === memberId || this.isConnectedSince(id, sinceMs)).length;
  }

  /** The peer among `members` that has been connected the longest. */
  longestConnected(members: readonly ClusterMember[]): bigint | undefined {
    let longest: bigint | undefined;
    let oldestMs = Infinity;
    for (const { id } of members) {
      const sinceMs = id === this.#parts.memberId ? undefined : this.#transport.activeSince(id);
      if (sinceMs === undefined || sinceMs >= oldestMs) continue;
      oldestMs = sinceMs;
      longest = id;
    }
    return longest;
  }

  #holdOutgoing(message: Message): void {
    if (this.urlsOf(message.to).length === 0 || !this.#parts.filter.gate.hold(message.to, message, false)) {
      this.#reportLost(message);
    }
  }

  #reportLost({ type, to }: Message): void {
    const { handlers } = this.#parts;
    // Alerts on unreachable members watch this counter.
    if (this.urlsOf(to).length > 0) this.metrics.of(to).sendFailures++;
    if (type === MessageType.Snap) handlers.reportSnapshot(to, false);
    else handlers.reportUnreachable(to);
  }

  #receive(message: Message): boolean {
    const { filter, memberId } = this.#parts;
    const { from } = message;
    // The sender of a forwarded request is the member that originated it, which may be the local member.
    if (from !== memberId) {
      if (!filter.gate.isOpen(from) && this.urlsOf(from).length === 0) return false;
      if (!filter.admits(message)) return filter.gate.hold(from, message, true) || filter.gate.isIsolated(from);
    }
    const commit = message.type === MessageType.ReadIndexResp ? message.index : message.commit;
    if (commit > this.reportedCommit) this.reportedCommit = commit;
    return this.#parts.handlers.receive(message);
  }

  #remoteMembers(): ClusterMember[] {
    return this.#parts.membership.members().filter(({ id }) => id !== this.#parts.memberId);
  }
}

export function peerDialTimeoutMs(config: MemberConfig): number {
  return DIAL_MARGIN_MS + config.electionTimeoutMs;
}
