/** Selects the timeline, base and segments that lead to a restore point, with a number of requests that does not grow with the retention. */
import { earlierOfLog, timelineEvidence } from "../../backup/judgement/evidence.ts";
import { isContradicted, type Judgement } from "../../backup/judgement/judge.ts";
import { type Choice, refusalOf } from "../../backup/judgement/refusal.ts";
import { hasGapBetween } from "../../backup/judgement/timeline-points.ts";
import type { Base, Segment } from "../../backup/repository/keys.ts";
import { describePoint, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { findHead, SegmentPages } from "../../backup/repository/segment-listing.ts";
import {
  type RepositorySummary,
  summarizeReadable,
  summarizeTimelines,
  type TimelineSummary,
} from "../../backup/repository/timeline-summary.ts";
import type { Timeline } from "../../backup/repository/timeline.ts";
import { StoreError } from "../../backup/store/object-store.ts";
import { InvariantError } from "../../base/assert.ts";
import { BrokenChainError, missingEntries } from "./broken-chain.ts";
import { resolveTime } from "./resolve-time.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import {
  baseChoices,
  type ExaminedTimeline,
  firstOfUnchecked,
  isSelected,
  judgeBases,
  type JudgedBase,
  precedesMismatch,
} from "./select-base.ts";
import { choiceOfFile, noReadableSnapshot, selectFile, unrecorded } from "./select-file.ts";
import {
  listSavedSnapshots,
  noBackup,
  type SavedSnapshot,
  selectSnapshot,
  snapshotChoices,
} from "./select-snapshot.ts";
import { containsTarget, selectTimeline } from "./select-timeline.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";

export type { RestoreTarget } from "./restore-target.ts";

/** A repository, and the snapshots beside it that other programs have written. */
export interface Backups extends Repository {
  readonly files?: SnapshotFiles | undefined;
}

export interface RestorePlan extends Route {
  readonly target: RestoreTarget;
  /** Undefined for a saved snapshot, which has no changes after it. */
  readonly timeline: Timeline | undefined;
  /** Hex. */
  readonly clusterId: string;
  /** The replay ends here or at the target revision. Undefined if finding the target time needs an identity. */
  readonly toIndex: number | undefined;
  /** Undefined if only the replay will show it. */
  readonly revision: number | undefined;
  /** Whether the backup ends before the target, so that later writes may be missing from it. */
  readonly isLatest: boolean;
  /** The target is a time, and the next writes were uploaded without theirs. */
  readonly isUntimed?: boolean;
  /** The highest revision in the whole repository. Clients may have seen it. */
  readonly highestRevision: number;
}

interface Route extends Chain {
  readonly base: Base;
  /** Of the result. It is bad only if the operator has named the base, or if the restore will find out by reading it. */
  readonly judgement: Judgement;
  /** The other bases that lead to the target, in the order in which they are tried if `base` fails. */
  readonly otherBases: readonly Base[];
  /** Set if the replay passes this base, because nothing has checked its new rows. */
  readonly nearestBase?: Base;
  /** Another base may lead to other data at the same point. */
  readonly isContested: boolean;
  /** What the operator can name if those bases fail too. */
  readonly choices: () => Promise<Choice[]>;
  /** Reasons why the result may not be what the operator means. */
  readonly warnings: readonly string[];
}

interface Chain {
  /** The end of the base or the last segment. The target may be earlier. */
  readonly end: Point;
  /** The point before the last segment. */
  readonly beforeEnd: Point;
  readonly segments: number;
  readonly segmentBytes: number;
  /** Part of the listing was skipped: both counts are extrapolated, and only the replay would find a gap there. */
  readonly isEstimate: boolean;
}

type Start = "checked" | "nearest";

type Position = Exclude<RestoreTarget, { readonly kind: "time" }>;

/** The pages after the base that are checked for gaps, before the plan skips to the target. */
const checkedPages = 3;

