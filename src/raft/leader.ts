/** Handles messages of the current term on a leader. Mirrors `stepLeader` of etcd-io/raft raft.go. */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { createMessage, EntryType, MessageType, NONE } from "../wire/raft/types.ts";
import type { Entry, Message } from "../wire/raft/types.ts";
import { decodeConfChangeEntry, isConfChangeEntry, toV2 } from "./confchange/conf-change.ts";
import { describeConfChange, describeConfig, describeProgress, hex } from "./describe.ts";
import { startLeaderTransfer } from "./leader-transfer.ts";
import type { Progress } from "./progress.ts";
import type { Raft } from "./raft.ts";
import { contextOf, PENDING_READS_MAX } from "./read-only.ts";
import {
  broadcastAppend,
  broadcastHeartbeat,
  broadcastHeartbeatFor,
  maybeSendAppend,
  repeatProbe,
  sendAppend,
  sendHeartbeat,
  sendTimeoutNow,
} from "./replication.ts";

/** @returns false if a proposal was dropped. */
export function stepLeader(raft: Raft, message: Message): boolean {
  switch (message.type) {
    case MessageType.Beat:
      broadcastHeartbeat(raft);
      return true;
    case MessageType.CheckQuorum:
      checkQuorum(raft);
      return true;
    case MessageType.Prop:
      return propose(raft, message.entries);
    case MessageType.ReadIndex:
      readIndex(raft, message);
      return true;
    case MessageType.ForgetLeader:
      return true;
    default:
      stepFrom(raft, message);
      return true;
  }
}

/** Handles the messages that concern one member's progress. */
function stepFrom(raft: Raft, message: Message): void {
  const member = raft.tracker.get(message.from);
  if (member === undefined) {
    raft.logger.debug(`${hex(raft.id)} no progress available for ${hex(message.from)}`);
    return;
  }
  switch (message.type) {
    case MessageType.AppResp:
      // Only a member with another history acknowledges entries that the leader lacks. It must not count toward a quorum.
      if (!message.reject && message.index > raft.log.lastIndex()) break;
      member.recentActive = true;
      if (message.reject) handleRejection(raft, member, message);
      else handleAcknowledgement(raft, member, message.index);
      break;
    case MessageType.HeartbeatResp:
      handleHeartbeatResponse(raft, member, message);
      break;
    case MessageType.SnapStatus:
      handleSnapshotStatus(raft, member, message.reject);
      break;
    case MessageType.Unreachable:
      // The pipelined appends are probably lost.
      if (member.state === "replicate") member.becomeProbe();
      raft.logger.debug(
        `${hex(raft.id)} failed to send message to ${hex(member.id)} because it is unreachable ` +
          `[${describeProgress(member)}]`,
      );
      break;
    case MessageType.TransferLeader:
      startLeaderTransfer(raft, member);
      break;
    default:
      break;
  }
}

function checkQuorum(raft: Raft): void {
  if (!raft.tracker.quorumActive()) {
    raft.logger.warn(`${hex(raft.id)} stepped down to follower since quorum is not active`);
    raft.becomeFollower(raft.term, NONE);
  }
  for (const member of raft.tracker.ordered) if (member.id !== raft.id) member.recentActive = false;
}

// -------------------------------------------------------------------------------------------------------- proposals

function propose(raft: Raft, entries: readonly Entry[]): boolean {
  // A malformed proposal from a peer has nothing to append.
  if (entries.length === 0) return false;
  // A leader that was removed from the configuration accepts no proposals.
  if (raft.tracker.get(raft.id) === undefined) return false;
  if (raft.leadTransferee !== NONE) {
    raft.logger.debug(
      `${hex(raft.id)} [term ${raft.term}] transfer leadership to ${hex(raft.leadTransferee)} is in progress; ` +
        "dropping proposal",
    );
    return false;
  }
  const checked = entries.some(isConfChangeEntry) ? checkConfChanges(raft, entries) : entries;
  if (!raft.appendEntries(checked)) return false;
  broadcastAppend(raft);
  return true;
}

/**
 * Replaces ConfChange entries that are not allowed now with empty entries, so that the other proposals keep their
 * indexes.
 */
