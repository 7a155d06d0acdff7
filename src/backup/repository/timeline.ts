/** A timeline is one unbroken history of one cluster: bases, and the Raft entries after them. This file has its manifest. */
import { isPermanent, type ObjectStore } from "../store/object-store.ts";
import { getJson, putJson } from "../store/transfer.ts";
import { type BasesFolder, listBasesFolder } from "./bases.ts";
import { recordedPeerUrls } from "./deployment.ts";
import { manifestKey, timelinePattern, timelinesFolder } from "./keys.ts";
import { formatTime, formatVersion } from "./repository.ts";
import { findHead } from "./segment-listing.ts";

export interface Timeline {
  /** A sequence number and a random suffix. Later timelines sort later. */
  readonly id: string;
  /** Hex, or {@link unknownCluster}. */
  readonly clusterId: string;
  /** RFC 3339, UTC. */
  readonly createdAt: string;
  /** Null if the history before this timeline is unknown. */
  readonly parent: TimelineParent | null;
  /** The timelines that this one replaces, each with the last Raft index that it had at that time. */
  readonly supersedes?: Readonly<Record<string, number>> | undefined;
  /** Earlier timelines with the same cluster ID and another Raft log. Manifests of release 0.3 and earlier lack it. */
  readonly otherHistories?: readonly string[] | undefined;
  /** The peer URLs that the members have had, oldest first; see deployment.ts. */
  readonly peerUrls?: readonly string[] | undefined;
}

export interface TimelineParent {
  readonly timeline: string;
  /** The last entry and revision that both timelines share. */
  readonly index: number;
  readonly revision: number;
  /** `gap`: the history continued, but some entries had not reached the repository. */
  readonly reason: "restore" | "gap";
  /** Of the members in the restored database. The parent's own manifest may lack them. */
  readonly peerUrls?: readonly string[] | undefined;
}

/** The cluster ID of a timeline that has lost its manifest and has no base record. */
export const unknownCluster = "0";

/** How many of the newest base records are searched for a copy of a lost manifest. */
const copiesMax = 3;

export class ManifestError extends Error {
  override readonly name = "ManifestError";
}

/** Oldest first. */
export async function listTimelineIds(store: ObjectStore, signal?: AbortSignal): Promise<string[]> {
  const folders = (await store.children(timelinesFolder, signal)).filter((name) => name.endsWith("/"));
  return folders.map((name) => name.slice(0, -1)).filter((id) => timelinePattern.test(id));
}

/** Undefined if the manifest is missing or corrupt. @throws {ManifestError} for a newer format. */
export async function readManifest(
  store: ObjectStore,
  id: string,
  signal?: AbortSignal,
): Promise<Timeline | undefined> {
  return parseManifest(await getJson(store, manifestKey(id), signal), id, `${store.url}/${manifestKey(id)}`);
}

/**
 * Replaces a lost manifest with the copy in a base's record, or else with what the listing shows.
 *
 * @returns undefined for a folder without manifest, bases and segments. @throws {ManifestError} for a newer format.
 */
export async function readTimeline(
  store: ObjectStore,
  id: string,
  signal?: AbortSignal,
): Promise<Timeline | undefined> {
  const recover = async (): Promise<Recovered> =>
    recoverManifest(store, id, await listBasesFolder(store, id, signal), signal);
  try {
    return (await readManifest(store, id, signal)) ?? (await recover()).timeline;
  } catch (error) {
    // A denied read does not show that the manifest is lost, so only a true copy replaces it.
    const recovered = isPermanent(error) ? await recover() : undefined;
    if (recovered?.isCopy !== true) throw error;
    return recovered.timeline;
  }
}

export function manifestOf(timeline: Timeline): object {
  return { format: formatVersion, ...timeline };
}

export function writeTimeline(store: ObjectStore, timeline: Timeline, signal?: AbortSignal): Promise<void> {
  return putJson(store, manifestKey(timeline.id), manifestOf(timeline), signal);
}

export function isParent(value: Partial<TimelineParent> | null | undefined): value is TimelineParent {
  return (
    timelinePattern.test(value?.timeline ?? "") &&
    Number.isSafeInteger(value?.index) &&
    Number.isSafeInteger(value?.revision) &&
    (value?.reason === "restore" || value?.reason === "gap")
  );
}

interface Recovered {
  readonly timeline: Timeline | undefined;
  readonly isCopy: boolean;
}

async function recoverManifest(
  store: ObjectStore,
  id: string,
  { bases, lostBases }: BasesFolder,
  signal: AbortSignal | undefined,
): Promise<Recovered> {
  let clusterId = unknownCluster;
  for (const { key } of [...lostBases, ...bases].slice(-copiesMax).reverse()) {
    const record = (await getJson(store, `${key}.json`, signal)) as Record<string, unknown> | null | undefined;
    const copy = parseManifest(record?.["manifest"], id, `${store.url}/${key}.json`);
    if (copy !== undefined) return { timeline: copy, isCopy: true };
    if (record?.["timeline"] === id && isClusterId(record["clusterId"])) clusterId = record["clusterId"];
  }
  const first = bases[0] ?? lostBases[0] ?? (await findHead(store, id, { signal }));
  return { timeline: first && { id, clusterId, createdAt: formatTime(first.timeMs), parent: null }, isCopy: false };
}

function parseManifest(json: unknown, id: string, url: string): Timeline | undefined {
  const value = json as (Timeline & { format: unknown }) | null | undefined;
  if (typeof value?.format === "number" && value.format > formatVersion)
    throw new ManifestError(
      `${url} has format ${value.format}, and this release reads ${formatVersion}: upgrade quorate`,
    );
  if (value?.format !== formatVersion) return undefined;
  const { clusterId, createdAt, parent, supersedes, otherHistories } = value;
  const peerUrls = recordedPeerUrls(value.peerUrls);
  const isValid =
    value.id === id &&
    isClusterId(clusterId) &&
    !Number.isNaN(Date.parse(createdAt)) &&
    (parent === null || isParent(parent)) &&
    Object.values(supersedes ?? {}).every(Number.isSafeInteger) &&
    (otherHistories === undefined || Array.isArray(otherHistories));
  return isValid
    ? { id, clusterId, createdAt, parent, supersedes: supersedes ?? undefined, otherHistories, peerUrls }
    : undefined;
}

function isClusterId(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f]{1,16}$/.test(value);
}
