/** Selects the timeline of a restore target. An ambiguous target is an error. */
import { familyOf, mayHaveRestartedEmpty, relate } from "../../backup/repository/lineage.ts";
import { describePoint, type Repository } from "../../backup/repository/repository.ts";
import { compareHistories } from "../../backup/repository/same-history.ts";
import { describeLastWrite, describeTimeline, type TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { Timeline } from "../../backup/repository/timeline.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";

export interface SelectedTimeline {
  /** It has a base at or before the target. */
  readonly summary: TimelineSummary;
  readonly warnings: readonly string[];
}

/** @param all - at least one. */
export async function selectTimeline(
  repository: Repository,
  all: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<SelectedTimeline> {
  const { store } = repository;
  const wanted = describeTarget(target);
  const { summaries, diverging } = await withoutDuplicates(repository, all, target);
  const newest = summaries[summaries.length - 1];
  const rejection = (problem: string): Error =>
    new Error(`${problem}. ${store.url} holds:\n${all.map((each) => describe(each, all)).join("\n")}`);
  if (newest.bases.length === 0 && (target.kind === "latest" || summaries.length === 1)) {
    const lost = newest.lostBases.at(0);
    const reason = lost === undefined ? "its first base was not uploaded" : `${store.url}/${lost.key} is missing`;
    const advice = summaries.length === 1 ? "" : "; select an earlier one with --timeline";
    throw rejection(`timeline ${newest.timeline.id} cannot be restored, because ${reason}${advice}`);
  }
  const candidates = summaries.filter((summary) => containsTarget(summary, target));
  const chosen = candidates.at(-1);
  if (chosen === undefined) throw rejection(`${wanted} is not restorable`);
  const { id } = chosen.timeline;
  const stranger = strangerTo(chosen.timeline, all);
  if (stranger !== undefined)
    throw rejection(
      `timelines ${stranger.id} and ${id} belong to unrelated clusters: select one with --timeline. ` +
        `If one cluster replaced the other, record that with "quorate backup adopt"`,
    );
  const isRival = (other: TimelineSummary): boolean =>
    diverging.has(pairOf(other, chosen))
      ? relate(chosen.timeline, other, all) !== "superseded" || isPosition(target)
      : competes(other, chosen, target, all);
  const rival = candidates.find((other) => other !== chosen && isRival(other));
  if (rival !== undefined)
    throw rejection(`timelines ${rival.timeline.id} and ${id} both hold ${wanted}: select one with --timeline`);
  if (isPosition(target)) return { summary: chosen, warnings: [] };
  const isPastEnd = target.kind === "latest" || (target.kind === "time" && target.timeMs > chosen.last.timeMs);
  for (const other of isPastEnd ? summaries : []) {
    if (other.bases.length > 0 || other.timeline.id > id) continue;
    const relation = relate(chosen.timeline, other, all);
    if (relation === "concurrent" || (relation === "same-log" && other.last.index > chosen.last.index))
      throw rejection(
        `timeline ${other.timeline.id} holds later writes, but has no base; to restore without them, give --timeline ${id}`,
      );
  }
  if (target.kind !== "time") return { summary: chosen, warnings: [] };
  if (isPastEnd && summaries.some((next) => hasGapBetween(chosen, next, target.timeMs)))
    throw rejection(
      `${wanted} is in a gap of the backup. The last restorable point before it is ${describePoint(chosen.last)}`,
    );
  const overlapping = candidates.find(
    (other) =>
      other !== chosen && other.last.timeMs > target.timeMs && relate(chosen.timeline, other, all) === "superseded",
  );
  // A successor's manifest shows when it first reached the store, not when it began to serve.
  const successor = summaries.find(
    ({ timeline }) => isPastEnd && timeline.id > id && relate(timeline, chosen, all) === "superseded",
  );
  const warnings: string[] = [];
  if (overlapping !== undefined)
    warnings.push(
      `the clocks disagree: the superseded timeline ${overlapping.timeline.id} also has writes stamped after ${wanted}; select it with --timeline`,
    );
  if (successor !== undefined)
    warnings.push(
      `this is the last state of timeline ${id}; the cluster of timeline ${successor.timeline.id} may already have replaced it at ${wanted}`,
    );
  return { summary: chosen, warnings };
}

export function containsTarget({ bases, notes, last }: TimelineSummary, target: RestoreTarget): boolean {
  if (bases.length === 0) return false;
  if (target.kind === "revision") return bases[0].revision <= target.revision && target.revision <= last.revision;
  if (target.kind === "index") return bases[0].index <= target.index && target.index <= last.index;
  if (target.kind === "latest") return true;
  // The first base may have been stamped by a fast clock.
  const steps = notes.flatMap((note) => (note.kind === "clock" ? { timeMs: note.toMs } : []));
  return [...bases, ...steps, last].some(({ timeMs }) => timeMs <= target.timeMs);
}

function isPosition({ kind }: RestoreTarget): boolean {
  return kind === "revision" || kind === "index";
}

function pairOf(a: TimelineSummary, b: TimelineSummary): string {
  return [a.timeline.id, b.timeline.id].sort().join();
}

/**
 * Drops each timeline whose whole history is part of another timeline that holds the target. `diverging` has the pairs
 * with one cluster ID and different entries at one index.
 */
async function withoutDuplicates(
  repository: Repository,
  all: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<{ readonly summaries: TimelineSummary[]; readonly diverging: ReadonlySet<string> }> {
  const distinct = new Set(all);
  const diverging = new Set<string>();
  for (const shorter of all) {
    for (const longer of distinct) {
      if (longer === shorter || !containsTarget(longer, target)) continue;
      const verdict = await compareHistories(repository, longer, shorter);
      if (verdict === "different") diverging.add(pairOf(longer, shorter));
      if (verdict !== "same") continue;
      distinct.delete(shorter);
      break;
    }
  }
  return { summaries: [...distinct], diverging };
}

/** An earlier timeline of an unrelated cluster with another ID. The repository belongs to the cluster that came first. */
function strangerTo(chosen: Timeline, all: readonly TimelineSummary[]): Timeline | undefined {
  const timelines = all.map(({ timeline }) => timeline);
  const family = familyOf([chosen.id], timelines);
  return timelines.find(({ id, clusterId }) => id < chosen.id && clusterId !== chosen.clusterId && !family.has(id));
}

/** Whether an older timeline may be the one that the operator means. */
function competes(
  older: TimelineSummary,
  chosen: TimelineSummary,
  target: RestoreTarget,
  all: readonly TimelineSummary[],
): boolean {
  const { parent } = chosen.timeline;
  const relation = relate(chosen.timeline, older, all);
  const isContinued = parent?.reason === "gap" && parent.timeline === older.timeline.id;
  // Revisions and indexes repeat after a restore or a new bootstrap.
  if (isPosition(target)) return !isContinued;
  if (relation !== "same-log") return relation !== "superseded";
  if (chosen.last.index < older.last.index || chosen.last.revision < older.last.revision) return true;
  return mayHaveRestartedEmpty(chosen, older);
}

/** Whether `next` continues `chosen`, and may lack writes from before `timeMs`. */
function hasGapBetween(chosen: TimelineSummary, next: TimelineSummary, timeMs: number): boolean {
  const { id, parent, clusterId, createdAt } = next.timeline;
  if (id <= chosen.timeline.id) return false;
  if (parent?.timeline !== chosen.timeline.id && clusterId !== chosen.timeline.clusterId) return false;
  if (parent?.reason !== "gap") return Date.parse(createdAt) <= timeMs;
  // Another member may have closed the gap.
  return (next.bases.at(0) ?? next.last).revision > chosen.last.revision;
}

function describe(summary: TimelineSummary, all: readonly TimelineSummary[]): string {
  const { timeline, bases } = summary;
  const start = bases.length === 0 ? "no base" : `from ${describePoint(bases[0])}`;
  const successor = all.findLast(
    (each) => each.timeline.id > timeline.id && relate(each.timeline, summary, all) === "superseded",
  );
  const status = successor === undefined ? "" : `; superseded by ${successor.timeline.id}`;
  return `  timeline ${describeTimeline(timeline)}: ${start}, last write ${describeLastWrite(summary)}${status}`;
}
