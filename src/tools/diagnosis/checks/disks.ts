/** Slow WAL fsyncs. */
import { hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { type FsyncFigures, fsyncFigures } from "../scraper.ts";
import { counted, duration } from "../text.ts";
import { change, type Draft, hostOf, inspect, moveLeaderSteps, replaceStep, stopConsequence } from "./remedies.ts";

const meanMaxMs = 50;
/** Fewer fsyncs are not a meaningful sample. */
const fsyncsMin = 5;
/** Upstream's alert fires when the 99th percentile exceeds half a second. */
const slowShareMax = 0.01;
const slowFsyncsMin = 2;
export const stalledMs = 2_000;

interface Disk {
  readonly member: ObservedMember;
  readonly fsyncs: number;
  readonly slowFsyncs: number;
  readonly meanMs: number;
  readonly period: string;
  readonly waitMs: number;
}

export function checkDisks(observation: Observation): Draft[] {
  const disks = observation.members.map(diskOf);
  const slow = disks.filter(isSlow);
  const affected = slow.map(({ member }) => member);
  const others = disks.filter((disk) => disk.fsyncs > 0 && !slow.includes(disk));
  return slow.map(({ member, fsyncs, slowFsyncs, meanMs, period, waitMs }) => ({
    check: "slow-disk",
    severity: waitMs >= stalledMs ? "critical" : "warning",
    summary: `The disk of ${member.name} ${waitMs >= stalledMs ? "has stalled" : "is slow"}`,
    members: [member.name],
    evidence: [
      ...(waitMs >= stalledMs ? [`a WAL write has been waiting for ${duration(waitMs)}`] : []),
      `${counted(fsyncs, "WAL fsync")} ${period} took ${duration(meanMs)} on average; ${slowFsyncs} took over 512 ms`,
      ...others.map((other) => `${other.member.name}: ${duration(other.meanMs)} on average`),
    ],
    advice: `Stop other I/O on the disk, or move the WAL to a faster one (--wal-dir). ${leadershipAdvice(member)}`,
    steps: [
      inspect(hostOf(member), "Look for other I/O (bi, bo) and for time spent waiting for it (wa).", "vmstat 1 3"),
      // A stalled member that applies ahead serves its clients only until the leader changes.
      ...(hasStalledDisk(member.status) ? [] : moveLeaderSteps(member, observation, affected)),
      change(
        "disruptive",
        hostOf(member),
        "Stop the member, move its data directory or its WAL (--wal-dir) to a faster disk, and start it.",
        stopConsequence(member),
      ),
      replaceStep(member, observation, "if the disk is failing"),
    ],
  }));
}

function leadershipAdvice({ isLearner, status }: ObservedMember): string {
  if (isLearner) return "A learner's disk does not delay writes.";
  return hasStalledDisk(status)
    ? "It still serves its clients; do not move the leader."
    : "Keep leadership off this member.";
}

function isSlow({ fsyncs, slowFsyncs, meanMs, waitMs }: Disk): boolean {
  if (waitMs >= stalledMs || (fsyncs >= fsyncsMin && meanMs >= meanMaxMs)) return true;
  return slowFsyncs >= slowFsyncsMin && slowFsyncs > fsyncs * slowShareMax;
}

/** Without history from the member, the short sample is preferred, and the totals since the start are the fallback. */
function diskOf(member: ObservedMember): Disk {
  const { points, health, metrics } = member;
  const seconds = points.reduce((sum, point) => sum + point.seconds, 0);
  const recent = sumUp(member, points, `in the last ${duration(seconds * 1000)}`);
  if (health !== undefined || metrics === undefined || recent.fsyncs >= fsyncsMin) return recent;
  return sumUp(member, [fsyncFigures(metrics.distribution("etcd_disk_wal_fsync_duration_seconds"))], "since its start");
}

function sumUp(member: ObservedMember, figures: readonly FsyncFigures[], period: string): Disk {
  let [fsyncs, slowFsyncs, totalMs] = [0, 0, 0];
  for (const figure of figures) {
    fsyncs += figure.fsyncs;
    slowFsyncs += figure.slowFsyncs;
    totalMs += figure.fsyncs * (figure.fsyncMeanMs ?? 0);
  }
  const waitMs = member.health?.walWaitMs ?? 0;
  return { member, fsyncs, slowFsyncs, meanMs: totalMs / Math.max(fsyncs, 1), period, waitMs };
}
