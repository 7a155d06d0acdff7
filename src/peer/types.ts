/** The inputs and callbacks of the peer transport; see `transport.ts`. */
import type { Dial } from "../http1/client.ts";
import type { Platform } from "../platform/platform.ts";
import type { Message } from "../wire/raft/types.ts";

/** The identity that this member sends to its peers. */
export interface LocalMember {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** Semantic version, such as `3.6.17`. May change while the member runs. */
  readonly serverVersion: string;
  /** Oldest cluster version that this member can serve: `3.0.0`. */
  readonly minClusterVersion: string;
  /** This member's advertised peer URLs, so that a peer that does not know it yet can respond. */
  readonly peerUrls: readonly string[];
  /** Announced with each stream; see `leaderLeaseField`. */
  readonly leaderLeaseMs?: number;
}

/** `lost`: a stream or request has failed. `down`: a dial has failed, which recurs until the peer returns. */
export type ConnectionChange = "connected" | "lost" | "down";

/** The transport's callbacks into the member. They are called synchronously and must not throw. */
export interface PeerHandlers {
  /**
   * A Raft message arrived; the callee owns it. It is addressed to this member, and its sender has not been removed. A
   * `Snap` is delivered after its database is durable in the snapshot directory.
   *
   * @returns false if the message was dropped because the member is overloaded or stopping.
   */
  receive(message: Message): boolean;
  /** Another process may be using the peer's ID from now on. */
  connectionChanged?(memberId: bigint, change: ConnectionChange): void;
  /** A stream of the peer's messages is established. @param leaderLeaseMs - what the peer announced, if anything. */
  streamOpened?(memberId: bigint, leaderLeaseMs: number | undefined): void;
  /** Such a stream was closed by the peer, or has failed. */
  streamEnded?(memberId: bigint): void;
  /** A stream or request in either direction has succeeded after a failure, or for the first time. */
  becameReachable?(memberId: bigint): void;
  /** A peer that is not in the membership has requested a stream. It repeats the request until it is accepted. */
  unknownPeerDialed?(memberId: bigint): void;
  /** Whether this member knows no publication of the peer. Posted messages state that, for a peer that cannot dial to ask. */
  isUnstarted?(memberId: bigint): boolean;
  /** A peer has posted a message, with or without that statement about this member. Precedes {@link receive}. */
  posted?(memberId: bigint, statesUnstarted: boolean): void;
  /** True for a member that was removed from the cluster. */
  isRemoved(memberId: bigint): boolean;
  /** A message to this peer was lost. The Raft core switches the peer to probing. */
  reportUnreachable(memberId: bigint): void;
  /** The outcome of {@link PeerTransport.sendSnapshot}. */
  reportSnapshot(memberId: bigint, ok: boolean): void;
  /** A peer reports that this member was removed from the cluster. May be called repeatedly. */
  removedFromCluster(reporterId: bigint): void;
}

export interface PeerTransportOptions {
  readonly platform: Platform;
  readonly local: LocalMember;
  readonly handlers: PeerHandlers;
  /** The existing directory for received databases: `<data dir>/member/snap`. */
  readonly snapshotDirectory: string;
  /**
   * Validates a received database before Raft sees the snapshot with index `index`. If it throws, the snapshot is
   * rejected and nothing changes. By default every database is accepted.
   */
  readonly checkDatabase?: (path: string, index: number, senderId: bigint) => void | Promise<void>;
  /** etcd: one second more than the election timeout. */
  readonly dialTimeoutMs: number;
  /** Defaults to the platform's plain connections. */
  readonly dial?: Dial | undefined;
}

/** The database that accompanies a snapshot message. The transport closes it exactly once. */
export interface SnapshotImage {
  /** Total size in bytes. */
  readonly size: number;
  /** Fills the start of `target` with bytes from `position` on; resolves to the count, short only at the end. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Whether the image keeps so many free pages from being reused that the database approaches its quota. */
  blocksWrites?(): boolean;
  /** @param sent - whether the peer accepted it. */
  close(sent: boolean): void;
}
