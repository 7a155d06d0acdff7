/** Messages from the leader: appends, snapshots and heartbeats. Mirrors the send functions of etcd-io/raft raft.go. */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { createMessage, type Entry, isEmptySnapshot, MessageType } from "../wire/raft/types.ts";
import { describeProgress, hex } from "./describe.ts";
import { payloadSize } from "./entries.ts";
import type { Progress } from "./progress.ts";
import type { Raft } from "./raft.ts";

/** Sends every peer its missing entries and the commit index. */
export function broadcastAppend(raft: Raft): void {
  for (const member of raft.tracker.ordered) {
    if (member.id !== raft.id) sendAppend(raft, member);
  }
}

/** Sends an append, even if it has no entries, unless the follower is paused. */
export function sendAppend(raft: Raft, member: Progress): void {
  maybeSendAppend(raft, member, true);
}

/**
 * Sends the next entries, or a snapshot if they are compacted. An append without entries is sent only if `ifEmpty`.
 * Returns true if a message was sent.
 */
export function maybeSendAppend(raft: Raft, member: Progress, ifEmpty: boolean): boolean {
  if (member.paused) return false;
  // With a full window, an empty append is still sent occasionally. If all in-flight appends are lost, its response
  // restarts replication.
  const hasRoom = member.state !== "replicate" || !member.inflights.full;
  return maybeSend(raft, member, hasRoom, ifEmpty);
}

/** Repeats a probe without its entries. The follower stays paused until it responds to either. */
export function repeatProbe(raft: Raft, member: Progress): void {
  maybeSend(raft, member, false, true);
  // The follower can commit only up to the probed index, so it needs the commit index again once it acknowledges the entries.
  member.sentCommit(Math.min(raft.log.committed, member.next - 1));
}

function maybeSend(raft: Raft, member: Progress, withEntries: boolean, ifEmpty: boolean): boolean {
  const previous = member.next - 1;
  const previousTerm = raft.log.term(previous) ?? raft.compactedLog?.term(member.id, previous);
  if (previousTerm === undefined) return maybeSendSnapshot(raft, member);

  const entries = withEntries ? nextEntries(raft, member) : [];
  if ((entries === undefined || entries.length === 0) && !ifEmpty) return false;
  if (entries === undefined) return maybeSendSnapshot(raft, member);

  const message = createMessage(MessageType.App, member.id);
  message.index = previous;
  message.logTerm = previousTerm;
  message.entries = entries;
  message.commit = raft.log.committed;
  raft.send(message);
  member.sentEntries(entries.length, payloadSize(entries));
  member.sentCommit(raft.log.committed);
  return true;
}

function nextEntries({ log, compactedLog, config }: Raft, { id, next }: Progress): Entry[] | undefined {
  return log.entries(next, config.messageBytesMax) ?? compactedLog?.entries(id, next, config.messageBytesMax);
}

function maybeSendSnapshot(raft: Raft, member: Progress): boolean {
  const id = hex(raft.id);
  const to = hex(member.id);
  if (!member.recentActive) {
    raft.logger.debug(`ignore sending snapshot to ${to} since it is not recently active`);
    return false;
  }
  const snapshot = raft.log.snapshot();
  if (snapshot === undefined) {
    raft.logger.debug(`${id} failed to send snapshot to ${to} because snapshot is temporarily unavailable`);
    return false;
  }
  assert(!isEmptySnapshot(snapshot), "a compacted log must have a snapshot");
  const { index, term } = snapshot.metadata;
  raft.logger.debug(
    `${id} [firstindex: ${raft.log.firstIndex()}, commit: ${raft.log.committed}] ` +
      `sent snapshot[index: ${index}, term: ${term}] to ${to} [${describeProgress(member)}]`,
  );
  member.becomeSnapshot(index);
  raft.compactedLog?.snapshotRequested(member.id, index);
  raft.logger.debug(`${id} paused sending replication messages to ${to} [${describeProgress(member)}]`);
  const message = createMessage(MessageType.Snap, member.id);
  message.snapshot = snapshot;
  raft.send(message);
  return true;
}

/** Heartbeats carry the context of the newest pending read, in case that read's heartbeats were lost. */
export function broadcastHeartbeat(raft: Raft): void {
  broadcastHeartbeatFor(raft, raft.readOnly.lastContext());
}

export function broadcastHeartbeatFor(raft: Raft, context: Uint8Array): void {
  for (const member of raft.tracker.ordered) {
    if (member.id !== raft.id) sendHeartbeat(raft, member, context);
  }
}

export function sendHeartbeat(raft: Raft, member: Progress, context: Uint8Array = emptyBytes): void {
  const message = createMessage(MessageType.Heartbeat, member.id);
  // Never exceed the match index: later entries in the follower's log may differ from the leader's.
  message.commit = Math.min(member.match, raft.log.committed);
  message.context = context.length === 0 ? emptyBytes : context;
  raft.send(message);
  member.sentCommit(message.commit);
}

export function sendTimeoutNow(raft: Raft, to: bigint): void {
  raft.send(createMessage(MessageType.TimeoutNow, to));
}