/**
 * @param start - `nearest` starts at the last usable base before the target. `checked` replays the rows that nothing has checked.
 * @throws {Refusal} if the target is bad or ambiguous. @throws {Error} if it is not restorable.
 */
export async function planRestore(
  repository: Backups,
  target: RestoreTarget,
  start: Start = "checked",
): Promise<RestorePlan> {
  const { store, files } = repository;
  if (files?.isSingle === true) return planFile(repository, files, target, 0);
  const all = await summarizeTimelines(store, repository.timeline);
  const saved = repository.timeline === undefined ? await listSavedSnapshots(store) : [];
  const highestRevision = saved.reduce((most, { revision }) => Math.max(most, revision), all.highestRevision);
  const isEmpty = saved.length + all.summaries.length === 0;
  if (files?.snapshots.some((file) => isEmpty || isSelected(repository, file)) === true)
    return planFile(repository, files, target, highestRevision);
  if (isEmpty && files !== undefined && files.unreadable.length > 0)
    throw new Error(noReadableSnapshot(store.url, files));
  const plan = await planRecorded(repository, { all, saved, highestRevision }, target, start);
  const later = files?.snapshots.findLast(({ revision }) => target.kind === "latest" && revision > plan.end.revision);
  if (later === undefined) return plan;
  const warning = `${later.key} has the higher revision ${later.revision}, but no record; select it with --base`;
  return { ...plan, warnings: [...plan.warnings, warning] };
}

function planFile(repository: Repository, files: SnapshotFiles, target: RestoreTarget, highest: number): RestorePlan {
  const base = selectFile(repository, files, target);
  const earlier = files.snapshots.findLast(
    ({ clusterId, revision }) => clusterId === base.clusterId && revision < base.revision,
  );
  return {
    ...snapshotPlan(base, target),
    judgement: unrecorded,
    choices: () => Promise.resolve(earlier === undefined ? [] : [choiceOfFile(earlier)]),
    warnings: files.unreadable.map(({ problem }) => problem),
    highestRevision: Math.max(highest, files.snapshots[files.snapshots.length - 1].revision),
  };
}

function snapshotPlan(
  base: SavedSnapshot,
  target: RestoreTarget,
): Omit<RestorePlan, "judgement" | "choices" | "warnings" | "highestRevision"> {
  const { clusterId, revision } = base;
  const source = { timeline: undefined, clusterId, base, otherBases: [], isContested: false };
  return { target, ...source, ...emptyChain(base), toIndex: 0, revision, isLatest: target.kind !== "revision" };
}

async function planRecorded(
  repository: Repository,
  { all, saved, highestRevision }: { all: RepositorySummary; saved: readonly SavedSnapshot[]; highestRevision: number },
  target: RestoreTarget,
  start: Start,
): Promise<RestorePlan> {
  const { store } = repository;
  const isWanted = ({ clusterId }: { readonly clusterId: string }): boolean =>
    clusterId === (repository.clusterId ?? clusterId);
  const [summaries, snapshots] = [all.summaries.filter(({ timeline }) => isWanted(timeline)), saved.filter(isWanted)];
  if (repository.clusterId !== undefined && summaries.length + snapshots.length === 0)
    throw new Error(`${store.url} holds no backup of cluster ${repository.clusterId}`);
  const named = summaries.filter(
    (each) => containsTarget(each, target) && each.bases.some((base) => isSelected(repository, base)),
  );
  const selected = named.length > 0 ? undefined : await selectSnapshot(repository, { snapshots, summaries }, target);
  if (selected !== undefined) {
    const { snapshot: base, judgement, warnings } = selected;
    const choices = (): Promise<Choice[]> => snapshotChoices(store, { snapshots, summaries }, base);
    return {
      ...snapshotPlan(base, target),
      judgement,
      choices,
      warnings: [...warnings, ...warningsOf(judgement)],
      highestRevision,
    };
  }
  if (summaries.length === 0) throw new Error(noBackup(store, snapshots, target));
  const { summary, warnings } = await selectTimeline(repository, named.length > 0 ? named : summaries, target);
  const { id } = summary.timeline;
  const timelines = repository.timeline === undefined ? all.summaries : await summarizeReadable(store);
  const evidence = await timelineEvidence(store, summary, timelines);
  const examined = { summary, evidence, earlier: earlierOfLog(summary.timeline, timelines) };
  const plan = await planInTimeline(repository, examined, target, start);
  const lostIndex = plan.isLatest ? await lostEndOf(repository, examined, plan.end) : undefined;
  if (lostIndex !== undefined)
    throw new BrokenChainError(missingEntries(store, id, plan.end.index + 1, lostIndex), id, plan.end);
  const emptied = all.emptyIds
    .filter((later) => plan.isLatest && later > id)
    .map(
      (later) =>
        `timeline ${later} began later, but holds no base or segment; any writes of its cluster are not included`,
    );
  return {
    ...plan,
    warnings: [...warnings, ...warningsOf(plan.judgement), ...emptied, ...plan.warnings],
    highestRevision,
  };
}

