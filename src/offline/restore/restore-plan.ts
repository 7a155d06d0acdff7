/** Selects the timeline, base and segments that lead to a restore point. Reads listings and manifests, and a segment where timelines overlap. */
import { type Base, changesFolder, type Segment } from "../../backup/repository/keys.ts";
import { describePoint, formatTime, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { listSnapshots } from "../../backup/repository/snapshots.ts";
import { listSegments, type Timeline } from "../../backup/repository/timeline.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { selectTimeline } from "./select-timeline.ts";
import { summarizeTimelines, type TimelineSummary } from "./timeline-summary.ts";

export type { RestoreTarget } from "./restore-target.ts";

export interface RestorePlan {
  readonly target: RestoreTarget;
  /** Undefined for a saved snapshot, which has no changes after it. */
  readonly timeline: Timeline | undefined;
  /** Hex. */
  readonly clusterId: string;
  readonly base: Base;
  /** Used if `base` turns out to be corrupt; newest first. */
  readonly earlierBases: readonly Base[];
  /** The segment that holds the target; undefined if the base is enough. */
  readonly lastSegment: Segment | undefined;
  /** The end of the base or the last segment. The target may be earlier. */
  readonly end: Point;
  /** The point before the last segment. */
  readonly beforeEnd: Point;
  readonly segments: number;
  readonly segmentBytes: number;
  /** The highest revision in the whole repository. Clients may have seen it. */
  readonly highestRevision: number;
}

/** The error message ends with the last restorable point. */
export class BrokenChainError extends Error {
  override readonly name = "BrokenChainError";

  constructor(problem: string, timeline: string, last: Point, options?: ErrorOptions) {
    super(
      `${problem}. The last restorable point before it is ${describePoint(last)} ` +
        `(--timeline ${timeline} --to-index ${last.index})`,
      options,
    );
  }
}

export function missingEntries(store: ObjectStore, timeline: string, first: number, last: number): string {
  return `the segment with entries ${first} to ${last} is missing from ${store.url}/${changesFolder(timeline)}`;
}

type Snapshot = Base & { readonly clusterId: string };

/** @throws {Error} if the target is not restorable, or is ambiguous. */
export async function planRestore(repository: Repository, target: RestoreTarget): Promise<RestorePlan> {
  const { store } = repository;
  const { summaries, highestRevision: highestInTimelines } = await summarizeTimelines(store, repository.timeline);
  const snapshots = repository.timeline === undefined ? await verifiedSnapshots(store) : [];
  const highestRevision = snapshots.reduce((most, { revision }) => Math.max(most, revision), highestInTimelines);
  const snapshot = selectSnapshot(snapshots, summaries, target);
  if (snapshot === undefined) {
    if (summaries.length === 0) throw new Error(noBackup(store, snapshots, target));
    return {
      ...(await planChanges(store, await selectTimeline(repository, summaries, target), target)),
      highestRevision,
    };
  }
  rejectAmbiguousCluster(store, snapshot, { snapshots, summaries }, target);
  const { clusterId } = snapshot;
  const changes = {
    lastSegment: undefined,
    end: pointOf(snapshot),
    beforeEnd: pointOf(snapshot),
    segments: 0,
    segmentBytes: 0,
  };
  return { target, timeline: undefined, clusterId, base: snapshot, earlierBases: [], ...changes, highestRevision };
}

/** Oldest first. Their Raft index is unknown until they are read. */
export async function verifiedSnapshots(store: ObjectStore): Promise<Snapshot[]> {
  const snapshots = (await listSnapshots(store)).flatMap(({ name: key, clusterId, facts }) => {
    if (facts === undefined) return [];
    const { revision, size, createdAt } = facts;
    return {
      key,
      clusterId,
      index: 0,
      revision,
      size,
      timeMs: Date.parse(createdAt),
      isEncrypted: key.endsWith(".age"),
    };
  });
  return snapshots.sort((a, b) => a.timeMs - b.timeMs);
}

/** A saved snapshot is used only where no timeline has the target. */
function selectSnapshot(
  snapshots: readonly Snapshot[],
  summaries: readonly TimelineSummary[],
  target: RestoreTarget,
): Snapshot | undefined {
  if (target.kind === "index") return undefined;
  if (target.kind === "revision") {
    const { revision } = target;
    if (summaries.some(({ bases, last }) => bases[0]?.revision <= revision && revision <= last.revision))
      return undefined;
    return snapshots.findLast((snapshot) => snapshot.revision === revision);
  }
  const timeMs = target.kind === "time" ? target.timeMs : Infinity;
  const snapshot = snapshots.findLast((each) => each.timeMs <= timeMs);
  if (snapshot === undefined) return undefined;
  const isCovered = summaries.some(
    ({ timeline, bases, last }) =>
      bases[0]?.timeMs <= timeMs &&
      (last.timeMs >= snapshot.timeMs ||
        (timeline.clusterId === snapshot.clusterId && last.revision >= snapshot.revision)),
  );
  return isCovered ? undefined : snapshot;
}

/** Clusters may share a repository. A restored cluster begins after its predecessor has ended, at a higher revision. */
function rejectAmbiguousCluster(
  store: ObjectStore,
  chosen: Snapshot,
  { snapshots, summaries }: { readonly snapshots: readonly Snapshot[]; readonly summaries: readonly TimelineSummary[] },
  target: RestoreTarget,
): void {
  if (target.kind === "revision") return;
  const first = snapshots.find(({ clusterId }) => clusterId === chosen.clusterId) ?? chosen;
  const otherCluster = [
    ...snapshots.map((each) => ({ ...each, flag: `--to-revision ${each.revision}` })),
    ...summaries.map(({ timeline: { id, clusterId }, last }) => ({ ...last, clusterId, flag: `--timeline ${id}` })),
  ].findLast(
    ({ clusterId, revision, timeMs }) =>
      clusterId !== chosen.clusterId && timeMs <= chosen.timeMs && (revision > first.revision || timeMs > first.timeMs),
  );
  if (otherCluster === undefined) return;
  throw new Error(
    `${store.url} holds backups of several clusters: select cluster ${chosen.clusterId} with ` +
      `"quorate restore --to-revision ${chosen.revision}", or cluster ${otherCluster.clusterId} with "quorate restore ${otherCluster.flag}"`,
  );
}

function noBackup(store: ObjectStore, snapshots: readonly Snapshot[], target: RestoreTarget): string {
  if (snapshots.length === 0) return `${store.url} holds no backup`;
  return (
    `${store.url} holds only snapshots, and none for ${describeTarget(target)}: they range from ` +
    `${describePoint(snapshots[0])} to ${describePoint(snapshots[snapshots.length - 1])}`
  );
}

/** Whether everything up to `point` belongs to the target, and later entries may belong to it too. */
function isBefore(point: Point, target: RestoreTarget): boolean {
  if (target.kind === "revision") return point.revision < target.revision;
  if (target.kind === "index") return point.index < target.index;
  return target.kind === "latest" || point.timeMs <= target.timeMs;
}

async function planChanges(
  store: ObjectStore,
  { timeline, bases, last }: TimelineSummary,
  target: RestoreTarget,
): Promise<Omit<RestorePlan, "highestRevision">> {
  // A base at the target revision may hold later leases and users, so an earlier base is preferred.
  const at = Math.max(
    0,
    bases.findLastIndex((base) => isBefore(base, target)),
  );
  const planFrom = async (position: number): Promise<Omit<RestorePlan, "highestRevision">> => {
    const earlierBases = bases.slice(0, position).reverse();
    const base = bases[position];
    const chain = await followChain(store, timeline.id, { base, last, next: bases[position + 1] }, target);
    return { target, timeline, clusterId: timeline.clusterId, base, earlierBases, ...chain };
  };
  const next = bases.at(at + 1);
  if (target.kind === "index" && next?.index === target.index) return planFrom(at + 1);
  return planFrom(at).catch((error: unknown) => {
    if (target.kind === "revision" && next?.revision === target.revision) return planFrom(at + 1);
    throw error;
  });
}

async function followChain(
  store: ObjectStore,
  timeline: string,
  { base, next, last }: { readonly base: Base; readonly next: Base | undefined; readonly last: Point },
  target: RestoreTarget,
): Promise<Pick<RestorePlan, "lastSegment" | "end" | "beforeEnd" | "segments" | "segmentBytes">> {
  let lastSegment: Segment | undefined;
  let end = pointOf(base);
  let before = end;
  let segments = 0;
  let segmentBytes = 0;
  /** The first entry after a gap. A longer segment, which is listed later, may still close the gap. */
  let resumesAt: number | undefined;
  for await (const segment of listSegments(store, timeline, base.index + 1)) {
    if (segment.index === lastSegment?.index && segment.fingerprint !== lastSegment.fingerprint) {
      throw new BrokenChainError(
        `${store.url}/${segment.key} and ${lastSegment.key} hold different entries`,
        timeline,
        before,
      );
    }
    if (segment.index <= end.index) continue;
    if (!isBefore(end, target)) break;
    if (segment.first > end.index + 1) {
      resumesAt = Math.min(resumesAt ?? Infinity, segment.first);
      continue;
    }
    lastSegment = segment;
    before = end;
    end = { ...pointOf(segment), revision: Math.max(segment.revision, end.revision) };
    resumesAt = undefined;
    segments++;
    segmentBytes += segment.size;
  }
  if (isBefore(end, target)) {
    if (resumesAt === undefined && next !== undefined && next.revision > end.revision) resumesAt = next.index + 1;
    if (resumesAt !== undefined)
      throw new BrokenChainError(missingEntries(store, timeline, end.index + 1, resumesAt - 1), timeline, end);
    if (target.kind === "revision" || target.kind === "index")
      throw new Error(
        `${describeTarget(target)} is not in ${store.url}: timeline ${timeline} ends with revision ${last.revision} at ${formatTime(last.timeMs)}`,
      );
  }
  return { lastSegment, end, beforeEnd: before, segments, segmentBytes };
}
