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
}

/** How the transport reaches the member. All are called inside a turn of the event loop and must not throw. */
export interface PeerHandlers {
  /**
   * A raft message arrived; it is owned by the receiver. Its sender is not removed and it is addressed to us. A `Snap`
   * comes when its database lies, durable, in the snapshot directory.
   *
   * @returns false when it was dropped (overloaded, stopping).
   */
  receive(message: Message): boolean;
  /** A peer has dialed a stream, or has become unreachable. It may have restarted. */
  connectionChanged?(memberId: bigint, isConnected: boolean): void;
  /** A stream or request in either direction has succeeded after a failure, or for the first time. */
  becameReachable?(memberId: bigint): void;
  /** A peer that is not in the membership has requested a stream. It repeats the request until it is accepted. */
  unknownPeerDialed?(memberId: bigint): void;
  /** True for a member that was removed from the cluster. */
  isRemoved(memberId: bigint): boolean;
  /** A message to this peer was lost; the core probes it from now on. */
  reportUnreachable(memberId: bigint): void;
  /** The end of what {@link PeerTransport.sendSnapshot} began. */
  reportSnapshot(memberId: bigint, ok: boolean): void;
  /** A peer reports that this member was removed from the cluster: it must stop. May be called again. */
  removedFromCluster(error: Error): void;
}

export interface PeerTransportOptions {
  readonly platform: Platform;
  readonly local: LocalMember;
  readonly handlers: PeerHandlers;
  /** Where received databases go: `<data dir>/member/snap`. It exists. */
  readonly snapshotDirectory: string;
  /**
   * Validates a received database before Raft sees the snapshot with index `index`. If it throws, the snapshot is
   * rejected and nothing changes. By default every database is accepted.
   */
  readonly checkDatabase?: (path: string, index: number, senderId: bigint) => void | Promise<void>;
  /** etcd: one second more than the election timeout. */
  readonly dialTimeoutMs: number;
  /** Default: plain connections of the platform. */
  readonly dial?: Dial | undefined;
}

/** The database that goes with a snapshot message. The transport closes it exactly once, whatever happens. */
export interface SnapshotImage {
  /** Bytes of the whole image. */
  readonly size: number;
  /** Fills the start of `target` with bytes from `position` on; resolves to the count, short only at the end. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Whether the image keeps so many free pages from being reused that the database approaches its quota. */
  blocksWrites?(): boolean;
  /** @param sent - whether the peer accepted it. */
  close(sent: boolean): void;
}
