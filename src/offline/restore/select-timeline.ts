/** Selects the timeline of a restore target. An ambiguous target is an error. */
import { describePoint, type Repository } from "../../backup/repository/repository.ts";
import { listMissingBases, type Timeline } from "../../backup/repository/timeline.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { includesHistory } from "./same-history.ts";
import type { TimelineSummary } from "./timeline-summary.ts";

/** @param all - at least one. @returns a timeline with a base at or before the target. */
export async function selectTimeline(
  repository: Repository,
  all: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<TimelineSummary> {
  const { store } = repository;
  const summaries = await withoutDuplicates(repository, all, target);
  const newest = summaries[summaries.length - 1];
  const rejection = (problem: string): Error =>
    new Error(`${problem}. ${store.url} holds:\n${all.map(describe).join("\n")}`);
  if (newest.bases.length === 0 && (target.kind === "latest" || summaries.length === 1)) {
    const [missing] = await listMissingBases(store, newest.timeline.id);
    const reason = missing === undefined ? "its first base was not uploaded" : `${store.url}/${missing} is missing`;
    const advice = summaries.length === 1 ? "" : "; select an earlier one with --timeline";
    throw rejection(`timeline ${newest.timeline.id} cannot be restored, because ${reason}${advice}`);
  }
  const candidates = summaries.filter((summary) => containsTarget(summary, target));
  const chosen = candidates.at(-1);
  if (chosen === undefined) throw rejection(`${describeTarget(target)} is not restorable`);
  const rival = candidates.find((other) => other !== chosen && competes(other, chosen, target));
  if (rival !== undefined)
    throw rejection(
      `timelines ${rival.timeline.id} and ${chosen.timeline.id} both hold ${describeTarget(target)}: select one with --timeline`,
    );
  const isPastEnd = target.kind === "time" && target.timeMs > chosen.last.timeMs;
  for (const other of isPastEnd || target.kind === "latest" ? summaries : []) {
    const hasLaterWrites = other.bases.length === 0 && other.last.index > chosen.last.index;
    if (hasLaterWrites && (await includesHistory(repository, other, chosen)))
      throw rejection(
        `timeline ${other.timeline.id} holds later writes, but has no base; to restore without them, give --timeline ${chosen.timeline.id}`,
      );
  }
  if (target.kind === "time" && isPastEnd) {
    const next = summaries.find(
      ({ timeline }) => timeline.id > chosen.timeline.id && follows(timeline, chosen.timeline),
    );
    if (
      next !== undefined &&
      (next.timeline.parent?.reason === "gap" || Date.parse(next.timeline.createdAt) <= target.timeMs)
    )
      throw rejection(
        `${describeTarget(target)} is in a gap of the backup. The last restorable point before it is ${describePoint(chosen.last)}`,
      );
  }
  return chosen;
}

/** Drops each timeline whose whole history is part of another timeline that holds the target. */
async function withoutDuplicates(
  repository: Repository,
  all: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<TimelineSummary[]> {
  const distinct = new Set(all);
  for (const shorter of all) {
    for (const longer of distinct) {
      if (longer === shorter || !containsTarget(longer, target)) continue;
      if (!(await includesHistory(repository, longer, shorter))) continue;
      distinct.delete(shorter);
      break;
    }
  }
  return [...distinct];
}

function containsTarget({ bases, last }: TimelineSummary, target: RestoreTarget): boolean {
  if (bases.length === 0) return false;
  if (target.kind === "revision") return bases[0].revision <= target.revision && target.revision <= last.revision;
  if (target.kind === "index") return bases[0].index <= target.index && target.index <= last.index;
  return target.kind === "latest" || bases[0].timeMs <= target.timeMs;
}

function follows(timeline: Timeline, earlier: Timeline): boolean {
  return timeline.parent?.timeline === earlier.id || timeline.clusterId === earlier.clusterId;
}

/** Whether an older timeline may be the one that the operator means. */
function competes(older: TimelineSummary, chosen: TimelineSummary, target: RestoreTarget): boolean {
  const { parent, clusterId, createdAt } = chosen.timeline;
  const isContinued = parent?.reason === "gap" && parent.timeline === older.timeline.id;
  // Revisions and indexes repeat after a restore or a new bootstrap.
  if (target.kind === "revision" || target.kind === "index") return !isContinued;
  // An unrelated cluster may be idle rather than gone, and members that lost their disks bootstrap an empty cluster with
  // the old ID. A recovered cluster continues above the old revisions.
  const startsOver = parent === null && chosen.bases[0].revision < older.last.revision;
  // One Raft log is ordered by position, because the clocks of its members may disagree or jump.
  if (clusterId === older.timeline.clusterId && parent?.reason !== "restore") {
    const isAhead = chosen.last.index >= older.last.index && chosen.last.revision >= older.last.revision;
    // If the timelines shared the older one's last segment, it would have been dropped as a duplicate.
    if (isAhead) return parent === null && chosen.bases[0].revision < (older.head ?? older.last).revision;
    if (isContinued || startsOver) return true;
  }
  // Positions in different Raft logs are not comparable. Only the times show whether both clusters ran concurrently.
  if (older.last.timeMs <= Date.parse(createdAt)) return startsOver;
  if (clusterId !== older.timeline.clusterId) return true;
  // The members move on to the newest timeline of their history, so an older one that outlives it belongs to another cluster.
  return older.last.timeMs > chosen.last.timeMs && older.last.index !== chosen.last.index;
}

function describe({ timeline, bases, last }: TimelineSummary): string {
  const range = bases.length === 0 ? "no base" : `${describePoint(bases[0])} to ${describePoint(last)}`;
  return `  timeline ${timeline.id} of cluster ${timeline.clusterId}: ${range}`;
}
