/** The restorable windows of a repository, computed from its listing. Memory grows only with the bases and gaps. */
import type { ObjectStore } from "../store/object-store.ts";
import type { Base } from "./keys.ts";
import { type Point, pointOf } from "./repository.ts";
import { listBases, listSegments, listTimelines, type Timeline } from "./timeline.ts";

/** Every point from `from` to `to` has a base and all entries after it. */
export interface RestorableWindow {
  readonly timeline: string;
  readonly clusterId: string;
  readonly from: Point;
  readonly to: Point;
  readonly bases: readonly Base[];
}

/** Consecutive entries that the segments cover. */
export interface Run {
  readonly first: number;
  readonly end: Point;
}

export interface Coverage {
  /** Ascending, with missing entries between any two. */
  readonly runs: readonly Run[];
  readonly segments: number;
  readonly bytes: number;
}

/** Oldest first. */
export async function listWindows(store: ObjectStore, only?: string): Promise<RestorableWindow[]> {
  const windows: RestorableWindow[] = [];
  for (const timeline of await listTimelines(store, only)) {
    const bases = await listBases(store, timeline.id);
    if (bases.length === 0) continue;
    windows.push(...windowsOf(timeline, bases, (await scanCoverage(store, timeline.id, bases[0].index + 1)).runs));
  }
  return windows;
}

/** Lists the segments that end at `fromIndex` or later. */
export async function scanCoverage(
  store: ObjectStore,
  timeline: string,
  fromIndex: number,
  signal?: AbortSignal,
): Promise<Coverage> {
  const runs: Run[] = [];
  let segments = 0;
  let bytes = 0;
  for await (const segment of listSegments(store, timeline, fromIndex, signal)) {
    let { first } = segment;
    for (let last = runs.at(-1); last !== undefined && first <= last.end.index + 1; last = runs.at(-1)) {
      first = Math.min(first, last.first);
      runs.pop();
    }
    runs.push({ first, end: pointOf(segment) });
    segments++;
    bytes += segment.size;
  }
  return { runs, segments, bytes };
}

/** The last point that can be reached from `base`. */
export function reachOf(base: Point, runs: readonly Run[]): Point {
  const end = runs.find(({ first, end }) => first <= base.index + 1 && end.index > base.index)?.end;
  if (end === undefined) return pointOf(base);
  return {
    index: end.index,
    revision: Math.max(end.revision, base.revision),
    timeMs: Math.max(end.timeMs, base.timeMs),
  };
}

export function windowsOf(
  { id, clusterId }: Timeline,
  bases: readonly Base[],
  runs: readonly Run[],
): RestorableWindow[] {
  const windows: { timeline: string; clusterId: string; from: Point; to: Point; bases: Base[] }[] = [];
  for (const base of bases) {
    const to = reachOf(base, runs);
    const last = windows.at(-1);
    // A base may lie a few entries after the last segment, because segments end with a request.
    if (last !== undefined && (base.index <= last.to.index || base.revision === last.to.revision)) {
      last.bases.push(base);
      if (to.index >= last.to.index) last.to = to;
    } else windows.push({ timeline: id, clusterId, from: pointOf(base), to, bases: [base] });
  }
  return windows;
}
