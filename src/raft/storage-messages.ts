/** Messages to and from the storage threads. Mirrors the storage messages of etcd-io/raft's rawnode.go. */
import { createMessage, LOCAL_APPEND_THREAD, LOCAL_APPLY_THREAD, MessageType } from "../wire/raft/types.ts";
import type { Entry, Message } from "../wire/raft/types.ts";
import type { Raft } from "./raft.ts";
import type { Ready } from "./ready.ts";

/** The part of a Ready that must be persisted. */
export type StorageWork = Pick<Ready, "entries" | "hardState" | "snapshot">;

/** Whether there is anything to write, or a response that waits for earlier writes. */
export function needsStorageAppend(raft: Raft, work: StorageWork): boolean {
  return (
    work.entries.length > 0 ||
    work.hardState !== undefined ||
    work.snapshot !== undefined ||
    raft.messagesAfterAppend.length > 0
  );
}

/**
 * Creates MsgStorageAppend. `term`, `vote` and `commit` are set only if the HardState changed. It carries the responses
 * that must wait for the write, followed by MsgStorageAppendResp. In that order, the self-addressed `AppResp` still
 * finds the new entries in the unstable log, which is faster.
 */
export function createStorageAppend(raft: Raft, work: StorageWork): Message {
  const message = createMessage(MessageType.StorageAppend, LOCAL_APPEND_THREAD);
  message.from = raft.id;
  message.entries = work.entries;
  if (work.hardState !== undefined) {
    message.term = work.hardState.term;
    message.vote = work.hardState.vote;
    message.commit = work.hardState.commit;
  }
  message.snapshot = work.snapshot;
  const responses = raft.messagesAfterAppend;
  if (needsStorageAppendResp(raft, work)) responses.push(createStorageAppendResp(raft, work));
  message.responses = responses;
  return message;
}

/**
 * Whether the core needs a MsgStorageAppendResp. It may need one even without new entries; see
 * {@link createStorageAppendResp}.
 */
export function needsStorageAppendResp(raft: Raft, work: StorageWork): boolean {
  return raft.log.unstable.length > 0 || work.snapshot !== undefined;
}

/**
 * Notifies the core that everything emitted so far is durable.
 *
 * It attests that the log on disk ends at (`logTerm`, `index`). That holds only if no in-flight write overwrites those
 * entries, which can happen if the log was changed and changed back (ABA). The message therefore carries its term and
 * is ignored in any other term. Each new term writes a HardState whose response attests the whole unstable log again,
 * so no entry stays unstable forever.
 */
export function createStorageAppendResp(raft: Raft, work: StorageWork): Message {
  const message = createMessage(MessageType.StorageAppendResp, raft.id);
  message.from = LOCAL_APPEND_THREAD;
  message.term = raft.term;
  if (raft.log.unstable.length > 0) {
    message.index = raft.log.lastIndex();
    message.logTerm = raft.log.lastTerm();
  }
  message.snapshot = work.snapshot;
  return message;
}

/** Creates MsgStorageApply. It has no term, because committed entries stay committed in every term. */
export function createStorageApply(raft: Raft, entries: readonly Entry[]): Message {
  const message = createMessage(MessageType.StorageApply, LOCAL_APPLY_THREAD);
  message.from = raft.id;
  message.entries = entries;
  message.responses = [createStorageApplyResp(raft, entries)];
  return message;
}

/** Notifies the core that `entries` are applied. */
export function createStorageApplyResp(raft: Raft, entries: readonly Entry[]): Message {
  const message = createMessage(MessageType.StorageApplyResp, raft.id);
  message.from = LOCAL_APPLY_THREAD;
  message.entries = entries;
  return message;
}
