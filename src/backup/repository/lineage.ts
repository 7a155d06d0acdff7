/**
 * How the timelines of a repository are related. A repository belongs to one cluster and its restored descendants.
 * Restores, retention and the members' health check all decide by these rules, from manifests and Raft positions.
 */
import type { ObjectStore } from "../store/object-store.ts";
import { compareHistories } from "./same-history.ts";
import type { TimelineSummary } from "./timeline-summary.ts";
import type { Timeline } from "./timeline.ts";

/**
 * - `same-log`: parts of one Raft log, so their indexes are comparable.
 * - `superseded`: the newer one replaced the older one, which has not been written to since.
 * - `concurrent`: they have a common ancestor, but the older one was still written to after the newer one began.
 * - `unrelated`: nothing connects them.
 */
export type Relation = "same-log" | "superseded" | "concurrent" | "unrelated";

/** @param all - the timelines of the repository, oldest first. */
export function relate(newer: Timeline, older: TimelineSummary, all: readonly TimelineSummary[]): Relation {
  const timelines = all.map(({ timeline }) => timeline);
  const { id } = older.timeline;
  // Members that move to another timeline of their Raft log keep the predecessors of the first.
  const own = [...timelines.filter((each) => each.id > id && each.id < newer.id && isSameLog(newer, each)), newer];
  const recorded = Math.max(...own.map(({ supersedes }) => supersedes?.[id] ?? -1));
  if (older.last.index <= recorded) return "superseded";
  if (own.every((each) => isSameLog(each, older.timeline))) return "same-log";
  if (recorded >= 0) return "concurrent";
  if (!familyOf([newer.id], [...timelines, newer]).has(id)) return "unrelated";
  // Manifests of earlier releases record no positions, and the positions of two Raft logs are not comparable.
  return older.last.timeMs <= Date.parse(own[0].createdAt) ? "superseded" : "concurrent";
}

/** The IDs of all timelines that descend from a common ancestor with one of `ids`, or were adopted by one that does. */
export function familyOf(ids: readonly string[], timelines: readonly Timeline[]): Set<string> {
  const groups = timelines.map((timeline) => [
    timeline.id,
    ...(timeline.parent === null ? [] : [timeline.parent.timeline]),
    ...Object.keys(timeline.supersedes ?? {}),
    ...timelines.filter((each) => each.id < timeline.id && isSameLog(timeline, each)).map(({ id }) => id),
  ]);
  const family = new Set(ids);
  for (const id of family)
    for (const group of groups) if (group.includes(id)) for (const relative of group) family.add(relative);
  return family;
}

/** The timelines because of which a restore of the latest state would not select `own` without `--timeline`. */
export async function rivalsOf(
  store: ObjectStore,
  own: Timeline,
  all: readonly TimelineSummary[],
  hasOtherHistory: (id: string) => boolean,
): Promise<Timeline[]> {
  const summary = all.find(({ timeline }) => timeline.id === own.id);
  const isRival = async (other: TimelineSummary): Promise<boolean> => {
    const { id, clusterId } = other.timeline;
    if (id >= own.id) return id > own.id && (clusterId !== own.clusterId || hasOtherHistory(id));
    const relation = relate(own, other, all);
    if (relation !== "same-log") return relation !== "superseded";
    if (summary === undefined || other.bases.length === 0 || !mayHaveRestartedEmpty(summary, other)) return false;
    return (await compareHistories({ store, identities: [] }, summary, other)) !== "same";
  };
  const rivals: Timeline[] = [];
  for (const other of all) if (await isRival(other)) rivals.push(other.timeline);
  return rivals;
}

/** Members that lost their disks bootstrap an empty cluster with the old ID. Earlier releases did not record that. */
export function mayHaveRestartedEmpty({ timeline, bases }: TimelineSummary, older: TimelineSummary): boolean {
  const isUnrecorded = timeline.parent === null && timeline.otherHistories === undefined;
  return isUnrecorded && (bases.at(0)?.revision ?? Infinity) < (older.head ?? older.last).revision;
}

/** A restore and a new bootstrap may keep the cluster ID. The member that created `newer` compared the entries. */
export function isSameLog(newer: Timeline, older: Timeline): boolean {
  if (newer.clusterId !== older.clusterId) return false;
  if (newer.otherHistories === undefined) return newer.parent?.reason !== "restore";
  return !newer.otherHistories.includes(older.id);
}
