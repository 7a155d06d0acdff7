/** Selects a saved or scheduled snapshot for a restore target. One is used only where no timeline has the target. */
import { inHistoryOrder, isUnconfirmed, sequenceOf } from "../../backup/backup-order.ts";
import { type Backup, backupsAmong, isReadableName, parseBackupName } from "../../backup/catalog.ts";
import { readTimelinesAt, withDamage, withRecord as withReadableRecord } from "../../backup/judgement/evidence.ts";
import { isContradicted, judge, type Judgement, type StoredBackup } from "../../backup/judgement/judge.ts";
import { type Choice, Refusal, refusalOf } from "../../backup/judgement/refusal.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { describePoint, type Repository } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { isSelected } from "./select-base.ts";
import { containsTarget } from "./select-timeline.ts";

/** Its Raft index is unknown until it is read, and is given as 0. */
export type SavedSnapshot = Base & { readonly clusterId: string };

type RecordedSnapshot = SavedSnapshot & Pick<Backup, "facts"> & Pick<StoredBackup, "record">;

interface Contents {
  readonly snapshots: readonly SavedSnapshot[];
  readonly summaries: readonly TimelineSummary[];
}

export interface JudgedSnapshot {
  readonly snapshot: SavedSnapshot & StoredBackup;
  readonly judgement: Judgement;
}

type Selection = JudgedSnapshot & { readonly warnings: readonly string[] };

const uncertainNamedMax = 5;
/** The records that are searched for a difference which an earlier release has not passed on. */
const previousMax = 8;

/** By the times in their names, which have whole seconds. Reads no record. */
export async function listSavedSnapshots(store: ObjectStore): Promise<SavedSnapshot[]> {
  const snapshots: SavedSnapshot[] = [];
  for await (const { key, size } of store.list("", { namePrefix: "etcd-" })) {
    const name = parseBackupName(key);
    if (name !== undefined) snapshots.push({ ...name, key, size, index: 0 });
  }
  return backupsAmong(snapshots).sort((a, b) => a.timeMs - b.timeMs || a.revision - b.revision);
}

/**
 * Reads its record, and those of the snapshots that may contradict it.
 *
 * @param snapshots - from {@link listSavedSnapshots}.
 */
export async function judgeSnapshot(
  store: ObjectStore,
  snapshots: readonly SavedSnapshot[],
  wanted: SavedSnapshot,
): Promise<JudgedSnapshot> {
  const { key, clusterId } = wanted;
  const own = snapshots.filter((each) => each.clusterId === clusterId);
  // The retention may have deleted it since the caller's listing.
  const all = await withDamage(store, own.some((each) => each.key === key) ? own : [wanted]);
  const at = all.findIndex((each) => each.key === key);
  const snapshot = await withReadableRecord(store, all[at]);
  const earlier = snapshot.record?.sequence === undefined ? all.slice(0, at) : [];
  const higher = earlier.findLast(({ revision }) => revision > snapshot.revision);
  const { rowChecks, retained, differsFrom } = snapshot.record ?? {};
  const previous = rowChecks === undefined && retained !== undefined ? all.slice(0, at).slice(-previousMax) : [];
  const others: StoredBackup[] = [];
  for (const other of all.toSpliced(at, 1)) {
    const isRival = [all[at + 1], higher, ...previous].includes(other) || other.key === differsFrom?.name;
    others.push(isRival ? await withReadableRecord(store, other) : other);
  }
  const timelinesAt = await readTimelinesAt(store);
  return { snapshot, judgement: judge({ snapshot, others, timelines: timelinesAt(snapshot) }) };
}

/** Reads every record. */
export async function judgeSnapshots(
  store: ObjectStore,
  snapshots: readonly SavedSnapshot[],
): Promise<JudgedSnapshot[]> {
  const all: (SavedSnapshot & StoredBackup)[] = [];
  for (const snapshot of await withDamage(store, snapshots)) all.push(await withReadableRecord(store, snapshot));
  if (all.length === 0) return [];
  const timelinesAt = await readTimelinesAt(store);
  return all.map((snapshot) => {
    const others = all.filter((other) => other !== snapshot && other.clusterId === snapshot.clusterId);
    return { snapshot, judgement: judge({ snapshot, others, timelines: timelinesAt(snapshot) }) };
  });
}

