/** Counts a backup's revisions by time. It rebuilds nothing: the segments' names suffice, except after a pause. */
import type { Point, Repository } from "../../backup/repository/repository.ts";
import { listSegments, SegmentPages } from "../../backup/repository/segment-listing.ts";
import type { Span } from "./spans.ts";

export interface ActivityBucket {
  /** Milliseconds since 1970. `end` is exclusive. */
  readonly start: number;
  readonly end: number;
  /** Null if the backup covers no part of the bucket. */
  writes: number | null;
}

export interface ActivityRange {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly bucketsMax: number;
}

/** A segment holds about a second. */
const widthsSeconds = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600];

/**
 * The first bucket is cut to the start of the backup. Empty without a continuous backup.
 *
 * @param isTimed - false for a revision that was uploaded late, so that the pause before it was the uploader's.
 * @param clusterRevision - if the backup has reached it, the time since its last write is covered too.
 */
export async function countActivity(
  { store }: Repository,
  spans: readonly Span[],
  { sinceMs, untilMs, bucketsMax }: ActivityRange,
  isTimed: (revision: number) => Promise<boolean>,
  clusterRevision = Infinity,
): Promise<ActivityBucket[]> {
  const windows = spans.flatMap(({ summary, from, to }) => {
    const bases = summary?.bases.filter(({ revision }) => from <= revision && revision <= to) ?? [];
    return summary === undefined || bases.length === 0 ? [] : { summary, bases, to };
  });
  const startMs = Math.max(sinceMs, Math.min(...windows.map(({ bases }) => bases[0].timeMs)));
  if (startMs >= untilMs) return [];
  const seconds = (untilMs - startMs) / 1000 / bucketsMax;
  const widthMs = 1000 * (widthsSeconds.find((width) => width >= seconds) ?? Math.ceil(seconds));
  const originMs = startMs - (startMs % widthMs);
  const indexOf = (timeMs: number): number => Math.floor((timeMs - originMs) / widthMs);
  const buckets = Array.from({ length: indexOf(untilMs) + 1 }, (_, at): ActivityBucket => ({
    start: Math.max(startMs, originMs + at * widthMs),
    end: originMs + (at + 1) * widthMs,
    writes: null,
  }));
  const unknown = new Set<ActivityBucket>();
  for (const window of windows) {
    const { summary, bases, to } = window;
    const { id } = summary.timeline;
    const isEarlier = ({ timeMs }: Point): boolean => timeMs < startMs;
    const base = bases.findLast(isEarlier) ?? bases[0];
    let reached: Point = base;
    const first = await new SegmentPages(store, id).seek(base.index + 1, summary.last.index, isEarlier);
    for await (const segment of listSegments(store, id, first)) {
      if (segment.revision > to) break;
      if (segment.revision <= reached.revision) continue;
      const bucket = isEarlier(segment) ? undefined : buckets.at(indexOf(segment.timeMs));
      if (bucket !== undefined) bucket.writes = (bucket.writes ?? 0) + segment.revision - reached.revision;
      const paused = buckets.slice(Math.max(0, indexOf(reached.timeMs) + 1), Math.max(0, indexOf(segment.timeMs)));
      if (paused.length > 0 && !(await isTimed(reached.revision + 1))) for (const each of paused) unknown.add(each);
      reached = segment;
    }
    const endMs = to >= clusterRevision ? untilMs : Math.max(reached.timeMs, bases[bases.length - 1].timeMs);
    for (const bucket of buckets)
      if (bucket.end > bases[0].timeMs && bucket.start <= endMs && !unknown.has(bucket)) bucket.writes ??= 0;
  }
  return buckets;
}