function checkConfChanges(raft: Raft, entries: readonly Entry[]): Entry[] {
  return entries.map((entry, position) => {
    if (!isConfChangeEntry(entry)) return entry;
    const change = decodeConfChangeEntry(entry);
    const problem = confChangeProblem(raft, toV2(change).changes.length === 0);
    if (problem !== undefined && !raft.config.disableConfChangeValidation) {
      raft.logger.info(
        `${hex(raft.id)} ignoring conf change ${describeConfChange(change)} ` +
          `at config ${describeConfig(raft.tracker.config)}: ${problem}`,
      );
      return { type: EntryType.Normal, term: 0, index: 0, data: emptyBytes };
    }
    raft.pendingConfIndex = raft.log.lastIndex() + position + 1;
    return entry;
  });
}

function confChangeProblem(raft: Raft, leavesJoint: boolean): string | undefined {
  if (raft.pendingConfIndex > raft.log.applied) {
    return `possible unapplied conf change at index ${raft.pendingConfIndex} (applied to ${raft.log.applied})`;
  }
  const { joint } = raft.tracker.config.voters;
  if (joint && !leavesJoint) return "must transition out of joint config first";
  if (!joint && leavesJoint) return "not in joint state; refusing empty conf change";
  return undefined;
}

// ------------------------------------------------------------------------------------------------------------ reads

/**
 * Stricter than etcd-io/raft, which responds immediately whenever there is one voter. That voter may be another member, and
 * a new leader's commit index may lag behind acknowledged writes until it commits an entry of its own term.
 */
function readIndex(raft: Raft, message: Message): void {
  if (message.entries.length !== 1) {
    raft.logger.error(
      `${hex(raft.id)} invalid format of MsgReadIndex from ${hex(message.from)}, ` +
        `entries count: ${message.entries.length}`,
    );
  } else if (raft.committedInTerm()) {
    confirmRead(raft, message);
  } else if (raft.postponedReads.length < PENDING_READS_MAX) {
    raft.postponedReads.push(message);
  } else {
    warnReadDropped(raft, message);
  }
}

function confirmRead(raft: Raft, message: Message): void {
  if (raft.config.readOnly === "leaseBased" || raft.tracker.isSoleVoter(raft.id)) {
    respondToRead(raft, message, raft.log.committed);
    return;
  }
  if (raft.config.pairConfirmsReads && raft.tracker.isQuorumPair(raft.id, message.from)) {
    confirmWithFollower(raft, message);
    return;
  }
  const context = contextOf(message);
  if (!raft.readOnly.add(raft.log.committed, message)) {
    warnReadDropped(raft, message);
    return;
  }
  raft.readOnly.acknowledge(raft.id, context);
  broadcastHeartbeatFor(raft, context);
}

/**
 * A follower ignores a response from an earlier term. So if it accepts this one, neither it nor this leader had voted in a
 * later term when the read began, which is all that a round of heartbeats would prove.
 */
function confirmWithFollower(raft: Raft, message: Message): void {
  const member = raft.tracker.get(message.from)!;
  // The read also waits for the commit index. A heartbeat carries it past queued appends, and its response resumes probing.
  if (member.state !== "replicate" || member.match < raft.log.lastIndex()) sendHeartbeat(raft, member);
  respondToRead(raft, message, raft.log.committed);
}

function warnReadDropped(raft: Raft, message: Message): void {
  raft.logger.warn(`${hex(raft.id)} too many reads are waiting; dropping index reading msg from ${hex(message.from)}`);
}

/** Resumes postponed reads once an entry of this term is committed, which makes the commit index current. */
function releasePostponedReads(raft: Raft): void {
  if (raft.postponedReads.length === 0) return;
  assert(raft.committedInTerm(), "a leader commits only by entries of its own term");
  const reads = raft.postponedReads;
  raft.postponedReads = [];
  for (const message of reads) confirmRead(raft, message);
}

/** A local read is reported in the next Ready; a peer's read gets a MsgReadIndexResp. */
function respondToRead(raft: Raft, request: Message, index: number): void {
  if (request.from === NONE || request.from === raft.id) {
    raft.readStates.push({ index, context: contextOf(request) });
    return;
  }
  const response = createMessage(MessageType.ReadIndexResp, request.from);
  response.index = index;
  response.entries = request.entries;
  raft.send(response);
}

// -------------------------------------------------------------------------------------------------------- responses

