/** The work that the Raft core asks its caller to perform. Mirrors `Ready` in etcd-io/raft's node.go. */
import type { Entry, HardState, Message, Snapshot } from "../wire/raft/types.ts";
import type { SoftState } from "./soft-state.ts";
import type { ReadState } from "./read-only.ts";

/**
 * One batch of work. The caller owns the arrays; entries and bytes are shared and never modified.
 *
 * Without async storage writes: make `hardState`, `entries` and `snapshot` durable, then send `messages`, apply
 * `committedEntries`, and call `advance`. With them: deliver each message to its recipient; `LOCAL_APPEND_THREAD` and
 * `LOCAL_APPLY_THREAD` do the storage work in order and then deliver the `responses` in their message; the fields
 * `hardState`, `entries`, `snapshot` and `committedEntries` are informational.
 */
export interface Ready {
  /** The leader and this node's role, if either changed. Not persisted. */
  readonly softState: SoftState | undefined;
  /** Term, vote and commit, when one of them changed. */
  readonly hardState: HardState | undefined;
  readonly readStates: readonly ReadState[];
  /** To be appended to stable storage. */
  readonly entries: readonly Entry[];
  /** To replace stable storage and the state machine. */
  readonly snapshot: Snapshot | undefined;
  /** To be applied to the state machine. */
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  /** The write must be fsynced before dependent messages are sent. False if only `commit` changed. */
  readonly mustSync: boolean;
}
