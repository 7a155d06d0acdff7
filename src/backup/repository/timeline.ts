/** A timeline is one unbroken history of one cluster: bases, and the Raft entries after them. */
import type { ObjectStore } from "../store/object-store.ts";
import { getJson, putJson } from "../store/transfer.ts";
import {
  type Base,
  basesFolder,
  changesFolder,
  manifestKey,
  parseBaseKey,
  parseSegmentKey,
  type Segment,
  segmentKeyStart,
  timelinePattern,
  timelinesFolder,
} from "./keys.ts";
import { formatVersion } from "./repository.ts";

export interface Timeline {
  /** A sequence number and a random suffix. Later timelines sort later. */
  readonly id: string;
  /** Hex. */
  readonly clusterId: string;
  /** RFC 3339, UTC. */
  readonly createdAt: string;
  /** Null if the history before this timeline is unknown. */
  readonly parent: TimelineParent | null;
}

export interface TimelineParent {
  readonly timeline: string;
  /** The last entry and revision that both timelines share. */
  readonly index: number;
  readonly revision: number;
  /** `gap`: the history continued, but some entries never reached the repository. */
  readonly reason: "restore" | "gap";
}

/** Oldest first. */
export async function listTimelineIds(store: ObjectStore, signal?: AbortSignal): Promise<string[]> {
  const folders = (await store.children(timelinesFolder, signal)).filter((name) => name.endsWith("/"));
  return folders.map((name) => name.slice(0, -1)).filter((id) => timelinePattern.test(id));
}

/**
 * Oldest first.
 *
 * @param only - an ID or a number.
 * @throws {Error} for a manifest that cannot be read, and if `only` matches no timeline.
 */
export async function listTimelines(store: ObjectStore, only?: string): Promise<Timeline[]> {
  const all = await listTimelineIds(store);
  const ids = all.filter((id) => only === undefined || id === only || Number.parseInt(id) === Number(only));
  if (only !== undefined && ids.length === 0)
    throw new Error(`${store.url} has no timeline ${JSON.stringify(only)}; it has: ${all.join(", ") || "none"}`);
  const timelines: Timeline[] = [];
  for (const id of ids) {
    const timeline = await readTimeline(store, id);
    if (timeline !== undefined) timelines.push(timeline);
    // Retention deletes the manifest last, and leaves unrelated objects in place.
    else if ((await listBases(store, id)).length > 0) throw new Error(`${store.url}/${manifestKey(id)} is missing`);
  }
  return timelines;
}

/** Like {@link listTimelines}, but omits timelines that a member abandoned before the first segment. */
export async function listStartedTimelines(store: ObjectStore, only?: string): Promise<Timeline[]> {
  const started: Timeline[] = [];
  for (const timeline of await listTimelines(store, only)) {
    const { id } = timeline;
    if ((await baseSizes(store, id)).size > 0 || (await findHead(store, id)) !== undefined) started.push(timeline);
  }
  return started;
}

export class ManifestError extends Error {
  override readonly name = "ManifestError";
}

/** Undefined if the manifest is missing. @throws {ManifestError} */
export async function readTimeline(
  store: ObjectStore,
  id: string,
  signal?: AbortSignal,
): Promise<Timeline | undefined> {
  const value = (await getJson(store, manifestKey(id), signal)) as (Timeline & { format: unknown }) | null | undefined;
  if (value === undefined) return undefined;
  const url = `${store.url}/${manifestKey(id)}`;
  if (typeof value?.format === "number" && value.format > formatVersion)
    throw new ManifestError(
      `${url} has format ${value.format}, and this release reads ${formatVersion}: upgrade quorate`,
    );
  const isValid =
    value?.format === formatVersion &&
    value.id === id &&
    /^[0-9a-f]{1,16}$/.test(value.clusterId) &&
    !Number.isNaN(Date.parse(value.createdAt)) &&
    (value.parent === null || isParent(value.parent));
  if (!isValid) throw new ManifestError(`${url} is corrupt, or belongs to another timeline`);
  return { id, clusterId: value.clusterId, createdAt: value.createdAt, parent: value.parent };
}

export function isParent(value: Partial<TimelineParent> | null | undefined): value is TimelineParent {
  return (
    timelinePattern.test(value?.timeline ?? "") &&
    Number.isSafeInteger(value?.index) &&
    Number.isSafeInteger(value?.revision) &&
    (value?.reason === "restore" || value?.reason === "gap")
  );
}

export function writeTimeline(store: ObjectStore, timeline: Timeline, signal?: AbortSignal): Promise<void> {
  return putJson(store, manifestKey(timeline.id), { format: formatVersion, ...timeline }, signal);
}

/** The complete bases by ascending index. A base is complete once its `.json` exists. */
export async function listBases(store: ObjectStore, timeline: string, signal?: AbortSignal): Promise<Base[]> {
  const sizes = await baseSizes(store, timeline, signal);
  return [...sizes].flatMap(([key, size]) => (sizes.has(`${key}.json`) && parseBaseKey(timeline, key, size)) || []);
}

/** The keys of the bases of which only the `.json` remains. */
export async function listMissingBases(store: ObjectStore, timeline: string): Promise<string[]> {
  const sizes = await baseSizes(store, timeline);
  const keys = [...sizes.keys()].map((key) => key.replace(/\.json$/, ""));
  return keys.filter((key) => !sizes.has(key) && parseBaseKey(timeline, key, 0) !== undefined);
}

async function baseSizes(store: ObjectStore, timeline: string, signal?: AbortSignal): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for await (const { key, size } of store.list(basesFolder(timeline), { signal })) sizes.set(key, size);
  return sizes;
}

/** The segments that end at `fromIndex` or later, by ascending last index. They may overlap. */
export async function* listSegments(
  store: ObjectStore,
  timeline: string,
  fromIndex: number,
  signal?: AbortSignal,
): AsyncGenerator<Segment> {
  const after = segmentKeyStart(timeline, fromIndex);
  for await (const { key, size } of store.list(changesFolder(timeline), { after, signal })) {
    const segment = parseSegmentKey(timeline, key, size);
    if (segment !== undefined) yield segment;
  }
}

/** The segment that ends last, found without listing the whole timeline. */
export async function findHead(
  store: ObjectStore,
  timeline: string,
  signal?: AbortSignal,
): Promise<Segment | undefined> {
  const search = async (folder: string, depth: number): Promise<Segment | undefined> => {
    if (depth === 0) {
      let head: Segment | undefined;
      for await (const { key, size } of store.list(folder, { signal }))
        head = parseSegmentKey(timeline, key, size) ?? head;
      return head;
    }
    for (const name of (await store.children(folder, signal)).reverse()) {
      const head = /^\d+\/$/.test(name) ? await search(folder + name, depth - 1) : undefined;
      if (head !== undefined) return head;
    }
    return undefined;
  };
  return search(changesFolder(timeline), 2);
}
