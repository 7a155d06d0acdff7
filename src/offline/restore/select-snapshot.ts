/** Selects a saved or scheduled snapshot for a restore target. One is used only where no timeline has the target. */
import { backupsAmong, isReadableName, parseBackupName } from "../../backup/catalog.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { describePoint } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { containsTarget } from "./select-timeline.ts";

/** Its Raft index is unknown until it is read, and is given as 0. */
export type SavedSnapshot = Base & { readonly clusterId: string };

interface Contents {
  readonly snapshots: readonly SavedSnapshot[];
  readonly summaries: readonly TimelineSummary[];
}

/** By the times in their names, which have whole seconds. Reads no record. */
export async function listSavedSnapshots(store: ObjectStore): Promise<SavedSnapshot[]> {
  const snapshots: SavedSnapshot[] = [];
  for await (const { key, size } of store.list("", { namePrefix: "etcd-" })) {
    const name = parseBackupName(key);
    if (name !== undefined) snapshots.push({ ...name, key, size, index: 0 });
  }
  return backupsAmong(snapshots).sort((a, b) => a.timeMs - b.timeMs || a.revision - b.revision);
}

/** @throws {Error} if several clusters may be meant. */
export async function selectSnapshot(
  store: ObjectStore,
  contents: Contents,
  target: RestoreTarget,
): Promise<{ readonly snapshot: SavedSnapshot; readonly warnings: readonly string[] } | undefined> {
  const { snapshots, summaries } = contents;
  if (target.kind === "index") return undefined;
  if (target.kind === "revision") {
    if (summaries.some((summary) => containsTarget(summary, target))) return undefined;
    const matches = snapshots.filter(({ revision }) => revision === target.revision);
    const snapshot = matches.at(-1);
    return (
      snapshot && {
        snapshot: await withRecord(store, snapshot),
        warnings: [...otherClusters(snapshot, matches), ...otherFormat(snapshot)],
      }
    );
  }
  const timeMs = target.kind === "time" ? target.timeMs : Infinity;
  const earlier = snapshots.filter((each) => each.timeMs <= timeMs);
  let snapshot = earlier.length === 0 ? undefined : await withRecord(store, earlier[earlier.length - 1]);
  while (snapshot !== undefined && snapshot.timeMs > timeMs) {
    earlier.pop();
    snapshot = earlier.length === 0 ? undefined : await withRecord(store, earlier[earlier.length - 1]);
  }
  if (snapshot === undefined) return undefined;
  const { clusterId, revision, sequence = 0 } = snapshot;
  const higher = earlier.filter((each) => each.clusterId === clusterId && each.revision > revision);
  const warnings = otherClusters(snapshot, earlier);
  if (higher.length > 0) {
    // The clock was set back, or a restore that kept the cluster ID lowered the revision.
    const highest = await withRecord(
      store,
      higher.reduce((most, each) => (each.revision > most.revision ? each : most)),
    );
    const [chosen, other] = (highest.sequence ?? 0) > sequence ? [highest, snapshot] : [snapshot, highest];
    snapshot = chosen;
    warnings.push(
      `times and revisions disagree about the order of ${chosen.key} and ${other.key}; select the latter with --to-revision ${other.revision}`,
    );
  }
  if (isCovered(snapshot, summaries, target)) return undefined;
  rejectAmbiguousCluster(store, snapshot, contents);
  const baseless = summaries.findLast((summary) => summary.bases.length === 0 && isAfter(summary, snapshot));
  if (baseless !== undefined) {
    const problem = `timeline ${baseless.timeline.id} has later writes than ${snapshot.key}, up to ${describePoint(baseless.last)}, but no base`;
    if (target.kind === "latest")
      throw new Error(`${problem}; to restore without them, give --to-revision ${snapshot.revision}`);
    warnings.push(problem);
  }
  return { snapshot, warnings: [...warnings, ...otherFormat(snapshot)] };
}

