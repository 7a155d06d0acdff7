/**
 * The messages of package `raftpb` (etcd-io/raft v3.6.0, raftpb/raft.proto), which the Raft core exchanges with its
 * peers and its storage threads. Encodings are in the `*-codec.ts` files.
 *
 * Node IDs use all 64 bits and are `bigint`. Terms and indexes are counters that stay below 2^53 and are `number`; the
 * decoders check that limit.
 *
 * An empty `Uint8Array` represents an absent field (`data`, `context`). Go distinguishes a nil slice from an empty one
 * and writes two bytes for the latter, but etcd never writes such a field.
 */
import { emptyBytes } from "../../base/bytes.ts";

/** No node: no known leader, or no vote cast. Never a valid node ID. */
export const NONE = 0n;
/** The recipient of `StorageAppend`, which writes entries, hard state and snapshots to stable storage. */
export const LOCAL_APPEND_THREAD = 0xffff_ffff_ffff_ffffn;
/** The recipient of `StorageApply`, which applies committed entries to the state machine. */
export const LOCAL_APPLY_THREAD = 0xffff_ffff_ffff_fffen;

export const EntryType = { Normal: 0, ConfChange: 1, ConfChangeV2: 2 } as const;
export type EntryType = (typeof EntryType)[keyof typeof EntryType];

/**
 * An entry of the Raft log. Immutable once appended: the core, the storage and messages in flight share the object and
 * its bytes.
 */
export interface Entry {
  type: EntryType;
  term: number;
  index: number;
  /** A proposal's payload, or an encoded `ConfChange`/`ConfChangeV2`. Empty in a new leader's first entry. */
  data: Uint8Array;
}

/** The state that must be durable before a node responds to any message. */
export interface HardState {
  term: number;
  /** The candidate voted for in `term`, or {@link NONE}. */
  vote: bigint;
  commit: number;
}

/** The members of the Raft group. `votersOutgoing` is non-empty in a joint configuration. */
export interface ConfState {
  voters: bigint[];
  learners: bigint[];
  /** The voters of the outgoing configuration in a joint configuration; otherwise empty. */
  votersOutgoing: bigint[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  learnersNext: bigint[];
  /** Whether Raft leaves the joint configuration automatically. */
  autoLeave: boolean;
}

export interface SnapshotMetadata {
  confState: ConfState;
  index: number;
  term: number;
}

/** The state machine's state after the entry at `metadata.index`. Index 0 marks an empty snapshot. */
export interface Snapshot {
  data: Uint8Array;
  metadata: SnapshotMetadata;
}

export const MessageType = {
  Hup: 0,
  Beat: 1,
  Prop: 2,
  App: 3,
  AppResp: 4,
  Vote: 5,
  VoteResp: 6,
  Snap: 7,
  Heartbeat: 8,
  HeartbeatResp: 9,
  Unreachable: 10,
  SnapStatus: 11,
  CheckQuorum: 12,
  TransferLeader: 13,
  TimeoutNow: 14,
  ReadIndex: 15,
  ReadIndexResp: 16,
  PreVote: 17,
  PreVoteResp: 18,
  StorageAppend: 19,
  StorageAppendResp: 20,
  StorageApply: 21,
  StorageApplyResp: 22,
  ForgetLeader: 23,
} as const;
/** A message from a newer peer may have an unlisted type, which the core ignores. */
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/**
 * An input or output of the Raft core. All fields are always present, so that every message has the same hidden class.
 * Their meaning depends on the type; see the step functions in `src/raft`.
 */
export interface Message {
  type: MessageType;
  to: bigint;
  from: bigint;
  /** 0 in local messages and in messages that are forwarded to the leader (`Prop`, `ReadIndex`). */
  term: number;
  /** Term of the entry at `index`. */
  logTerm: number;
  index: number;
  entries: readonly Entry[];
  commit: number;
  /**
   * Only in `StorageAppend`, where `term`, `vote` and `commit` are the hard state to save, or all zero if it is
   * unchanged.
   */
  vote: bigint;
  /** Set in `Snap`, `StorageAppend` and `StorageAppendResp`. Peers before 3.6 send an empty snapshot in every message. */
  snapshot: Snapshot | undefined;
  reject: boolean;
  rejectHint: number;
  /** The ReadIndex request ID in heartbeats, or `CampaignTransfer` in vote requests. */
  context: Uint8Array;
  /** Messages to deliver when a storage thread has completed this one. Never sent on the wire. */
  responses: readonly Message[];
}

export const ConfChangeType = { AddNode: 0, RemoveNode: 1, UpdateNode: 2, AddLearnerNode: 3 } as const;
export type ConfChangeType = (typeof ConfChangeType)[keyof typeof ConfChangeType];

/** How a {@link ConfChangeV2} reaches its configuration. */
export const ConfChangeTransition = {
  /** Directly for a single change; otherwise like `JointImplicit`. */
  Auto: 0,
  /** Through a joint configuration that Raft leaves automatically. */
  JointImplicit: 1,
  /** Through a joint configuration that the application leaves by proposing an empty change. */
  JointExplicit: 2,
} as const;
export type ConfChangeTransition = (typeof ConfChangeTransition)[keyof typeof ConfChangeTransition];

/** A single-node change, the only kind that etcd writes. */
export interface ConfChange {
  /** The request ID on which the proposer waits. */
  id: bigint;
  type: ConfChangeType;
  /** 0n if the application rejected the change while applying it; the change then has no effect. */
  nodeId: bigint;
  /** etcd: the member as JSON. */
  context: Uint8Array;
}

export interface ConfChangeSingle {
  type: ConfChangeType;
  nodeId: bigint;
}

/** An atomic change of any number of nodes. With no changes and transition `Auto`, it leaves a joint configuration. */
export interface ConfChangeV2 {
  transition: ConfChangeTransition;
  changes: ConfChangeSingle[];
  context: Uint8Array;
}

// Shared and never written to: the type is read-only, and freezing would give the arrays another hidden class.
const noEntries: readonly Entry[] = [];
const noMessages: readonly Message[] = [];

/** Creates a message whose other fields are zero. Callers set the fields that the type needs. */
export function createMessage(type: MessageType, to: bigint): Message {
  return {
    type,
    to,
    from: NONE,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: noEntries,
    commit: 0,
    vote: NONE,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: emptyBytes,
    responses: noMessages,
  };
}

export function createConfState(): ConfState {
  return { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
}

export function createSnapshot(): Snapshot {
  return { data: emptyBytes, metadata: { confState: createConfState(), index: 0, term: 0 } };
}

/** True for `undefined` too: peers before 3.6 send an empty snapshot where newer ones send none. */
export function isEmptySnapshot(snapshot: Snapshot | undefined): boolean {
  return snapshot === undefined || snapshot.metadata.index === 0;
}

/** Whether `id` is one of the two local storage threads. */
export function isLocalThread(id: bigint): boolean {
  return id === LOCAL_APPEND_THREAD || id === LOCAL_APPLY_THREAD;
}
