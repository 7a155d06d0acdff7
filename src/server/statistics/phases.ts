/** Splits the duration of a request into the stages that it passed. */
import { clamp } from "../../base/clamp.ts";
import type { WriteTimeline } from "../contract/write-timeline.ts";

export interface Phases {
  readonly queueMs: number;
  readonly fsyncMs: number;
  readonly replicationMs: number;
  readonly applyMs: number;
  readonly sendMs: number;
}

export const noPhases: Phases = { queueMs: 0, fsyncMs: 0, replicationMs: 0, applyMs: 0, sendMs: 0 };

/** Monotonic. */
export interface Span {
  readonly startMs: number;
  readonly endMs: number;
}

/** A proposal and the log entry that carried it. */
export interface AppliedWrite {
  readonly sequence: number;
  readonly index: number;
}

/** Replication includes forwarding to the leader, and the part of the peers' fsync that outlasts the local one. */
export function writePhases(timeline: WriteTimeline, { sequence, index }: AppliedWrite, span: Span): Phases {
  const { startMs, endMs } = span;
  const submittedMs = clamp(timeline.submitted.timeOf(sequence), startMs, endMs);
  const appendedMs = clamp(timeline.appended.timeOf(index), submittedMs, endMs);
  // An entry that was applied ahead of the WAL has not waited for the local fsync.
  const isSynced = timeline.synced.position >= index;
  const syncedMs = isSynced ? clamp(timeline.synced.timeOf(index), appendedMs, endMs) : appendedMs;
  const committedMs = clamp(timeline.committed.timeOf(index), syncedMs, endMs);
  return {
    queueMs: submittedMs - startMs,
    fsyncMs: syncedMs - appendedMs,
    replicationMs: appendedMs - submittedMs + (committedMs - syncedMs),
    applyMs: endMs - committedMs,
    sendMs: 0,
  };
}

/** A write that timed out or was cancelled. Raft had it from the first submission after its start, if there was one. */
export function failedWritePhases(timeline: WriteTimeline, { startMs, endMs }: Span): Phases {
  const { submitted, settling } = timeline;
  const lastSubmissionMs = submitted.position === 0 ? -Infinity : submitted.timeOf(submitted.position);
  const estimateMs = lastSubmissionMs >= startMs - 2 ? startMs : endMs;
  const submittedMs = clamp(settling < 0 ? estimateMs : submitted.timeOf(settling), startMs, endMs);
  const fsyncMs = Math.min(timeline.walWaitMs(endMs), endMs - submittedMs);
  return { ...noPhases, queueMs: submittedMs - startMs, fsyncMs, replicationMs: endMs - submittedMs - fsyncMs };
}

/**
 * @param admittedMs - when the handler received the request.
 * @param readyMs - when the read index was confirmed; Infinity if it never was.
 */
export function readPhases(admittedMs: number, readyMs: number, { startMs, endMs }: Span): Phases {
  const beganMs = clamp(admittedMs, startMs, endMs);
  const confirmedMs = clamp(readyMs, beganMs, endMs);
  return {
    ...noPhases,
    queueMs: beganMs - startMs,
    replicationMs: confirmedMs - beganMs,
    applyMs: endMs - confirmedMs,
  };
}

/** A response waits for memory after its read index or its commit, so the wait is taken from the apply phase. */
export function withMemoryWait(phases: Phases, waitMs: number): Phases {
  const movedMs = Math.min(waitMs, phases.applyMs);
  return { ...phases, queueMs: phases.queueMs + movedMs, applyMs: phases.applyMs - movedMs };
}
