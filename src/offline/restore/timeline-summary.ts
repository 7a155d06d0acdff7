/** Where each timeline of a repository begins and ends. */
import type { Base, Segment } from "../../backup/repository/keys.ts";
import type { Point } from "../../backup/repository/repository.ts";
import {
  findHead,
  listBases,
  listTimelineIds,
  listTimelines,
  type Timeline,
} from "../../backup/repository/timeline.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";

export interface TimelineSummary {
  readonly timeline: Timeline;
  readonly bases: readonly Base[];
  /** The last segment. */
  readonly head: Segment | undefined;
  /** The end of the last segment or base. */
  readonly last: Point;
}

/** The non-empty timelines, oldest first. With `only`, the other timelines contribute only to `highestRevision`. */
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
    if (last !== undefined && timeline !== undefined) summaries.push({ timeline, bases, head, last });
  }
  return { summaries, highestRevision };
}
