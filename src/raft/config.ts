/** Configuration of the Raft core. Mirrors `Config` in etcd-io/raft raft.go. */
import { isLocalThread, NONE } from "../wire/raft/types.ts";
import type { RaftLogger } from "./logger.ts";
import type { Storage } from "./storage.ts";

/**
 * How a leader confirms its leadership before it serves a read.
 * - `safe`: a quorum responds to a heartbeat sent after the request arrived.
 * - `leaseBased`: it assumes that a quorum that responded within the election timeout has not elected another leader.
 *   Unsafe under large clock drift. Requires `checkQuorum`.
 */
export type ReadOnlyOption = "safe" | "leaseBased";

export interface RaftConfig {
  /** This node's ID. Must not be {@link NONE} or the ID of a storage thread. */
  id: bigint;
  /** The election timeout in ticks, randomized in [n, 2n) for each term and role. Must exceed `heartbeatTicks`. */
  electionTicks: number;
  /** Ticks between a leader's heartbeats. At least 1. */
  heartbeatTicks: number;
  storage: Storage;
  /** Uniform integer in [0, limit). The only source of randomness in the core. */
  random: (limit: number) => number;
  logger: RaftLogger;
  /** The applied index at restart; entries up to it are not emitted again. Default 0: unknown. */
  appliedIndex?: number;
  /**
   * Emit storage work as messages (`StorageAppend`, `StorageApply`) whose responses are stepped on completion, so that
   * it can be pipelined. Otherwise `advance` completes each Ready. Default false.
   */
  asyncStorageWrites?: boolean;
  /**
   * Maximum encoded bytes of entries per append; at least one entry is sent. `Infinity`: no limit; 0: one entry each.
   */
  messageBytesMax: number;
  /** Maximum encoded bytes of entries being applied; at least one entry is emitted. Default `messageBytesMax`. */
  applyingBytesMax?: number;
  /** Maximum uncommitted payload bytes in a leader's log; further proposals are dropped. Default: no limit. */
  uncommittedBytesMax?: number;
  /** Maximum number of appends in flight to one follower. At least 1. */
  inflightCountMax: number;
  /** Maximum payload bytes in flight to one follower, at least `messageBytesMax`. Default: no limit. */
  inflightBytesMax?: number;
  /**
   * A probe that is repeated after a heartbeat response has no entries. Each linearizable read causes a heartbeat, so a follower
   * that is slow to acknowledge could otherwise be sent `messageBytesMax` per read. Default false, as in etcd-io/raft.
   */
  emptyRepeatedProbes?: boolean;
  /**
   * A leader responds to a follower's read without heartbeats if the two are a quorum. Default false, as in etcd-io/raft.
   * See docs/decisions/0025-follower-reads.md.
   */
  pairConfirmsReads?: boolean;
  /** A leader that does not hear from a quorum within the election timeout steps down. Default false. */
  checkQuorum?: boolean;
  /**
   * Run a pre-vote phase before campaigning, so that a partitioned node does not disrupt the cluster. Default false.
   */
  preVote?: boolean;
  /** Default `safe`. */
  readOnly?: ReadOnlyOption;
  /** A follower drops proposals instead of forwarding them to the leader. Default false. */
  disableProposalForwarding?: boolean;
  /**
   * Do not validate proposed ConfChanges against the active configuration; the application does so. Applying an invalid
   * change violates an invariant. Default false.
   */
  disableConfChangeValidation?: boolean;
  /** A leader steps down when it applies its own removal or demotion. Default false. */
  stepDownOnRemoval?: boolean;
}

/** A configuration with every default filled in. Absent limits are `Infinity`. */
export type CompleteConfig = Readonly<Required<RaftConfig>>;

/** An invalid configuration. The message names the setting. */
export class RaftConfigError extends Error {
  override readonly name = "RaftConfigError";
}

/**
 * Fills in the defaults and checks the settings.
 * @throws {RaftConfigError}
 */
export function completeConfig(config: RaftConfig): CompleteConfig {
  const complete: CompleteConfig = {
    ...config,
    appliedIndex: config.appliedIndex ?? 0,
    asyncStorageWrites: config.asyncStorageWrites ?? false,
    applyingBytesMax: config.applyingBytesMax ?? config.messageBytesMax,
    uncommittedBytesMax: config.uncommittedBytesMax ?? Infinity,
    inflightBytesMax: config.inflightBytesMax ?? Infinity,
    emptyRepeatedProbes: config.emptyRepeatedProbes ?? false,
    pairConfirmsReads: config.pairConfirmsReads ?? false,
    checkQuorum: config.checkQuorum ?? false,
    preVote: config.preVote ?? false,
    readOnly: config.readOnly ?? "safe",
    disableProposalForwarding: config.disableProposalForwarding ?? false,
    disableConfChangeValidation: config.disableConfChangeValidation ?? false,
    stepDownOnRemoval: config.stepDownOnRemoval ?? false,
  };
  const check = (condition: boolean, message: string): void => {
    if (!condition) throw new RaftConfigError(message);
  };
  check(complete.id !== NONE, "cannot use none as id");
  check(!isLocalThread(complete.id), "cannot use local target as id");
  check(complete.heartbeatTicks > 0, "heartbeat tick must be greater than 0");
  check(complete.electionTicks > complete.heartbeatTicks, "election tick must be greater than heartbeat tick");
  check(complete.applyingBytesMax > 0, "max committed size per ready must be greater than 0");
  check(complete.uncommittedBytesMax > 0, "max uncommitted size must be greater than 0");
  check(complete.inflightCountMax > 0, "max inflight messages must be greater than 0");
  check(complete.inflightBytesMax > 0, "max inflight bytes must be greater than 0");
  check(complete.inflightBytesMax >= complete.messageBytesMax, "max inflight bytes must be >= max message size");
  check(
    complete.readOnly === "safe" || complete.checkQuorum,
    "CheckQuorum must be enabled when ReadOnlyOption is ReadOnlyLeaseBased",
  );
  return complete;
}
