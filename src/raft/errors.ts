/** The expected errors of the raft core, by reason. The texts are etcd-io/raft's; clients and logs show them. */
const raftReasons = {
  /**
   * This node did not accept the proposal: there is no leader, a transfer is in progress, or a size limit is reached.
   */
  proposalDropped: "raft proposal dropped",
  /** A local-only message type came from a peer. */
  stepLocalMessage: "raft: cannot step raft local message",
  /** A response from a node that is not in the configuration. */
  stepPeerNotFound: "raft: cannot step as peer not found",
} as const;

export type RaftReason = keyof typeof raftReasons;

/** The core's state is unchanged. Branch on `reason`. */
export class RaftError extends Error {
  override readonly name = "RaftError";
  readonly reason: RaftReason;

  constructor(reason: RaftReason) {
    super(raftReasons[reason]);
    this.reason = reason;
  }
}

/**
 * The local log lacks or contradicts entries that this member must have acknowledged: it is an older copy or belongs to
 * another cluster. Votes may have been lost too, so the member must stop. The texts are etcd-io/raft's.
 */
export class LogMismatchError extends Error {
  override readonly name = "LogMismatchError";
}

const storageReasons = {
  compacted: "requested index is unavailable due to compaction",
  snapshotOutOfDate: "requested index is older than the existing snapshot",
} as const;

export type StorageReason = keyof typeof storageReasons;

/** The log is not changed. */
export class StorageError extends Error {
  override readonly name = "StorageError";
  readonly reason: StorageReason;

  constructor(reason: StorageReason) {
    super(storageReasons[reason]);
    this.reason = reason;
  }
}
