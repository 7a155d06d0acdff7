/**
 * Selects the timeline of a restore target: the newest one that holds it. An ambiguous target is an error.
 *
 *     rule                 result     applies if
 *     newestLacksBase      error      the newest timeline is meant, and has no base
 *     unrelatedCluster     error      an earlier timeline is of a cluster that nothing connects with the chosen one
 *     rivalTimeline        error      an earlier timeline holds the target too, and was neither continued nor replaced
 *     laterWritesLost      error      the target is past the end, and a timeline without a base has later writes
 *     timeInGap            error      the time is past the end, and the next timeline may lack writes from before it
 *     clocksDisagree       warning    a superseded timeline has writes that are stamped after the time
 *     possiblyReplaced     warning    the time is past the end of a timeline that another cluster has replaced
 *     otherDeployment      warning    the chosen timeline has other peer URLs than the first, as after a rehearsal
 */
import { Refusal } from "../../backup/judgement/refusal.ts";
import { otherDeployments, writersOf } from "../../backup/repository/deployment.ts";
import { familyOf, mayHaveRestartedEmpty, relate } from "../../backup/repository/lineage.ts";
import { describePoint, type Repository } from "../../backup/repository/repository.ts";
import { compareHistories } from "../../backup/repository/same-history.ts";
import { describeLastWrite, describeTimeline, type TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";

export interface SelectedTimeline {
  /** It has a base at or before the target. */
  readonly summary: TimelineSummary;
  readonly warnings: readonly string[];
}

interface Selection {
  readonly target: RestoreTarget;
  readonly all: readonly TimelineSummary[];
  /** Without duplicates. */
  readonly summaries: readonly TimelineSummary[];
  /** @see withoutDuplicates */
  readonly diverging: ReadonlySet<string>;
  readonly chosen: TimelineSummary;
  /** The earlier timelines that hold the target. */
  readonly others: readonly TimelineSummary[];
}

/** @returns the message, if the rule applies. */
type Rule = (selection: Selection) => string | undefined;

const errorRules: readonly Rule[] = [unrelatedCluster, rivalTimeline, laterWritesLost, timeInGap];
const warningRules: readonly Rule[] = [clocksDisagree, possiblyReplaced, otherDeployment];

/** @param all - at least one. */
export async function selectTimeline(
  repository: Repository,
  all: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<SelectedTimeline> {
  const { url } = repository.store;
  const choices = all
    .filter((summary) => containsTarget(summary, target))
    .map(({ timeline }) => ({
      description: `timeline ${describeTimeline(timeline)}`,
      flags: { timeline: timeline.id },
    }));
  const rejection = (problem: string): Error =>
    new Refusal(`${problem}. ${url} holds:\n${all.map((each) => describe(each, all)).join("\n")}`, choices, {
      isBad: choices.length === 0,
    });
  const { summaries, diverging } = await withoutDuplicates(repository, all, target);
  const baseProblem = newestLacksBase(url, summaries, target);
  if (baseProblem !== undefined) throw rejection(baseProblem);
  const others = summaries.filter((summary) => containsTarget(summary, target));
  const chosen = others.pop();
  if (chosen === undefined) throw rejection(`${describeTarget(target)} is not restorable`);
  const selection = { target, all, summaries, diverging, chosen, others };
  for (const rule of errorRules) {
    const problem = rule(selection);
    if (problem !== undefined) throw rejection(problem);
  }
  return { summary: chosen, warnings: warningRules.flatMap((rule) => rule(selection) ?? []) };
}

function newestLacksBase(
  url: string,
  summaries: readonly TimelineSummary[],
  target: RestoreTarget,
): string | undefined {
  const { timeline, bases, lostBases } = summaries[summaries.length - 1];
  const isOnly = summaries.length === 1;
  const isMeant = isOnly || target.kind === "latest";
  if (bases.length > 0 || !isMeant) return undefined;
  const reason = lostBases.length === 0 ? "its first base was not uploaded" : `${url}/${lostBases[0].key} is missing`;
  const advice = isOnly ? "" : "; select an earlier one with --timeline";
  return `timeline ${timeline.id} cannot be restored, because ${reason}${advice}`;
}

/** The repository belongs to the cluster that came first. */
function unrelatedCluster({ all, chosen: { timeline: chosen } }: Selection): string | undefined {
  const timelines = all.map(({ timeline }) => timeline);
  const family = familyOf([chosen.id], timelines);
  const other = timelines.find(
    ({ id, clusterId }) => id < chosen.id && clusterId !== chosen.clusterId && !family.has(id),
  );
  if (other === undefined) return undefined;
  return (
    `timelines ${other.id} and ${chosen.id} belong to unrelated clusters: select one with --timeline. ` +
    `If one cluster replaced the other, record that with "quorate backup adopt"`
  );
}

function rivalTimeline(selection: Selection): string | undefined {
  const { target, chosen, others } = selection;
  const rival = others.find((other) => competes(other, selection));
  if (rival === undefined) return undefined;
  return `timelines ${rival.timeline.id} and ${chosen.timeline.id} both hold ${describeTarget(target)}: select one with --timeline`;
}

function laterWritesLost({ target, all, summaries, chosen }: Selection): string | undefined {
  if (target.kind !== "latest" && !isTimeAfter(target, chosen)) return undefined;
  const { id } = chosen.timeline;
  const hasLaterWrites = (other: TimelineSummary): boolean => {
    const relation = relate(chosen.timeline, other, all);
    return relation === "concurrent" || (relation === "same-log" && other.last.index > chosen.last.index);
  };
  const lost = summaries.find((other) => other.bases.length === 0 && other.timeline.id < id && hasLaterWrites(other));
  if (lost === undefined) return undefined;
  return `timeline ${lost.timeline.id} holds later writes, but has no base; to restore without them, give --timeline ${id}`;
}

function timeInGap({ target, summaries, chosen }: Selection): string | undefined {
  if (target.kind !== "time" || !isTimeAfter(target, chosen)) return undefined;
  if (!summaries.some((next) => hasGapBetween(chosen, next, target.timeMs))) return undefined;
  return `${describeTarget(target)} is in a gap of the backup. The last restorable point before it is ${describePoint(chosen.last)}`;
}

function clocksDisagree({ target, all, chosen, others }: Selection): string | undefined {
  if (target.kind !== "time") return undefined;
  const overlapping = others.find(
    (other) => other.last.timeMs > target.timeMs && relate(chosen.timeline, other, all) === "superseded",
  );
  if (overlapping === undefined) return undefined;
  return `the clocks disagree: the superseded timeline ${overlapping.timeline.id} also has writes stamped after ${describeTarget(target)}; select it with --timeline`;
}

/** A successor's manifest shows when it first reached the store, not when it began to serve. */
function possiblyReplaced({ target, all, summaries, chosen }: Selection): string | undefined {
  if (!isTimeAfter(target, chosen)) return undefined;
  const { id } = chosen.timeline;
  const successor = summaries.find(
    ({ timeline }) => timeline.id > id && relate(timeline, chosen, all) === "superseded",
  );
  if (successor === undefined) return undefined;
  return `this is the last state of timeline ${id}; the cluster of timeline ${successor.timeline.id} may already have replaced it at ${describeTarget(target)}`;
}

function otherDeployment({ all, chosen, others }: Selection): string | undefined {
  const { id, clusterId, peerUrls } = chosen.timeline;
  if (peerUrls === undefined) return undefined;
  const writers = writersOf(all.map(({ timeline }) => timeline));
  const foreign = otherDeployments(clusterId, writers);
  const first = writers.find((writer) => writer.peerUrls !== undefined) ?? chosen.timeline;
  if (!foreign.includes(first.clusterId)) return undefined;
  const other = others.findLast(({ timeline }) => foreign.includes(timeline.clusterId));
  if (other === undefined) return undefined;
  return `timeline ${id} was written at ${peerUrls.join(",")}, by another deployment than an earlier timeline; if that was a rehearsal, give --timeline ${other.timeline.id}`;
}

function isTimeAfter(target: RestoreTarget, { last }: TimelineSummary): boolean {
  return target.kind === "time" && target.timeMs > last.timeMs;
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

/** Whether an older timeline may be the one that the operator means. */
function competes(older: TimelineSummary, { target, all, diverging, chosen }: Selection): boolean {
  const { parent } = chosen.timeline;
  const relation = relate(chosen.timeline, older, all);
  const isContinued = parent?.reason === "gap" && parent.timeline === older.timeline.id;
  const hasDiverged = diverging.has(pairOf(older, chosen));
  // Revisions and indexes repeat after a restore or a new bootstrap.
  if (isPosition(target)) return hasDiverged || !isContinued;
  const sharesLog = relation === "same-log" && !hasDiverged;
  if (!sharesLog) return relation !== "superseded";
  const hasLaterWrites = older.last.index > chosen.last.index || older.last.revision > chosen.last.revision;
  return hasLaterWrites || mayHaveRestartedEmpty(chosen, older);
}

/** Whether `next` continues `chosen`, and may lack writes from before `timeMs`. */
function hasGapBetween(chosen: TimelineSummary, next: TimelineSummary, timeMs: number): boolean {
  const { id, parent, clusterId, createdAt } = next.timeline;
  const isLater = id > chosen.timeline.id;
  const isRelated = parent?.timeline === chosen.timeline.id || clusterId === chosen.timeline.clusterId;
  if (!isLater || !isRelated) return false;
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
