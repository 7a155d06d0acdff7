/** The restorable windows of a timeline, computed from its listing. Memory grows only with the bases and gaps. */
import type { ObjectStore } from "../store/object-store.ts";
import type { Base, Segment } from "./keys.ts";
import { type Point, pointOf } from "./repository.ts";
import { listSegments, SegmentPages } from "./segment-listing.ts";
import type { TimelineSummary } from "./timeline-summary.ts";
import type { Timeline } from "./timeline.ts";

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

export interface Windows {
  readonly windows: readonly RestorableWindow[];
  /** False if parts of the listing were skipped. They may have gaps that no member has recorded yet. */
  readonly isComplete: boolean;
}

/** The pages that {@link sampleWindows} reads before it skips. */
const sampledPages = 5;

/** Lists every segment. */
export async function scanWindows(store: ObjectStore, { timeline, bases }: TimelineSummary): Promise<Windows> {
  const runs = bases.length === 0 ? [] : await scanRuns(store, timeline.id, bases[0].index + 1);
  return { windows: windowsOf(timeline, bases, runs), isComplete: true };
}

/** Lists the first few thousand segments, and after them only those around each recorded gap. */
export async function sampleWindows(store: ObjectStore, summary: TimelineSummary): Promise<Windows> {
  const { timeline, bases, notes, head } = summary;
  if (bases.length === 0 || head === undefined) return { windows: windowsOf(timeline, bases, []), isComplete: true };
  const pages = new SegmentPages(store, timeline.id);
  const runs: Run[] = [];
  const read = async (index: number): Promise<number | undefined> => {
    const page = await pages.from(index);
    for (const segment of page) addToRuns(runs, segment);
    return SegmentPages.after(page);
  };
  let next: number | undefined = bases[0].index + 1;
  for (let count = 0; count < sampledPages && next !== undefined; count++) next = await read(next);
  const isComplete = next === undefined;
  const gapStarts = notes.flatMap((note) => (note.kind === "gap" ? note.first : [])).sort((a, b) => a - b);
  for (const first of gapStarts) {
    if (next === undefined || first <= next) continue;
    const before = (await pages.from(first - 1)).find((segment) => segment.first < first);
    if (before !== undefined) addToRuns(runs, { ...before, first: next });
    next = await read(first - 1);
  }
  if (next !== undefined) addToRuns(runs, { ...head, first: next });
  return { windows: windowsOf(timeline, bases, runs), isComplete };
}

/** Ascending, with missing entries between any two. Lists all segments that end at `fromIndex` or later. */
export async function scanRuns(store: ObjectStore, timeline: string, fromIndex: number): Promise<Run[]> {
  const runs: Run[] = [];
  for await (const segment of listSegments(store, timeline, fromIndex)) addToRuns(runs, segment);
  return runs;
}

/** Segments must be added by ascending last index. */
export function addToRuns(runs: Run[], segment: Segment): void {
  let { first } = segment;
  if (segment.index < (runs.at(-1)?.end.index ?? 0)) return;
  for (let last = runs.at(-1); last !== undefined && first <= last.end.index + 1; last = runs.at(-1)) {
    first = Math.min(first, last.first);
    runs.pop();
  }
  runs.push({ first, end: pointOf(segment) });
}

/** The last point that can be reached from `base`. */
export function reachOf(base: Point, runs: readonly Run[]): Point {
  const end = runs.find(({ first, end }) => first <= base.index + 1 && end.index > base.index)?.end;
  return end === undefined ? pointOf(base) : { ...end, revision: Math.max(end.revision, base.revision) };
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