function warningsOf(judgement: Judgement): string[] {
  return isContradicted(judgement) ? [judgement.reason] : [];
}

/** An entry after `end` that a member or a verification has seen in the repository. */
async function lostEndOf(
  { store }: Repository,
  { summary, evidence }: ExaminedTimeline,
  end: Point,
): Promise<number | undefined> {
  const noted = summary.notes.findLast(({ kind, index }) => kind === "gap" && index > end.index)?.index;
  const replayed = evidence.verification.range?.endIndex ?? 0;
  if (noted !== undefined || replayed <= Math.max(end.index, summary.last.index)) return noted;
  // The verification may be newer than the listing.
  return ((await findHead(store, evidence.id, { fromIndex: end.index }))?.index ?? 0) < replayed ? replayed : undefined;
}

async function planInTimeline(
  repository: Repository,
  examined: ExaminedTimeline,
  target: RestoreTarget,
  start: Start,
): Promise<Omit<RestorePlan, "highestRevision">> {
  const { summary } = examined;
  const { timeline, lostBases } = summary;
  const pages = new SegmentPages(repository.store, timeline.id);
  const common = { target, timeline, clusterId: timeline.clusterId };
  if (target.kind === "time") {
    const { point, unread, isUntimed, warnings } = await resolveTime(repository, summary, pages, target.timeMs);
    const plan = await planPosition(repository, examined, pages, { kind: "index", index: point.index }, start);
    const exact = unread === undefined ? { toIndex: point.index, revision: point.revision } : undefined;
    const range = unread === undefined ? {} : { beforeEnd: point, end: pointOf(unread) };
    return {
      ...common,
      ...plan,
      ...range,
      toIndex: exact?.toIndex,
      revision: exact?.revision,
      isUntimed,
      isLatest: point.index >= (summary.head?.index ?? 0),
      warnings: [...plan.warnings, ...warnings],
    };
  }
  const plan = await planPosition(repository, examined, pages, target, start);
  const { end } = plan;
  const lost = lostBases.findLast(({ revision }) => revision > end.revision);
  if (target.kind === "latest" && lost !== undefined)
    throw new BrokenChainError(`${repository.store.url}/${lost.key} is missing`, timeline.id, end);
  const toIndex = target.kind === "index" ? target.index : end.index;
  const revision = target.kind === "revision" ? target.revision : toIndex === end.index ? end.revision : undefined;
  return { ...common, ...plan, toIndex, revision, isLatest: target.kind === "latest" };
}

function emptyChain(base: Base): Chain {
  return { end: pointOf(base), beforeEnd: pointOf(base), segments: 0, segmentBytes: 0, isEstimate: false };
}

