/**
 * Checks the guarantee for a steady load that each disk and link can carry with a margin:
 *
 * - Every operation finishes before the load stops, and is started over at most once.
 * - A member receives at most one Raft snapshot from each leader during its join, restart or stall, and none otherwise.
 * - A client's put succeeds within a bounded time, unless its member is in one of those.
 * - No member raises NOSPACE. Only the file of a snapshot's receiver may grow beyond its quota, until it has caught up.
 * - The cluster sustains the load, so no operation finishes only because the writes have stopped.
 */
import type { Violation } from "../history/history.ts";
import type { LoadHistory, OperationRecord, SpaceRecord } from "../history/load-history.ts";

const restartsMax = 1;
/** Below etcd's request timeout of 7 s, and long enough for an election. */
const waitMsMax = 5_000;
const writtenShareMin = 2 / 3;

export function checkProgress(history: LoadHistory): Violation[] {
  const checks = [checkSnapshots, checkOperations, checkSpace, checkWaits, checkThroughput];
  return checks.flatMap((check) => check(history));
}

function checkSpace({ operations, snapshots, space }: LoadHistory): Violation[] {
  const isReceiving = ({ member, atMs }: SpaceRecord): boolean =>
    catchUpsOf(operations, member).some(
      ({ startMs, endMs = Infinity }) =>
        atMs <= endMs &&
        snapshots.some((sent) => sent.receiver === member && sent.atMs >= startMs && sent.atMs <= atMs),
    );
  const first = space.find((record) => record.hasAlarm || !isReceiving(record));
  if (first === undefined) return [];
  const message = `${first.member} ${first.hasAlarm ? "raises NOSPACE" : "exceeds its quota"}`;
  return [
    violation(message, [`at [${first.atMs.toFixed(0)}], with a file of ${first.share.toFixed(2)} times its quota`]),
  ];
}

function checkOperations({ operations, endMs: loadEndMs }: LoadHistory): Violation[] {
  return operations.flatMap(({ kind, member, startMs, endMs = Infinity, errors }) => {
    const details = [
      `it began at [${startMs.toFixed(0)}], and the load stopped at [${loadEndMs.toFixed(0)}]`,
      ...errors,
    ];
    if (endMs > loadEndMs) return [violation(`a ${kind} at ${member} does not finish under load`, details)];
    if (errors.length <= restartsMax) return [];
    return [violation(`a ${kind} at ${member} starts over ${errors.length} times`, details)];
  });
}

function checkSnapshots({ operations, snapshots }: LoadHistory): Violation[] {
  return [...new Set(snapshots.map(({ receiver }) => receiver))].flatMap((member) => {
    const times = snapshots.filter(({ receiver }) => receiver === member).map(({ atMs }) => atMs);
    const catchUps = catchUpsOf(operations, member);
    const excess = catchUps.reduce((left, each) => left - explainedCount(each, times), times.length);
    if (excess === 0) return [];
    const details = [
      `at [${times.map((atMs) => atMs.toFixed(0)).join("], [")}], for ${catchUps.length} joins, restarts and stalls`,
    ];
    return [violation(`${member} is sent ${times.length} snapshots, ${excess} more than it should need`, details)];
  });
}

/** A new leader does not have the entries that its predecessor kept for the receiver. */
function explainedCount(
  { startMs, endMs = Infinity, hasTransfer }: OperationRecord,
  timesMs: readonly number[],
): number {
  return Math.min(timesMs.filter((atMs) => atMs >= startMs && atMs <= endMs).length, hasTransfer ? 2 : 1);
}

function checkWaits({ operations, waits }: LoadHistory): Violation[] {
  return waits.flatMap(({ member, startMs, endMs }) => {
    const excusedMs = catchUpsOf(operations, member)
      .map((each) => Math.max(0, Math.min(endMs, each.endMs ?? Infinity) - Math.max(startMs, each.startMs)))
      .reduce((sum, ms) => sum + ms, 0);
    if (endMs - startMs - excusedMs <= waitMsMax) return [];
    const message = `no put succeeds at ${member} for ${((endMs - startMs) / 1_000).toFixed(1)} s`;
    return [violation(message, [`from [${startMs.toFixed(0)}] to [${endMs.toFixed(0)}]`])];
  });
}

function checkThroughput({ offeredBytes, writtenBytes }: LoadHistory): Violation[] {
  if (writtenBytes >= offeredBytes * writtenShareMin) return [];
  return [
    violation("the cluster does not sustain the load", [`${writtenBytes} of ${offeredBytes} bytes were written`]),
  ];
}

function catchUpsOf(operations: readonly OperationRecord[], name: string): OperationRecord[] {
  return operations.filter(({ kind, member }) => member === name && ["join", "restart", "stall"].includes(kind));
}

function violation(message: string, details: readonly string[]): Violation {
  return { checker: "progress", message, details };
}
