/** Deletes the bases and segments that no point inside the retention window needs. */
import { assert } from "../../base/assert.ts";
import { checksKey, type Retention } from "../catalog.ts";
import { openMismatches } from "../judgement/judge.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { getJson } from "../store/transfer.ts";
import { isBaseIntact, listBasesFolder } from "./bases.ts";
import { type Base, manifestKey, noteKey, timelinesFolder, verificationKey } from "./keys.ts";
import { isSameLog } from "./lineage.ts";
import { listSegments } from "./segment-listing.ts";
import { getMetadata } from "./snapshots.ts";
import type { TimelineSummary } from "./timeline-summary.ts";
import { reachOf, scanRuns } from "./windows.ts";

export interface Pruning {
  readonly store: ObjectStore;
  /** All timelines of the repository, oldest first. */
  readonly timelines: readonly TimelineSummary[];
  /** The ID of the timeline that the caller writes to. */
  readonly current: string;
  readonly retention: Retention;
  /** For bases in the order of their history: how old each one is at least. */
  readonly agesMs: (bases: readonly Base[]) => readonly number[];
  /** False while an earlier timeline that is still written to would look like one that has ended. */
  readonly includesEarlier: boolean;
  /** The newest base has not been compared with a replay from the one before it. */
  readonly isUnverified?: boolean;
  /** Reports a base that should have become the oldest one, but is corrupt. */
  readonly onDamaged?: (base: Base) => void;
  readonly signal?: AbortSignal;
}

/** A timeline that is written to for longer than this after its successor began may belong to a cluster that still runs. */
export const overlapMsMax = 120_000;
/** The most keys that Amazon S3 deletes in one request. */
const batchKeys = 1_000;

/**
 * Keeps the newest `count` bases, and the newest base from before the age limit, with everything after them. Only the
 * timelines of the caller's Raft log are pruned, and only up to an undisputed base that was just read and found intact.
 * Disputed bases after it expire among themselves.
 *
 * @returns the number of deleted objects.
 */
export async function prune(pruning: Pruning): Promise<number> {
  const { store, current, retention, signal } = pruning;
  if (retention.count === 0 && retention.ageMs === 0) return 0;
  const lineage = timelinesOfLog(pruning);
  const bases = lineage.flatMap((summary) => summary.bases.map((base) => ({ summary, base })));
  if (bases.at(-1)?.summary.timeline.id !== current) return 0;
  const byCount = (isDisputed: boolean): number => {
    const positions = bases.flatMap(({ base }, at) => ((base.isDisputed === true) === isDisputed ? at : []));
    return retention.count === 0 ? Infinity : (positions.at(-retention.count) ?? 0);
  };
  const inside = pruning.agesMs(bases.map(({ base }) => base)).findIndex((ageMs) => ageMs < retention.ageMs);
  const byAge = retention.ageMs === 0 ? Infinity : (inside < 0 ? bases.length : inside) - 1;
  // Until the operator has resolved a mismatch, the base before it may be the only correct one.
  const mismatch = bases.findIndex(({ summary, base }) =>
    openMismatches(summary).some(({ index }) => index <= base.index),
  );
  const byVerification = Math.min(
    mismatch < 0 ? Infinity : mismatch,
    bases.length - (pruning.isUnverified === true ? 2 : 1),
  );
  const limit = (isDisputed: boolean): number => Math.max(0, Math.min(byCount(isDisputed), byAge, byVerification));
  let at = limit(false);
  for (; at > 0; at--) {
    const { base } = bases[at];
    if (base.isDisputed === true) continue;
    if (await isIntact(pruning, base, pruning.onDamaged)) break;
  }
  const oldest = bases[at];
  assert(at === 0 || bases.length - at >= retention.count, "retention keeps the configured number of bases");
  assert(retention.ageMs === 0 || inside < 0 || at <= inside, "retention keeps every base within the age limit");
  assert(mismatch < 0 || at <= mismatch, "retention keeps the base before a mismatch");
  let removed = 0;
  // With `at` 0, what precedes the oldest base cannot be restored anyway.
  for (const { timeline } of lineage.slice(0, lineage.indexOf(oldest.summary))) {
    assert(timeline.id < current, "retention deletes only timelines before the current one");
    assert(
      timeline.clusterId === lineage.at(-1)?.timeline.clusterId,
      "retention deletes only its own cluster's timelines",
    );
    removed += await removeBefore(pruning, timeline.id, undefined, Infinity);
    await store.remove(verificationKey(timeline.id), signal);
    await store.remove(manifestKey(timeline.id), signal);
  }
  // The last segment stays: members recognize their timeline by it.
  const end = Math.min(oldest.base.index + 1, oldest.summary.head?.index ?? 0);
  removed += await removeBefore(pruning, oldest.summary.timeline.id, oldest.base, end);
  return removed + (await removeDisputed(pruning, bases.slice(at), bases[limit(true)].base));
}

/**
 * Deletes the disputed bases before the last one up to `limit`, if an intact base that stays restores the same points.
 * Their notes remain, so that no stale listing shows such a base as undisputed.
 */
