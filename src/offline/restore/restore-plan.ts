/** Selects the timeline, base and segments that lead to a restore point, with a number of requests that does not grow with the retention. */
import { describeDispute } from "../../backup/catalog.ts";
import { describeMismatch } from "../../backup/repository/bases.ts";
import { type Base, noteKey, type Segment } from "../../backup/repository/keys.ts";
import { describePoint, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { SegmentPages } from "../../backup/repository/segment-listing.ts";
import { summarizeTimelines, type TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { Timeline } from "../../backup/repository/timeline.ts";
import { StoreError } from "../../backup/store/object-store.ts";
import { InvariantError } from "../../base/assert.ts";
import { BrokenChainError, missingEntries } from "./broken-chain.ts";
import { resolveTime } from "./resolve-time.ts";
import { describeTarget, type RestoreTarget } from "./restore-target.ts";
import { listSavedSnapshots, noBackup, selectSnapshot } from "./select-snapshot.ts";
import { selectTimeline } from "./select-timeline.ts";

export type { RestoreTarget } from "./restore-target.ts";

export interface RestorePlan extends Chain {
  readonly target: RestoreTarget;
  /** Undefined for a saved snapshot, which has no changes after it. */
  readonly timeline: Timeline | undefined;
  /** Hex. */
  readonly clusterId: string;
  readonly base: Base;
  /** The other bases that lead to the target, in the order in which they are tried if `base` fails. */
  readonly otherBases: readonly Base[];
  /** The replay ends here or at the target revision. Undefined if finding the target time needs an identity. */
  readonly toIndex: number | undefined;
  /** Undefined if only the replay will show it. */
  readonly revision: number | undefined;
  /** Whether the backup ends before the target, so that later writes may be missing from it. */
  readonly isLatest: boolean;
  /** Reasons why the result may not be what the operator means. */
  readonly warnings: readonly string[];
  /** The highest revision in the whole repository. Clients may have seen it. */
  readonly highestRevision: number;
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

type Position = Exclude<RestoreTarget, { readonly kind: "time" }>;

/** The pages after the base that are checked for gaps, before the plan skips to the target. */
const checkedPages = 3;

/** @throws {Error} if the target is not restorable, or is ambiguous. */
export async function planRestore(repository: Repository, target: RestoreTarget): Promise<RestorePlan> {
  const { store } = repository;
  const all = await summarizeTimelines(store, repository.timeline);
  const saved = repository.timeline === undefined ? await listSavedSnapshots(store) : [];
  const highestRevision = saved.reduce((most, { revision }) => Math.max(most, revision), all.highestRevision);
  const isWanted = ({ clusterId }: { readonly clusterId: string }): boolean =>
    clusterId === (repository.clusterId ?? clusterId);
  const [summaries, snapshots] = [all.summaries.filter(({ timeline }) => isWanted(timeline)), saved.filter(isWanted)];
  if (repository.clusterId !== undefined && summaries.length + snapshots.length === 0)
    throw new Error(`${store.url} holds no backup of cluster ${repository.clusterId}`);
  const selected = await selectSnapshot(store, { snapshots, summaries }, target);
  if (selected !== undefined) {
    const { snapshot: base, warnings } = selected;
    const source = { timeline: undefined, clusterId: base.clusterId, base, otherBases: [] };
    return {
      target,
      ...source,
      ...emptyChain(base),
      toIndex: 0,
      revision: base.revision,
      isLatest: target.kind !== "revision",
      warnings,
      highestRevision,
    };
  }
  if (summaries.length === 0) throw new Error(noBackup(store, snapshots, target));
  const { summary, warnings } = await selectTimeline(repository, summaries, target);
  const plan = await planInTimeline(repository, summary, target);
  // A member saw these entries in the repository, so the timeline did not end before them.
  const lostEnd = summary.notes.findLast(({ kind, index }) => kind === "gap" && index > plan.end.index);
  if (plan.isLatest && lostEnd !== undefined) {
    const { id } = summary.timeline;
    throw new BrokenChainError(missingEntries(store, id, plan.end.index + 1, lostEnd.index), id, plan.end);
  }
  rejectUnconfirmed(repository, summary, plan);
  const mismatches = summary.notes
    .filter((note) => note.kind === "mismatch")
    .filter(({ index }) => index <= plan.base.index)
    .map((note) => describeMismatch(store, summary.timeline.id, note));
  const emptied = all.emptyIds
    .filter((id) => plan.isLatest && id > summary.timeline.id)
    .map(
      (id) => `timeline ${id} began later, but holds no base or segment; any writes of its cluster are not included`,
    );
  return {
    ...plan,
    warnings: [...warnings, ...mismatches, ...disputesOf(plan), ...emptied, ...plan.warnings],
    highestRevision,
  };
}

/** Upstream members may have applied these entries differently than a replay does. */
function rejectUnconfirmed(
  { store }: Repository,
  { timeline, notes }: TimelineSummary,
  { base, end, revision, isLatest }: Pick<RestorePlan, "base" | "end" | "revision" | "isLatest">,
): void {
  if (end.index <= base.index || (!isLatest && revision === base.revision)) return;
  for (const note of notes) {
    if (note.kind !== "unconfirmed" || base.index >= note.laterIndex || end.index <= note.index) continue;
    throw new Error(
      `a replay of the entries ${note.index + 1} to ${note.laterIndex} had another hash than the member, so the result may be a state ` +
        `that never existed. Restore the revision of a base, or accept the replay by deleting ${store.url}/${noteKey(timeline.id, note)}`,
    );
  }
}

function disputesOf({ base, otherBases }: Pick<RestorePlan, "base" | "otherBases">): string[] {
  if (base.isDisputed === true) return [describeDispute(base.key)];
  const skipped = otherBases.find(({ key, isDisputed }) => isDisputed === true && key > base.key);
  return skipped === undefined ? [] : [`${describeDispute(skipped.key)}; starting from an earlier base`];
}

async function planInTimeline(
  repository: Repository,
  summary: TimelineSummary,
  target: RestoreTarget,
): Promise<Omit<RestorePlan, "highestRevision">> {
  const { timeline, lostBases } = summary;
  const pages = new SegmentPages(repository.store, timeline.id);
  const common = { target, timeline, clusterId: timeline.clusterId };
  if (target.kind === "time") {
    const { point, unread, warnings } = await resolveTime(repository, summary, pages, target.timeMs);
    const plan = await planPosition(repository, summary, pages, { kind: "index", index: point.index });
    const exact = unread === undefined ? { toIndex: point.index, revision: point.revision } : undefined;
    const range = unread === undefined ? {} : { beforeEnd: point, end: pointOf(unread) };
    return {
      ...common,
      ...plan,
      ...range,
      toIndex: exact?.toIndex,
      revision: exact?.revision,
      isLatest: point.index >= (summary.head?.index ?? 0),
      warnings,
    };
  }
  const plan = await planPosition(repository, summary, pages, target);
  const { end } = plan;
  const lost = lostBases.findLast(({ revision }) => revision > end.revision);
  if (target.kind === "latest" && lost !== undefined)
    throw new BrokenChainError(`${repository.store.url}/${lost.key} is missing`, timeline.id, end);
  const toIndex = target.kind === "index" ? target.index : end.index;
  const revision = target.kind === "revision" ? target.revision : toIndex === end.index ? end.revision : undefined;
  return { ...common, ...plan, toIndex, revision, isLatest: target.kind === "latest", warnings: [] };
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
  summary: TimelineSummary,
  pages: SegmentPages,
  target: Position,
): Promise<Chain & Pick<RestorePlan, "base" | "otherBases">> {
  const { bases } = summary;
  const isUsable = (base: Base): boolean =>
    isBefore(base, target) || (target.kind === "index" && base.index === target.index);
  // A base at the target revision may hold later leases and users, so an earlier base is preferred.
  const exact = bases.filter(({ revision }) => target.kind === "revision" && revision === target.revision);
  const candidates = [...bases.filter(isUsable).reverse(), ...exact];
  const undisputed = candidates.filter(({ isDisputed }) => isDisputed !== true);
  const preferred = [...new Set([...undisputed, ...candidates])];
  const [base] = candidates;
  // The segments come from the Raft log, so a replay from an earlier base avoids the corruption of a database.
  if (preferred[0] !== base && !hasGapBetween(summary, preferred[0], base)) {
    try {
      const chain = await followChain(repository, summary, pages, preferred[0], target);
      return { base: preferred[0], otherBases: preferred.slice(1), ...chain };
    } catch (error) {
      if (error instanceof StoreError || error instanceof InvariantError) throw error;
    }
  }
  const otherBases = preferred.filter((each) => each !== base);
  try {
    return { base, otherBases, ...(await followChain(repository, summary, pages, base, target)) };
  } catch (error) {
    if (!(error instanceof BrokenChainError) || exact.length === 0) throw error;
    return { base: exact[0], otherBases: exact.slice(1), ...emptyChain(exact[0]) };
  }
}

function hasGapBetween({ notes }: TimelineSummary, from: Base, to: Base): boolean {
  return notes.some((note) => note.kind === "gap" && note.index > from.index && note.first <= to.index);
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
  const extend = (segment: Segment, count: number, bytes: number): void => {
    chain.beforeEnd = chain.end;
    chain.end = { ...pointOf(segment), revision: Math.max(segment.revision, chain.end.revision) };
    chain.segments += count;
    chain.segmentBytes += bytes;
    previous = segment;
    resumesAt = undefined;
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
      if (segment.first <= chain.end.index + 1) extend(segment, 1, segment.size);
      else resumesAt = Math.min(resumesAt ?? Infinity, segment.first);
    }
    from = SegmentPages.after(page);
    if (from === undefined || count < checkedPages || !isBefore(chain.end, target)) continue;
    if (resumesAt !== undefined) break;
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