/** @throws {Refusal} if the snapshot is contradicted and not named, or if several clusters may be meant. */
export async function selectSnapshot(
  repository: Repository,
  contents: Contents,
  target: RestoreTarget,
): Promise<Selection | undefined> {
  const { store } = repository;
  const { snapshots, summaries } = contents;
  if (target.kind === "index") return undefined;
  const matches = snapshots.filter(({ revision }) => target.kind !== "revision" || revision === target.revision);
  const named = matches.find((snapshot) => isSelected(repository, snapshot));
  if (named !== undefined) return { ...(await judgeSnapshot(store, snapshots, named)), warnings: otherFormat(named) };
  const refusal = async ({ snapshot, judgement }: JudgedSnapshot): Promise<Refusal> =>
    refusalOf(`${describeTarget(target)} in ${store.url}`, judgement, await snapshotChoices(store, contents, snapshot));
  if (target.kind === "revision") {
    if (matches.length === 0 || summaries.some((summary) => containsTarget(summary, target))) return undefined;
    const judged: JudgedSnapshot[] = [];
    for (const match of matches.filter(({ clusterId }) => clusterId === matches.at(-1)?.clusterId).reverse()) {
      const each = await judgeSnapshot(store, snapshots, match);
      judged.push(each);
      if (each.judgement.verdict !== "bad") break;
    }
    const usable = judged.find(({ judgement }) => judgement.verdict !== "bad");
    // The revision names a snapshot unless another one has other data.
    if (usable === undefined && new Set(judged.map(({ snapshot }) => snapshot.record?.hash)).size > 1)
      throw await refusal(judged[0]);
    const chosen = usable ?? judged[0];
    return { ...chosen, warnings: [...otherClusters(chosen.snapshot, matches), ...otherFormat(chosen.snapshot)] };
  }
  const found = await selectByTime(store, contents, target);
  if (found === undefined) return undefined;
  const { snapshot, rivals, warnings } = found;
  const known = snapshots.map((each) => rivals.find(({ key }) => key === each.key) ?? each);
  const judged = await judgeSnapshot(store, known, snapshot);
  if (isContradicted(judged.judgement)) throw await refusal(judged);
  return { ...judged, warnings };
}

/** The snapshot itself, the backups that it contradicts, the newest snapshot that is not bad, and the cluster's newest timeline. */
export async function snapshotChoices(
  store: ObjectStore,
  { snapshots, summaries }: Contents,
  { key, clusterId }: Pick<SavedSnapshot, "key" | "clusterId">,
): Promise<Choice[]> {
  const judged = await judgeSnapshots(
    store,
    snapshots.filter((each) => each.clusterId === clusterId),
  );
  const own = judged.find(({ snapshot }) => snapshot.key === key);
  const usable = judged.findLast((each) => each !== own && each.judgement.verdict !== "bad");
  const isSide = (each: JudgedSnapshot): boolean =>
    each === own ? isContradicted(each.judgement) : own?.judgement.reason.includes(each.snapshot.key) === true;
  const timeline = summaries.findLast((each) => each.timeline.clusterId === clusterId && each.bases.length > 0);
  return [
    ...judged
      .filter((each) => each === usable || isSide(each))
      .map(({ snapshot, judgement }) => ({
        description: `the snapshot of ${describePoint(snapshot)} (${judgement.verdict})`,
        flags: { base: snapshot.key },
      })),
    ...(timeline === undefined
      ? []
      : [
          {
            description: `the continuous backup, up to ${describePoint(timeline.last)}`,
            flags: { timeline: timeline.timeline.id },
          },
        ]),
  ];
}

async function selectByTime(
  store: ObjectStore,
  contents: Contents,
  target: RestoreTarget,
): Promise<(Omit<Selection, "judgement"> & { readonly rivals: readonly RecordedSnapshot[] }) | undefined> {
  const { snapshots, summaries } = contents;
  const timeMs = target.kind === "time" ? target.timeMs : Infinity;
  const earlier = snapshots.filter((each) => each.timeMs <= timeMs);
  let snapshot = earlier.length === 0 ? undefined : await withRecord(store, earlier[earlier.length - 1]);
  while (snapshot !== undefined && snapshot.timeMs > timeMs) {
    earlier.pop();
    snapshot = earlier.length === 0 ? undefined : await withRecord(store, earlier[earlier.length - 1]);
  }
  if (snapshot === undefined) return undefined;
  const { clusterId } = snapshot;
  const isOwn = (each: SavedSnapshot): boolean => each.clusterId === clusterId;
  const warnings = otherClusters(snapshot, earlier);
  const rivals = [snapshot];
  for (const rival of rivalsOfLast(earlier.filter(isOwn))) rivals.push(await withRecord(store, rival));
  const last = inHistoryOrder(rivals.map(({ key, facts }) => ({ name: key, clusterId, facts }))).at(-1);
  snapshot = rivals.find(({ key }) => key === last?.name) ?? snapshot;
  warnings.push(...disagreements(snapshot, rivals), ...uncertainTimes(snapshot, snapshots.filter(isOwn), timeMs));
  if (isCovered(snapshot, summaries, target)) return undefined;
  rejectAmbiguousCluster(store, snapshot, contents);
  const baseless = summaries.findLast((summary) => summary.bases.length === 0 && isAfter(summary, snapshot));
  if (baseless !== undefined) {
    const problem = `timeline ${baseless.timeline.id} has later writes than ${snapshot.key}, up to ${describePoint(baseless.last)}, but no base`;
    if (target.kind === "latest")
      throw new Refusal(`${problem}; to restore without them, give --to-revision ${snapshot.revision}`, [
        { description: describePoint(snapshot), flags: { base: snapshot.key } },
      ]);
    warnings.push(problem);
  }
  return { snapshot, rivals, warnings: [...warnings, ...otherFormat(snapshot)] };
}