/** Whether everything up to `point` belongs to the target, and later entries may belong to it too. */
function isBefore(point: Point, target: Position): boolean {
  if (target.kind === "revision") return point.revision < target.revision;
  return target.kind === "latest" || point.index < target.index;
}

async function planPosition(
  repository: Repository,
  examined: ExaminedTimeline,
  pages: SegmentPages,
  target: Position,
  start: Start,
): Promise<Route> {
  const { summary, evidence } = examined;
  const { bases } = summary;
  const isUsable = (base: Base): boolean =>
    isBefore(base, target) || (target.kind === "index" && base.index === target.index);
  // A base at the target revision may hold later leases and users, so an earlier base is preferred.
  const exact = bases.filter(({ revision }) => target.kind === "revision" && revision === target.revision);
  const candidates = [...bases.filter(isUsable).reverse(), ...exact];
  const follow = async (base: Base): Promise<Chain & { readonly base: Base }> => ({
    base,
    ...(await followChain(repository, summary, pages, base, target)),
  });
  const named = candidates.find((base) => isSelected(repository, base));
  const nearest = await follow(named ?? candidates[0]).catch((error: unknown) => {
    if (!(error instanceof BrokenChainError) || exact.length === 0 || named !== undefined) throw error;
    return { base: exact[0], ...emptyChain(exact[0]) };
  });
  const end = target.kind === "index" ? { ...nearest.end, index: target.index } : nearest.end;
  // Earlier bases lead through the same broken chain.
  const leading = named === undefined ? candidates.slice(candidates.indexOf(nearest.base)) : [named];
  const judged = await judgeBases(repository, evidence, leading, (base) => (exact.includes(base) ? base : end));
  const choices = (): Promise<Choice[]> => Promise.resolve(baseChoices(examined, judged, end));
  const [first] = judged;
  const usable = judged.filter(({ judgement }) => !isContradicted(judgement));
  const routeFrom = ({ base, judgement }: JudgedBase, chain: Chain, warnings: readonly string[] = []): Route => ({
    ...chain,
    base,
    judgement,
    otherBases: usable.map((each) => each.base).filter((each) => each !== base),
    isContested: named !== undefined || isContradicted(first.judgement) || isContradicted(judgement),
    choices,
    warnings,
  });
  const tryFrom = (other: JudgedBase, warning: string[]): Promise<Route | undefined> =>
    follow(other.base).then(
      (chain) => routeFrom(other, chain, warning),
      (error: unknown) => {
        if (error instanceof StoreError || error instanceof InvariantError) throw error;
        return undefined;
      },
    );
  if (named !== undefined) return routeFrom(first, nearest);
  // The segments come from the Raft log, so a replay from an earlier base avoids the corruption of a database.
  if (first === usable[0]) {
    const earliest =
      start === "nearest"
        ? first.base
        : await firstOfUnchecked(
            repository,
            evidence,
            usable.map(({ base }) => base),
          );
    const route = earliest === first.base ? undefined : await tryFrom({ ...first, base: earliest }, []);
    // The segments may end before the nearest base, or lack its last entries.
    const isComplete = route !== undefined && route.end.index >= nearest.end.index;
    return isComplete ? { ...route, nearestBase: first.base } : routeFrom(first, nearest);
  }
  const other =
    usable.find(({ base }) => !hasGapBetween(summary, base, first.base)) ??
    judged.find((each) => exact.includes(each.base) && precedesMismatch(evidence, each));
  const route =
    other && (await tryFrom(other, other === first ? [] : [`${first.judgement.reason}; starting from another base`]));
  if (route !== undefined) return route;
  throw refusalOf(`${describeTarget(target)} in ${repository.store.url}`, first.judgement, await choices());
}

