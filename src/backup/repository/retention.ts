/** Deletes the bases and segments that no point inside the retention window needs. */
import type { Retention } from "../catalog.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { type Base, basesFolder, manifestKey, parseBaseKey, verificationKey } from "./keys.ts";
import { findHead, listBases, listSegments, type Timeline } from "./timeline.ts";

export interface Pruning {
  readonly store: ObjectStore;
  /** All timelines of the repository, oldest first. */
  readonly timelines: readonly Timeline[];
  /** The timeline that the caller writes to. */
  readonly current: Timeline;
  readonly retention: Retention;
  readonly nowMs: number;
  readonly signal?: AbortSignal;
}

/** An ancestor that is written to for longer than this after its successor began belongs to a cluster that still runs. */
const overlapMsMax = 120_000;

/**
 * Keeps the newest `count` bases, and the newest base from before the age limit, with everything after them. Only the
 * current timeline and its predecessors are pruned.
 *
 * @returns the number of deleted objects.
 */
export async function prune(pruning: Pruning): Promise<number> {
  const { store, current, retention, nowMs, signal } = pruning;
  if (retention.count === 0 && retention.ageMs === 0) return 0;
  const lineage = await lineageOf(pruning);
  const bases: { readonly timeline: Timeline; readonly base: Base }[] = [];
  for (const timeline of lineage)
    for (const base of await listBases(store, timeline.id, signal)) bases.push({ timeline, base });
  if (bases.at(-1)?.timeline.id !== current.id) return 0;
  const byCount = retention.count === 0 ? Infinity : bases.length - retention.count;
  // The first base inside the window bounds the search, even if the clock was set back later.
  const inside = bases.findIndex(({ base }) => base.timeMs > nowMs - retention.ageMs);
  const byAge = retention.ageMs === 0 ? Infinity : (inside < 0 ? bases.length : inside) - 1;
  const oldest = bases[Math.max(0, Math.min(byCount, byAge))];
  let removed = 0;
  for (const { id } of lineage.filter(({ id }) => id < oldest.timeline.id)) {
    removed += await removeBefore(pruning, id, Infinity);
    await store.remove(verificationKey(id), signal);
    await store.remove(manifestKey(id), signal);
  }
  return removed + (await removeBefore(pruning, oldest.timeline.id, oldest.base.index));
}

/** The current timeline, its ancestors, and the earlier timelines of their clusters since their bootstrap; oldest first. */
async function lineageOf({ store, timelines, current, nowMs, signal }: Pruning): Promise<Timeline[]> {
  const lineage = [current];
  // Until then, an ancestor that still runs looks like one that has stopped.
  if (nowMs < Date.parse(current.createdAt) + 2 * overlapMsMax) return lineage;
  for (const timeline of timelines.filter(({ id }) => id < current.id).reverse()) {
    // Members that lost their disks bootstrap an empty cluster with the old ID. Its timeline has no parent.
    const isSameHistory = Boolean(lineage.find(({ clusterId }) => clusterId === timeline.clusterId)?.parent);
    if (!isSameHistory && !lineage.some(({ parent }) => parent?.timeline === timeline.id)) continue;
    const head = await findHead(store, timeline.id, signal);
    if ((head?.timeMs ?? 0) <= Date.parse(current.createdAt) + overlapMsMax) lineage.unshift(timeline);
  }
  return lineage;
}

/** Deletes the bases first, so that an interruption leaves no base without its segments. */
async function removeBefore({ store, signal }: Pruning, timeline: string, index: number): Promise<number> {
  const keys: string[] = [];
  for await (const { key } of store.list(basesFolder(timeline), { signal })) {
    const base = parseBaseKey(timeline, key.replace(/\.json$/, ""), 0);
    if (base !== undefined && base.index < index) keys.push(key);
  }
  for (const key of keys.reverse()) await store.remove(key, signal);
  let removed = keys.length;
  // The last segment stays: members recognize their timeline by it.
  const end = index === Infinity ? index : Math.min(index + 1, (await findHead(store, timeline, signal))?.index ?? 0);
  for await (const segment of listSegments(store, timeline, 0, signal)) {
    if (segment.index >= end) break;
    await store.remove(segment.key, signal);
    removed++;
  }
  return removed;
}