/**
 * The follower lacks the entry that precedes the append, and hints at the last index where its log might match. Terms
 * never decrease along a log, so the leader skips its entries with a term above the hint's:
 *
 * ```text
 *   index        1 2 3 4 5 6 7 8 9
 *   leader term  1 3 3 3 5 5 5 5 5      append after 9 is rejected with hint (index 6, term 2)
 *   follower     1 1 1 1 2 2            2..6 have terms above 2 here, so the next probe is at 1
 * ```
 */
function handleRejection(raft: Raft, member: Progress, message: Message): void {
  const { rejectHint, logTerm, index } = message;
  const id = hex(raft.id);
  const from = hex(member.id);
  raft.logger.debug(
    `${id} received MsgAppResp(rejected, hint: (index ${rejectHint}, term ${logTerm})) from ${from} for index ${index}`,
  );
  const nextProbe = logTerm > 0 ? raft.log.findConflictByTerm(rejectHint, logTerm).index : rejectHint;
  if (!member.maybeDecreaseTo(index, nextProbe)) return;
  raft.logger.debug(`${id} decreased progress of ${from} to [${describeProgress(member)}]`);
  if (member.state === "replicate") member.becomeProbe();
  sendAppend(raft, member);
}

/** The member, which may be this node, has acknowledged the log through `index`. */
function handleAcknowledgement(raft: Raft, member: Progress, index: number): void {
  const advanced = member.maybeUpdate(index);
  // A response that does not advance `match` still ends probing, for example after the follower was reported
  // unreachable.
  if (!advanced && !(member.match === index && member.state === "probe")) return;
  resumeReplication(raft, member, index);

  const isSelf = member.id === raft.id;
  if (raft.maybeCommit()) {
    releasePostponedReads(raft);
    broadcastAppend(raft);
  } else if (!isSelf && member.canBumpCommit(raft.log.committed)) {
    // The follower may lack only the commit index. Send it without waiting for the next heartbeat.
    sendAppend(raft, member);
  }
  if (isSelf) return;
  // The response may have freed several slots in the in-flight window.
  while (maybeSendAppend(raft, member, false));
  if (member.id === raft.leadTransferee && member.match === raft.log.lastIndex()) {
    raft.logger.info(`${hex(raft.id)} sent MsgTimeoutNow to ${hex(member.id)} after received MsgAppResp`);
    sendTimeoutNow(raft, member.id);
  }
}

function resumeReplication(raft: Raft, member: Progress, index: number): void {
  switch (member.state) {
    case "probe":
      member.becomeReplicate();
      break;
    case "replicate":
      member.inflights.freeTo(index);
      break;
    case "snapshot":
      // Any snapshot that connects to the leader's log is sufficient, not only the one that was sent.
      if (member.match + 1 < raft.log.firstIndex()) break;
      raft.logger.debug(
        `${hex(raft.id)} recovered from needing snapshot, resumed sending replication messages to ` +
          `${hex(member.id)} [${describeProgress(member)}]`,
      );
      member.becomeProbe(); // takes the snapshot into account
      member.becomeReplicate();
      break;
  }
}

function handleHeartbeatResponse(raft: Raft, member: Progress, message: Message): void {
  member.recentActive = true;
  if (raft.config.emptyRepeatedProbes && member.state === "probe" && member.appendsPaused) {
    repeatProbe(raft, member);
  } else {
    member.appendsPaused = false;
    // Send an append to a probed follower even if it is up to date: the response returns it to `replicate`.
    if (member.match < raft.log.lastIndex() || member.state === "probe") sendAppend(raft, member);
  }

  if (raft.config.readOnly !== "safe" || message.context.length === 0) return;
  const acks = raft.readOnly.acknowledge(member.id, message.context);
  if (acks === undefined || raft.tracker.config.voters.voteResult(acks) !== "won") return;
  for (const read of raft.readOnly.advance(message.context)) respondToRead(raft, read.request, read.index);
}

function handleSnapshotStatus(raft: Raft, member: Progress, failed: boolean): void {
  if (member.state !== "snapshot") return;
  // Do not resume from a snapshot that the follower has not applied.
  if (failed) member.pendingSnapshot = 0;
  member.becomeProbe();
  raft.logger.debug(
    `${hex(raft.id)} snapshot ${failed ? "failed" : "succeeded"}, resumed sending replication messages to ` +
      `${hex(member.id)} [${describeProgress(member)}]`,
  );
  // On success, wait for the follower's MsgAppResp. On failure, retry after a heartbeat.
  member.appendsPaused = true;
}
