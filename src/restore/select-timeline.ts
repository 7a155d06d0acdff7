/** Selects the timeline of a restore target, and refuses to guess between two histories. */
import type { Base } from "../backup/repository/keys.ts";
import { describePoint, type Point } from "../backup/repository/repository.ts";
import {
  findHead,
  listBases,
  listMissingBases,
  listTimelineIds,
  listTimelines,
  type Timeline,
} from "../backup/repository/timeline.ts";
import type { ObjectStore } from "../backup/store/object-store.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";

export interface TimelineSummary {
  readonly timeline: Timeline;
  readonly bases: readonly Base[];
  /** The end of the last segment or base. */
  readonly last: Point;
}

/** The timelines that hold anything, oldest first. With `only`, the others are read for their last revision alone. */
export async function summarizeTimelines(
  store: ObjectStore,
  only: string | undefined,
): Promise<{ readonly summaries: TimelineSummary[]; readonly highestRevision: number }> {
  const timelines = await listTimelines(store, only);
  const summaries: TimelineSummary[] = [];
  let highestRevision = 0;
  for (const id of await listTimelineIds(store)) {
    const bases = await listBases(store, id);
    const head = await findHead(store, id);
    const base = bases.at(-1);
    const last = base !== undefined && base.index >= (head?.index ?? 0) ? base : head;
    const timeline = timelines.find((each) => each.id === id);
    highestRevision = Math.max(highestRevision, last?.revision ?? 0);
    if (last !== undefined && timeline !== undefined) summaries.push({ timeline, bases, last });
  }
  return { summaries, highestRevision };
}

/** @param summaries - at least one. @returns a timeline with a base at or before the target. */
export async function selectTimeline(
  store: ObjectStore,
  summaries: readonly TimelineSummary[],
  target: RestoreTarget,
): Promise<TimelineSummary> {
  const newest = summaries[summaries.length - 1];
  const refuse = (problem: string): Error =>
    new Error(`${problem}. ${store.url} holds:\n${summaries.map(describe).join("\n")}`);
  if (newest.bases.length === 0 && (target.kind === "latest" || summaries.length === 1)) {
    const [missing] = await listMissingBases(store, newest.timeline.id);
    const reason = missing === undefined ? "its first base was not uploaded" : `${store.url}/${missing} is missing`;
    const advice = summaries.length === 1 ? "" : "; select an earlier one with --timeline";
    throw refuse(`timeline ${newest.timeline.id} cannot be restored, because ${reason}${advice}`);
  }
  const candidates = summaries.filter((summary) => holds(summary, target));
  const chosen = candidates.at(-1);
  if (chosen === undefined) throw refuse(`${describeTarget(target)} is not restorable`);
  const rival = candidates.find((other) => other !== chosen && competes(other, chosen, target));
  if (rival !== undefined)
    throw refuse(
      `timelines ${rival.timeline.id} and ${chosen.timeline.id} both hold ${describeTarget(target)}: select one with --timeline`,
    );
  if (target.kind === "time" && target.timeMs > chosen.last.timeMs) {
    const next = summaries.find(
      ({ timeline }) => timeline.id > chosen.timeline.id && follows(timeline, chosen.timeline),
    );
    if (
      next !== undefined &&
      (next.timeline.parent?.reason === "gap" || Date.parse(next.timeline.createdAt) <= target.timeMs)
    )
      throw refuse(
        `${describeTarget(target)} is in a gap of the backup. The last restorable point before it is ${describePoint(chosen.last)}`,
      );
  }
  return chosen;
}

function holds({ bases, last }: TimelineSummary, target: RestoreTarget): boolean {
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
  if (older.last.timeMs <= Date.parse(createdAt)) return startsOver;
  if (clusterId !== older.timeline.clusterId) return true;
  // After an outage two members may each start a timeline of the same history. All members then move to the newer one.
  return older.last.timeMs > chosen.last.timeMs && older.last.index !== chosen.last.index;
}

function describe({ timeline, bases, last }: TimelineSummary): string {
  const range = bases.length === 0 ? "no base" : `${describePoint(bases[0])} to ${describePoint(last)}`;
  return `  timeline ${timeline.id} of cluster ${timeline.clusterId}: ${range}`;
}