async function followChain(
  { store }: Repository,
  summary: TimelineSummary,
  pages: SegmentPages,
  base: Base,
  target: Position,
): Promise<Chain> {
  const { bases, last } = summary;
  const { id } = summary.timeline;
  const chain = { ...emptyChain(base) };
  let previous: Segment | undefined;
  /** The first entry after a gap. A longer segment, which is listed later, may still close the gap. */
  let resumesAt: number | undefined;
  /** The next segment, if it has no bytes. Another one may hold the same entries. */
  let empty: Segment | undefined;
  const extend = (segment: Segment, count: number, bytes: number): void => {
    chain.beforeEnd = chain.end;
    chain.end = { ...pointOf(segment), revision: Math.max(segment.revision, chain.end.revision) };
    chain.segments += count;
    chain.segmentBytes += bytes;
    previous = segment;
    [resumesAt, empty] = [undefined, undefined];
  };
  const skipTo = (segment: Segment): void => {
    const share = (segment.index - chain.end.index) / (chain.end.index - base.index);
    extend(segment, Math.round(share * chain.segments), Math.round(share * chain.segmentBytes));
    chain.isEstimate = true;
  };
  let from: number | undefined = base.index;
  for (let count = 1; from !== undefined && isBefore(chain.end, target); count++) {
    const page = await pages.from(from);
    for (const segment of page) {
      if (segment.index === previous?.index && segment.fingerprint !== previous.fingerprint)
        throw new BrokenChainError(
          `${store.url}/${segment.key} and ${previous.key} hold different entries`,
          id,
          chain.beforeEnd,
        );
      if (segment.index <= chain.end.index) continue;
      if (!isBefore(chain.end, target)) break;
      if (segment.first > chain.end.index + 1) resumesAt = Math.min(resumesAt ?? Infinity, segment.first);
      else if (segment.size === 0) empty = segment;
      else extend(segment, 1, segment.size);
    }
    from = SegmentPages.after(page);
    if (from === undefined || count < checkedPages || !isBefore(chain.end, target)) continue;
    if (resumesAt !== undefined || empty !== undefined) break;
    if (count > checkedPages) continue;
    const destination = await skipDestination(summary, pages, from, target);
    const first = (await pages.from(destination.index)).at(0);
    // Without a segment that holds the destination, the end of the chain is found by reading on.
    if (first === undefined || first.first > destination.index || first.index <= chain.end.index) continue;
    skipTo(first);
    from = destination.index;
    if (destination.isGap) count = 0;
  }
  const { end } = chain;
  if (!isBefore(end, target)) return chain;
  if (empty !== undefined) {
    const problem = `${store.url}/${empty.key} is truncated, corrupt or foreign: it is empty`;
    throw new BrokenChainError(problem, id, end, { corrupt: empty });
  }
  const next = bases.find(({ index, revision }) => index > base.index && revision > end.revision);
  resumesAt ??= next && next.index + 1;
  if (resumesAt !== undefined)
    throw new BrokenChainError(missingEntries(store, id, end.index + 1, resumesAt - 1), id, end);
  if (target.kind === "latest") return chain;
  throw new Error(`${describeTarget(target)} is not in ${store.url}: timeline ${id} ends with ${describePoint(last)}`);
}

/** An index shortly before the target, or before the first gap that a member recorded on the way. */
async function skipDestination(
  { bases, notes, last }: TimelineSummary,
  pages: SegmentPages,
  from: number,
  target: Position,
): Promise<{ readonly index: number; readonly isGap: boolean }> {
  let index = target.kind === "index" ? target.index : last.index;
  if (target.kind === "revision") {
    const guess = bases.find(({ revision }) => revision >= target.revision)?.index;
    const start = await pages.seek(from, last.index, (segment) => isBefore(segment, target), guess);
    index = (await pages.from(start)).at(0)?.index ?? start;
  }
  const gaps = notes.flatMap((note) => (note.kind === "gap" && note.first > from ? note.first - 1 : []));
  const gap = Math.min(...gaps);
  return { index: Math.min(index, gap), isGap: gap < index };
}
