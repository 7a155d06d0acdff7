/** The revisions that a repository holds, and what the order of its backups reveals about restores. */
import { inHistoryOrder } from "../../backup/backup-order.ts";
import { relate } from "../../backup/repository/lineage.ts";
import type { Point } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import { summarizeTimelines, type TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { Timeline } from "../../backup/repository/timeline.ts";
import { sampleWindows } from "../../backup/repository/windows.ts";
import type { Backups } from "../../offline/restore/restore-plan.ts";
import { isSelected } from "../../offline/restore/select-base.ts";
import { listSavedSnapshots, type SavedSnapshot } from "../../offline/restore/select-snapshot.ts";
import type { Absence } from "./history.ts";

/** A restorable window of a timeline, or a saved snapshot. Its databases also hold the uncompacted revisions before `from`. */
export type Span = {
  /** For messages. */
  readonly name: string;
  /** The first revision that it is known to hold. */
  readonly oldest: number;
  readonly from: number;
  readonly to: number;
} & (
  | { readonly snapshot: SavedSnapshot; readonly summary?: undefined }
  | { readonly summary: TimelineSummary; readonly snapshot?: undefined }
);

export interface Spans {
  /** Snapshot files by revision; then saved snapshots and then windows, each in the order of their creation. */
  readonly own: readonly Span[];
  /** Of all clusters. */
  readonly summaries: readonly TimelineSummary[];
  readonly isEmpty: boolean;
}

export async function listSpans(
  repository: Backups,
  isOwn: (backup: { readonly clusterId: string }) => boolean,
): Promise<Spans> {
  const { store, timeline, files, base } = repository;
  const named = files?.snapshots.find((file) => isSelected(repository, file));
  const found = named === undefined ? (files?.snapshots ?? []) : [named];
  const unrecorded = found.filter(isOwn).map((snapshot): Span => {
    const { key: name, compactRevision: oldest, revision } = snapshot;
    return { name, oldest, from: revision, to: revision, snapshot };
  });
  if (named !== undefined || (files?.isSingle === true && base === undefined))
    return { own: unrecorded, summaries: [], isEmpty: false };
  const snapshots = timeline === undefined ? await listSavedSnapshots(store) : [];
  const backups = [];
  for (const { key, clusterId } of snapshots.filter(isOwn))
    backups.push({ name: key, clusterId, facts: await getMetadata(store, key) });
  const byKey = new Map(snapshots.map((snapshot) => [snapshot.key, snapshot]));
  const own = inHistoryOrder(backups).map(({ name, revision, facts }): Span => ({
    name,
    oldest: facts?.compactRevision ?? revision,
    from: revision,
    to: revision,
    snapshot: { ...byKey.get(name)!, ...(facts && { timeMs: Date.parse(facts.createdAt) }) },
  }));
  const { summaries } = await summarizeTimelines(store, timeline);
  const known = files?.isSingle === true ? [] : [...snapshots, ...summaries.flatMap(({ bases }) => bases)];
  if (base !== undefined && !known.some((each) => isSelected(repository, each)))
    throw new Error(`${store.url} has no readable base or snapshot ${JSON.stringify(base)}`);
  for (const summary of summaries.filter((each) => isOwn(each.timeline))) {
    const name = `timeline ${summary.timeline.id}`;
    for (const { from, to } of (await sampleWindows(store, summary)).windows)
      own.push({ name, oldest: from.revision, from: from.revision, to: to.revision, summary });
  }
  const isEmpty = found.length + snapshots.length === 0 && summaries.every(({ bases }) => bases.length === 0);
  return { own: [...unrecorded, ...own], summaries, isEmpty };
}

/** Replaces the window in which the entries after `last` are lost with its two parts. Undefined if no window continues there. */
export function splitAt(spans: readonly Span[], timeline: string, last: Point): Span[] | undefined {
  const span = spans.find(
    ({ summary, from, to }) => summary?.timeline.id === timeline && from <= last.revision && last.revision < to,
  );
  if (span === undefined) return undefined;
  const next = span.summary?.bases.find(({ revision }) => revision > last.revision && revision <= span.to)?.revision;
  const rest = next === undefined ? [] : [{ ...span, oldest: next, from: next }];
  return spans.toSpliced(spans.indexOf(span), 1, { ...span, to: last.revision }, ...rest);
}

/** How far back from `before` the spans reach, but not beyond `first`, and what they lack on the way. */
export function coverageOf(spans: readonly Span[], first: number, before: number): Absence {
  const gaps = [];
  let oldest = before;
  for (const span of spans.toSorted((a, b) => b.to - a.to)) {
    if (span.to < first || span.oldest >= oldest) continue;
    if (span.to + 1 < oldest) gaps.push({ from: BigInt(span.to + 1), to: BigInt(oldest) });
    oldest = Math.max(first, span.oldest);
  }
  return { oldest: BigInt(oldest), gaps };
}

/** A later backup shows that a restore has abandoned the end of a span. */
export interface Fork {
  readonly successor: Span;
  /** The last revision that both share, if the restore recorded it. */
  readonly revision: number | undefined;
}

/** @param spans - in the order of {@link Spans.own}, without those that are known not to be of the cluster's history. */
export function findForks(spans: readonly Span[], summaries: readonly TimelineSummary[]): Map<Span, Fork> {
  const forks = new Map<Span, Fork>();
  for (const [index, span] of [...spans.entries()].reverse()) {
    // A backup that was abandoned entirely is no evidence against an earlier one: that one may have been restored again.
    const successors = spans.slice(index + 1).filter((each) => !forks.has(each) || forks.get(each)?.revision);
    const found = successors.flatMap((successor) => forkBetween(span, successor, summaries) ?? []);
    const recorded = found.filter(({ revision }) => revision !== undefined);
    const fork = recorded.sort((a, b) => a.revision! - b.revision!).at(0) ?? found.at(0);
    if (fork !== undefined) forks.set(span, fork);
  }
  return forks;
}

function forkBetween(span: Span, successor: Span, summaries: readonly TimelineSummary[]): Fork | undefined {
  // Nothing shows whether it is older than its successor.
  if (span.snapshot?.isUnrecorded === true) return undefined;
  const unrecorded = { successor, revision: undefined };
  if (successor.summary === undefined) return successor.to < span.to ? unrecorded : undefined;
  if (successor.summary === span.summary) return undefined;
  const { timeline } = successor.summary;
  const { parent, otherHistories, createdAt } = timeline;
  const restoredTo = parent?.reason === "restore" ? parent.revision : undefined;
  if (span.summary === undefined) {
    const isEarlier = span.snapshot.timeMs < Date.parse(createdAt);
    return isEarlier && span.to > (restoredTo ?? successor.from) ? unrecorded : undefined;
  }
  const shared = lastSharedRevision(timeline, span.summary.timeline.id, summaries);
  if (shared !== undefined) return shared === Infinity ? undefined : { successor, revision: shared };
  const relation = relate(timeline, span.summary, summaries);
  if (relation === "superseded") return unrecorded;
  // Manifests of earlier releases do not name the timelines with another Raft log.
  const wentBack = parent === null && otherHistories === undefined && successor.from < span.to;
  const hasEnded = span.summary.last.timeMs <= Date.parse(createdAt);
  return hasEnded && (relation === "unrelated" || wentBack) ? unrecorded : undefined;
}

/** Infinity if only gaps separate the timeline from its ancestor; undefined if it is no ancestor. */
function lastSharedRevision(
  { id, parent }: Timeline,
  ancestor: string,
  summaries: readonly TimelineSummary[],
): number | undefined {
  if (parent === null || parent.timeline >= id) return undefined;
  const shared = parent.reason === "restore" ? parent.revision : Infinity;
  if (parent.timeline === ancestor) return shared;
  const next = summaries.find(({ timeline }) => timeline.id === parent.timeline);
  const earlier = next && lastSharedRevision(next.timeline, ancestor, summaries);
  return earlier === undefined ? undefined : Math.min(shared, earlier);
}
