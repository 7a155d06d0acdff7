/** Judges a whole repository, for `backup list`, `doctor` and `preflight`. The latest state is the one that a restore plans. */
import { inCreationOrder } from "../../backup/backup-order.ts";
import { type Backup, isConverted, retainedBy } from "../../backup/catalog.ts";
import { timelineEvidence, withRecord } from "../../backup/judgement/evidence.ts";
import { isTested, judge, type TimelineEvidence } from "../../backup/judgement/judge.ts";
import { refusalIn } from "../../backup/judgement/refusal.ts";
import { type JudgedPoint, recentBases, recentPoints } from "../../backup/judgement/timeline-points.ts";
import { isBaseIntact } from "../../backup/repository/bases.ts";
import { summarizeReadable, type TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import { type ObjectStore, StoreError } from "../../backup/store/object-store.ts";
import { keptUntilCompared } from "../../backup/uncompared-backups.ts";
import { InvariantError } from "../../base/assert.ts";
import type { BackupSummary, SummaryPoint } from "../../base/backup-summary.ts";
import { messageOf } from "../../base/errors.ts";
import { planRestore, type RestorePlan } from "./restore-plan.ts";
import { type JudgedSnapshot, judgeSnapshots, listSavedSnapshots } from "./select-snapshot.ts";

export interface BackedUpCluster {
  /** Hexadecimal; undefined accepts a backup of any cluster. */
  readonly clusterId: string | undefined;
  /** Read before the repository; undefined if the cluster is not reachable. */
  readonly revision: number | undefined;
  /** Linearizable. Resolves to undefined if that fails. */
  readonly rereadRevision?: (() => Promise<number | undefined>) | undefined;
}

export interface StatusOptions extends BackedUpCluster {
  readonly nowMs: number;
  /** Downloads the base or snapshot of the latest state, and compares it with its record. */
  readonly readsBack: boolean;
}

export interface BackupStatus extends BackupSummary {
  readonly snapshots: readonly JudgedSnapshot[];
  /** The snapshots that the retention keeps because later ones contradict them. */
  readonly retained: readonly string[];
  /** The older snapshots that it keeps because the newest one was not compared with a peer. */
  readonly untilCompared: readonly string[];
}

/** A point, and what the summary says about it. */
interface Candidate extends JudgedPoint, Pick<BackupSummary, "verification"> {}

/** @throws {StoreError} */
export async function readBackupStatus(store: ObjectStore, options: StatusOptions): Promise<BackupStatus> {
  const { clusterId, revision, nowMs } = options;
  const isOwn = (backup: { readonly clusterId: string }): boolean =>
    backup.clusterId === (clusterId ?? backup.clusterId);
  const timelines = await summarizeReadable(store);
  const own = timelines.filter(({ timeline }) => isOwn(timeline));
  const listed = (await listSavedSnapshots(store)).filter(isOwn);
  const planned = own.length + listed.length === 0 ? undefined : await planLatest(store, clusterId);
  const plan = planned?.plan;
  const damaged = options.readsBack && plan !== undefined && (await isCorrupt(store, plan)) ? plan.base : undefined;
  const marked = <Stored extends { readonly key: string }>(backup: Stored): Stored =>
    backup.key === damaged?.key ? { ...backup, isDamaged: true } : backup;
  const snapshots = await judgeSnapshots(store, listed.map(marked));
  const points = snapshots.map(snapshotCandidate);
  for (const summary of own) {
    const evidence = await timelineEvidence(store, { ...summary, bases: summary.bases.map(marked) }, timelines);
    points.push(...(await timelineCandidates(store, summary, evidence)));
  }
  points.sort((a, b) => b.timeMs - a.timeMs);
  const latest =
    damaged === undefined ? planned?.latest : judge({ snapshot: { ...damaged, isDamaged: true }, others: [] });
  const tested = points.find(({ judgement }) => isTested(judgement));
  const good = points.find(({ judgement }) => judgement.verdict === "good");
  const { verification } = points.find(({ key }) => key === plan?.base.key) ?? points.at(0) ?? {};
  const end = plan?.end ?? points.at(0);
  const isContinuous = own.some(({ timeline }) => timeline.id === plan?.timeline?.id);
  const revisions =
    revision === undefined || end === undefined ? undefined : await revisionsBehind(options, revision, end);
  return {
    source: store.url,
    latest: latest && { verdict: latest.verdict, reason: latest.verdict === "good" ? undefined : latest.reason },
    good: good && { revision: good.revision, timeMs: good.timeMs },
    // An idle cluster uploads nothing.
    testedMs: tested && (isContinuous && revisions === 0 && latest?.verdict !== "bad" ? nowMs : tested.timeMs),
    lag: end && revisions !== undefined ? { revisions, ms: revisions && nowMs - end.timeMs, isContinuous } : undefined,
    verification,
    snapshots,
    ...keptBeyondRetention(snapshots),
  };
}

/** Negative if the cluster lacks revisions that the backup has. */
async function revisionsBehind(
  { rereadRevision }: StatusOptions,
  revision: number,
  end: SummaryPoint,
): Promise<number> {
  if (revision >= end.revision) return revision - end.revision;
  // The backup may hold writes from after the first reading.
  return Math.min(0, ((await rereadRevision?.()) ?? Infinity) - end.revision);
}

async function planLatest(
  store: ObjectStore,
  clusterId: string | undefined,
): Promise<{ readonly plan?: RestorePlan; readonly latest: NonNullable<BackupSummary["latest"]> }> {
  try {
    const plan = await planRestore({ store, identities: [], clusterId }, { kind: "latest" }, "nearest");
    return { plan, latest: plan.judgement };
  } catch (error) {
    if (error instanceof StoreError || error instanceof InvariantError) throw error;
    const refusal = refusalIn(error);
    const reason = refusal?.judgement?.reason ?? messageOf(error).replace(/\. \S+ holds:\n.*/s, "");
    return { latest: { verdict: refusal?.isBad === false ? "unchecked" : "bad", reason } };
  }
}

async function isCorrupt(store: ObjectStore, { base, timeline }: RestorePlan): Promise<boolean> {
  const { key, record } = await withRecord(store, base);
  if (record === undefined || (timeline === undefined && isConverted(key, record))) return false;
  return !(await isBaseIntact(store, key, record));
}

function snapshotCandidate({ snapshot: { key, revision, timeMs, record }, judgement }: JudgedSnapshot): Candidate {
  return {
    key,
    revision,
    timeMs: Date.parse(record?.createdAt ?? "") || timeMs,
    judgement,
    verification: record && { atMs: Date.parse(record.verifiedAt), hasFailed: false, restoreMs: record.restoreMs },
  };
}

async function timelineCandidates(
  store: ObjectStore,
  { last }: TimelineSummary,
  timeline: TimelineEvidence,
): Promise<Candidate[]> {
  const bases = await Promise.all(recentBases(timeline).map((base) => withRecord(store, base)));
  const { attemptedMs, succeededMs, range } = timeline.verification;
  const verification =
    attemptedMs === 0
      ? undefined
      : { atMs: attemptedMs, hasFailed: attemptedMs > succeededMs, restoreMs: range?.restoreMs };
  const recordOf = ({ key }: { readonly key: string }) => bases.find((base) => base.key === key)?.record;
  return recentPoints(timeline, last, recordOf).map((point) => ({ ...point, verification }));
}

function keptBeyondRetention(snapshots: readonly JudgedSnapshot[]): Pick<BackupStatus, "retained" | "untilCompared"> {
  const backups = snapshots.map(({ snapshot: { key, clusterId, record } }): Backup => ({
    name: key,
    clusterId,
    facts: record,
  }));
  const names = new Set(backups.flatMap(retainedBy));
  const newest = snapshots.findLast(({ judgement }) => isTested(judgement))?.snapshot;
  const series = backups.filter(({ name, clusterId }) => clusterId === newest?.clusterId && !names.has(name));
  const kept = newest?.record?.uncompared === true ? keptUntilCompared(inCreationOrder(series)) : [];
  return {
    retained: backups.map(({ name }) => name).filter((name) => names.has(name)),
    untilCompared: kept.filter((name) => name !== newest?.key),
  };
}
