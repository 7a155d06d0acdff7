/** Reads what judge.ts needs. A read that the store denies leaves that evidence missing. */
import { basename, dirname } from "node:path";
import { type Disk, DiskError } from "../../platform/disk.ts";
import { type Backup, checksKey, listAllBackups, parseBackupName, recordOfFile } from "../catalog.ts";
import { isSameLog } from "../repository/lineage.ts";
import { getMetadata, listChecks } from "../repository/snapshots.ts";
import { summarizeReadable, type TimelineSummary } from "../repository/timeline-summary.ts";
import type { Timeline } from "../repository/timeline.ts";
import { neverVerified, readVerification } from "../repository/verification.ts";
import { type ObjectStore, unlessPermanent } from "../store/object-store.ts";
import {
  judge,
  type Judgement,
  type NotedTimeline,
  type SnapshotEvidence,
  type StoredBackup,
  type TimelineEvidence,
} from "./judge.ts";

/** @param all - the timelines of the repository. */
export async function timelineEvidence(
  store: ObjectStore,
  { timeline, bases, notes }: TimelineSummary,
  all: readonly TimelineSummary[],
): Promise<TimelineEvidence> {
  const verification = (await readVerification(store, timeline.id).catch(unlessPermanent)) ?? neverVerified;
  return { id: timeline.id, bases, notes, verification, earlier: earlierOfLog(timeline, all).map(notesOf) };
}

/** Oldest first. */
export function earlierOfLog(timeline: Timeline, all: readonly TimelineSummary[]): TimelineSummary[] {
  return all.filter((older) => older.timeline.id < timeline.id && isSameLog(timeline, older.timeline));
}

export function notesOf({ timeline, notes }: TimelineSummary): NotedTimeline {
  return { id: timeline.id, notes };
}

export type TimelinesAt = (
  snapshot: Pick<StoredBackup, "timeMs"> & { readonly clusterId: string },
) => NonNullable<SnapshotEvidence["timelines"]>;

/** Reads the repository's timelines once, for any number of its snapshots. */
export async function readTimelinesAt(store: ObjectStore, signal?: AbortSignal): Promise<TimelinesAt> {
  const all = (await summarizeReadable(store, signal).catch(unlessPermanent)) ?? [];
  return ({ clusterId, timeMs }) => {
    // A snapshot's name has whole seconds.
    const current = all.findLast(
      ({ timeline }) => timeline.clusterId === clusterId && Date.parse(timeline.createdAt) < timeMs + 1_000,
    );
    const log = current === undefined ? [] : [...earlierOfLog(current.timeline, all), current];
    return log.map((summary) => ({ ...notesOf(summary), bases: summary.bases }));
  };
}

/** Reads the record, unless the caller has done so. */
export async function withRecord<Stored extends StoredBackup>(
  store: ObjectStore,
  backup: Stored,
): Promise<Stored & StoredBackup> {
  if ("record" in backup) return backup;
  return { ...backup, record: await getMetadata(store, backup.key).catch(unlessPermanent) };
}

/** Marks the snapshots that a verification has found corrupt. */
export async function withDamage<Stored extends StoredBackup>(
  store: ObjectStore,
  snapshots: readonly Stored[],
): Promise<Stored[]> {
  const keys = new Set(snapshots.length === 0 ? [] : await listChecks(store).catch(unlessPermanent));
  return snapshots.map((each) => (keys.has(checksKey(each.key, "damaged")) ? { ...each, isDamaged: true } : each));
}

function storedOf({ name, facts }: Pick<Backup, "name" | "facts">): StoredBackup {
  const { revision = 0, timeMs = 0 } = parseBackupName(name) ?? {};
  return { key: name, revision, timeMs, record: facts };
}

/** Judges a local file by the records beside it. Undefined if it has none, or they cannot be read. */
export function judgeFile(disk: Disk, path: string): Judgement | undefined {
  try {
    const facts = recordOfFile(disk, path);
    return (
      facts &&
      judgeBackup({ name: basename(path), clusterId: facts.clusterId, facts }, listAllBackups(disk, dirname(path)))
    );
  } catch (error) {
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}

/** Judges by the records, and by what else the caller has read. @param backups - those that exist, of any cluster. */
export function judgeBackup(
  backup: Backup,
  backups: readonly Backup[],
  {
    isDamaged = false,
    timelinesAt,
  }: { readonly isDamaged?: boolean; readonly timelinesAt?: TimelinesAt | undefined } = {},
): Judgement {
  const others = backups.filter(({ name, clusterId }) => clusterId === backup.clusterId && name !== backup.name);
  const snapshot = { ...storedOf(backup), clusterId: backup.clusterId, isDamaged };
  return judge({ snapshot, others: others.map(storedOf), timelines: timelinesAt?.(snapshot) ?? [] });
}