async function removeDisputed(
  pruning: Pruning,
  bases: readonly { readonly summary: TimelineSummary; readonly base: Base }[],
  limit: Base,
): Promise<number> {
  const { store, signal } = pruning;
  const older = bases.slice(0, bases.findIndex(({ base }) => base === limit) + 1);
  const successor = older.findLastIndex(({ base }) => base.isDisputed === true);
  let kept = bases[0];
  let reach: number | undefined;
  let removed = 0;
  for (let at = 1; at < successor; at++) {
    const { summary, base } = bases[at];
    const isRedundant =
      base.isDisputed === true &&
      summary === kept.summary &&
      !hasBreak(summary, kept.base, bases[at + 1].base) &&
      base.index <= (reach ??= await restorableIndex(pruning, summary.timeline.id, kept.base));
    if (!isRedundant) [kept, reach] = [bases[at], undefined];
    else if (removed === 0 && !(await isIntact(pruning, bases[successor].base, pruning.onDamaged))) break;
    else {
      await store.remove(`${base.key}.json`, signal);
      await store.remove(base.key, signal);
      await store.remove(checksKey(base.key, "rows"), signal);
      removed += 2;
    }
  }
  return removed;
}

/** The last index that can be restored from a base, or -1 if the base is corrupt. */
async function restorableIndex(pruning: Pruning, timeline: string, base: Base): Promise<number> {
  if (!(await isIntact(pruning, base))) return -1;
  return reachOf(base, await scanRuns(pruning.store, timeline, base.index + 1)).index;
}

/** Whether a replay between two bases meets a recorded gap, or needs another age identity. */
function hasBreak({ notes }: TimelineSummary, from: Base, to: Base): boolean {
  return notes.some(
    (note) =>
      note.index > from.index &&
      ((note.kind === "gap" && note.first <= to.index) || (note.kind === "recipients" && note.index <= to.index)),
  );
}

/** A base without a record, as after an upload that seemed to fail, is not known to be either intact or corrupt. */
async function isIntact({ store, signal }: Pruning, base: Base, onDamaged?: Pruning["onDamaged"]): Promise<boolean> {
  const record = await getMetadata(store, base.key, signal);
  if (record !== undefined && (await isBaseIntact(store, base.key, record, signal))) return true;
  if (record !== undefined || (await getJson(store, `${base.key}.json`, signal)) !== undefined) onDamaged?.(base);
  return false;
}

/**
 * The current timeline and the earlier ones of its Raft log, oldest first. The source of a restore is never among them:
 * its cluster may only be idle, and the caller a rehearsal.
 */
function timelinesOfLog({ timelines, current, includesEarlier }: Pruning): TimelineSummary[] {
  const lineage = timelines.filter(({ timeline }) => timeline.id === current);
  if (lineage.length === 0 || !includesEarlier) return lineage;
  const [own] = lineage;
  for (const older of timelines.filter(({ timeline }) => timeline.id < current).reverse()) {
    // Members that lost their disks bootstrap an empty cluster with the old ID. Its timeline has no parent.
    const { parent } = lineage[0].timeline;
    if (parent === null || (parent.reason === "restore" && older.timeline.id === parent.timeline)) break;
    if (!lineage.every(({ timeline }) => isSameLog(timeline, older.timeline))) continue;
    // A gap hides whether two timelines with one cluster ID are one log. The times can only prevent a deletion.
    const hasEnded =
      older.last.index <= own.last.index && older.last.timeMs <= Date.parse(own.timeline.createdAt) + overlapMsMax;
    if (hasEnded) lineage.unshift(older);
  }
  return lineage;
}

/** Deletes the bases first, so that an interruption leaves no base without its segments. */
async function removeBefore(
  { store, signal }: Pruning,
  timeline: string,
  oldest: Base | undefined,
  segmentsEnd: number,
): Promise<number> {
  assert(oldest === undefined || segmentsEnd <= oldest.index + 1, "retention keeps the segments after the oldest base");
  const { bases, lostBases, notes, keys, rowChecks } = await listBasesFolder(store, timeline, signal);
  // Another member may have pruned further meanwhile.
  if (oldest !== undefined && !keys.has(oldest.key)) return 0;
  const isExpired = ({ index }: { readonly index: number }): boolean => index < (oldest?.index ?? Infinity);
  const expired = [...bases, ...lostBases].filter(isExpired);
  let removed = 0;
  const remove = async (batch: readonly string[]): Promise<void> => {
    for (const key of batch) {
      assert(key.startsWith(`${timelinesFolder}${timeline}/`), "retention deletes only inside the timeline's folder");
      assert(oldest === undefined || !key.startsWith(oldest.key), "retention keeps the oldest base and its record");
    }
    if (batch.length > 0) await store.removeAll(batch, signal);
    removed += batch.length;
  };
  // A record without its base would be reported as a lost base.
  await remove(expired.map(({ key }) => `${key}.json`).filter((key) => keys.has(key)));
  await remove(bases.filter(isExpired).map(({ key }) => key));
  await remove(rowChecks.filter(isExpired).map(({ key }) => key));
  const batch: string[] = [];
  for await (const segment of listSegments(store, timeline, 0, signal)) {
    if (segment.index >= segmentsEnd) break;
    if (batch.push(segment.key) === batchKeys) await remove(batch.splice(0));
  }
  await remove([...batch, ...notes.filter(isExpired).map((note) => noteKey(timeline, note))]);
  return removed;
}