export function noBackup(store: ObjectStore, snapshots: readonly SavedSnapshot[], target: RestoreTarget): string {
  if (snapshots.length === 0) return `${store.url} holds no backup`;
  return (
    `${store.url} holds only snapshots, and none for ${describeTarget(target)}: they range from ` +
    `${describePoint(snapshots[0])} to ${describePoint(snapshots[snapshots.length - 1])}`
  );
}

/** Adds the record, and the exact time from it. */
async function withRecord(store: ObjectStore, snapshot: SavedSnapshot): Promise<RecordedSnapshot> {
  const facts = await getMetadata(store, snapshot.key);
  return { ...snapshot, timeMs: Date.parse(facts?.createdAt ?? "") || snapshot.timeMs, facts, record: facts };
}

/**
 * At most five snapshots that may follow the one with the latest time, so that a plan reads few records: its predecessor, those
 * with the highest and with the last higher revision, and those before the two longest gaps, where a clock may have jumped.
 */
function rivalsOfLast(byTime: readonly SavedSnapshot[]): Set<SavedSnapshot> {
  const others = byTime.slice(0, -1);
  const higher = others.filter(({ revision }) => revision > byTime[others.length].revision);
  const gaps = others.map((snapshot, at) => ({ snapshot, ms: byTime[at + 1].timeMs - snapshot.timeMs }));
  const longest = gaps.sort((a, b) => a.ms - b.ms).slice(-2);
  return new Set([
    ...higher.toSorted((a, b) => a.revision - b.revision).slice(-1),
    ...higher.slice(-1),
    ...others.slice(-1),
    ...longest.map(({ snapshot }) => snapshot),
  ]);
}

/** A clock was wrong, the numbers restarted, or a restore that kept the cluster ID lowered the revision. */
function disagreements(chosen: RecordedSnapshot, rivals: readonly RecordedSnapshot[]): string[] {
  const warnings = rivals.flatMap((other) => {
    if (other.revision === chosen.revision || (other.revision < chosen.revision && isUnconfirmed(other))) return [];
    const isLater = other.timeMs > chosen.timeMs;
    const isHigher = other.revision > chosen.revision;
    const isNumberedLater = chosen.facts !== undefined && sequenceOf(other) > sequenceOf(chosen);
    if (!isLater && !isHigher && !isNumberedLater) return [];
    const witness = isLater === isHigher ? "sequence numbers" : "revisions";
    return `times and ${witness} disagree about the order of ${chosen.key} and ${other.key}; select the latter with --to-revision ${other.revision}`;
  });
  return isUnconfirmed(chosen) ? [...warnings, `${chosen.key} may be stale: no quorum confirmed it`] : warnings;
}

/** Names the snapshots that are dated after the target, but also after a snapshot with a higher revision. */
function uncertainTimes(chosen: SavedSnapshot, byTime: readonly SavedSnapshot[], targetMs: number): string[] {
  const warnings: string[] = [];
  let highest = byTime[0];
  for (const each of byTime) {
    if (each.revision >= highest.revision) highest = each;
    else if (each.timeMs > targetMs && each.revision !== chosen.revision)
      warnings.push(
        `times and revisions disagree about the order of ${highest.key} and ${each.key}, so either may be on the other side of the target; select the latter with --to-revision ${each.revision}`,
      );
  }
  const more = warnings.splice(uncertainNamedMax).length;
  return more === 0
    ? warnings
    : [...warnings, `the times of ${more} more snapshots are uncertain; see "quorate backup list"`];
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
    : [`${key} may have to be unpacked first: only gzip, zip and zstd are read, also inside age`];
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
  throw new Refusal(
    `${store.url} holds backups of several clusters: select one with "quorate restore --cluster-id ${chosen.clusterId}" ` +
      `(${describePoint(chosen)}) or "quorate restore --cluster-id ${other.clusterId}"`,
    [chosen, other].map(({ clusterId }) => ({
      description: `cluster ${clusterId}`,
      flags: { "cluster-id": clusterId },
    })),
    { isBad: false },
  );
}