export function noBackup(store: ObjectStore, snapshots: readonly SavedSnapshot[], target: RestoreTarget): string {
  if (snapshots.length === 0) return `${store.url} holds no backup`;
  return (
    `${store.url} holds only snapshots, and none for ${describeTarget(target)}: they range from ` +
    `${describePoint(snapshots[0])} to ${describePoint(snapshots[snapshots.length - 1])}`
  );
}

/** Adds the exact time and the order of creation, if the record has them. */
async function withRecord(
  store: ObjectStore,
  snapshot: SavedSnapshot,
): Promise<SavedSnapshot & { readonly sequence?: number | undefined }> {
  const record: { readonly createdAt: string; readonly sequence?: number } | undefined = await getMetadata(
    store,
    snapshot.key,
  );
  return { ...snapshot, timeMs: Date.parse(record?.createdAt ?? "") || snapshot.timeMs, sequence: record?.sequence };
}

/** Whether a timeline has a later state than the snapshot: by revision within a cluster, otherwise by time. */
function isCovered(snapshot: SavedSnapshot, summaries: readonly TimelineSummary[], target: RestoreTarget): boolean {
  const candidates = summaries.filter((summary) => containsTarget(summary, target));
  const own = candidates.filter(({ timeline }) => timeline.clusterId === snapshot.clusterId);
  if (own.some(({ last }) => last.revision >= snapshot.revision)) return true;
  // Only a timeline that began after the snapshot can have replaced the snapshot's history.
  return candidates.some((summary) =>
    own.includes(summary)
      ? Date.parse(summary.timeline.createdAt) > snapshot.timeMs && summary.timeline.parent?.reason !== "gap"
      : summary.last.timeMs >= snapshot.timeMs,
  );
}

/** A plan does not read the snapshot, so only the name can show that the restore will fail. */
function otherFormat({ key }: SavedSnapshot): string[] {
  return isReadableName(key)
    ? []
    : [`${key} may have to be unpacked first: only gzip and zip are read, also inside age`];
}

function isAfter({ timeline, last }: TimelineSummary, snapshot: SavedSnapshot): boolean {
  return timeline.clusterId === snapshot.clusterId ? last.revision > snapshot.revision : last.timeMs > snapshot.timeMs;
}

function otherClusters(chosen: SavedSnapshot, snapshots: readonly SavedSnapshot[]): string[] {
  const other = snapshots.findLast(({ clusterId }) => clusterId !== chosen.clusterId);
  if (other === undefined) return [];
  return [
    `the snapshot is of cluster ${chosen.clusterId}, and the repository also holds ${other.key} of another cluster`,
  ];
}

/** A restored cluster begins after its predecessor has ended, at a higher revision. Snapshots do not record their ancestry. */
function rejectAmbiguousCluster(store: ObjectStore, chosen: SavedSnapshot, { snapshots, summaries }: Contents): void {
  const first = snapshots.find(({ clusterId }) => clusterId === chosen.clusterId) ?? chosen;
  const newest = summaries.at(-1)?.timeline;
  const timeline = newest?.clusterId === chosen.clusterId ? undefined : newest;
  const snapshot = snapshots.findLast(
    ({ clusterId, revision, timeMs }) =>
      clusterId !== chosen.clusterId && timeMs <= chosen.timeMs && (revision > first.revision || timeMs > first.timeMs),
  );
  // A time before the first timeline belongs to its predecessors.
  const isEarlier = summaries.every(
    (each) => Date.parse(each.timeline.createdAt) > chosen.timeMs || each.timeline.clusterId === chosen.clusterId,
  );
  const other = timeline !== undefined && !isEarlier ? timeline : snapshot;
  if (other === undefined) return;
  throw new Error(
    `${store.url} holds backups of several clusters: select one with "quorate restore --cluster-id ${chosen.clusterId}" ` +
      `(${describePoint(chosen)}) or "quorate restore --cluster-id ${other.clusterId}"`,
  );
}
