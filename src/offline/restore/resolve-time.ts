/**
 * Translates a time into a position in a timeline. History is ordered by Raft index; the times are labels from a clock
 * that may jump. A *crossing* is a write stamped up to the target time that is followed by a later stamp, or by the end.
 * A steady clock has one crossing. Of several, the one stamped closest to the target is chosen, with a warning.
 */
import type { Segment } from "../../backup/repository/keys.ts";
import { describePoint, formatTime, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { SegmentPages } from "../../backup/repository/segment-listing.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import { BrokenChainError, missingEntries } from "./broken-chain.ts";
import { readChain } from "./segment-chain.ts";

export interface ResolvedTime {
  readonly point: Point;
  /** The segment that may hold further writes up to the time, if it is encrypted and there is no identity. */
  readonly unread: Segment | undefined;
  /** The next writes have no times, so they may precede the time too. */
  readonly isUntimed: boolean;
  readonly warnings: readonly string[];
}

interface Crossing<Next extends Point> {
  readonly before: Point;
  readonly next: Next | undefined;
}

/** A longer pause between two segments may be a jump of the clock that a release before 0.4 did not record. */
const suspectPauseMs = 60_000;
const pagesAfterPause = 3;

/** @throws {Error} if the time is before the timeline's first base, or in a gap. */
export async function resolveTime(
  repository: Repository,
  summary: TimelineSummary,
  pages: SegmentPages,
  timeMs: number,
): Promise<ResolvedTime> {
  const { store, identities } = repository;
  const { timeline, bases, notes } = summary;
  const crossings = await findCrossings(summary, pages, timeMs);
  if (crossings.length === 0)
    throw new Error(
      `${formatTime(timeMs)} is not restorable: timeline ${timeline.id} begins with ${describePoint(bases[0])}`,
    );
  const { next, before: segmentEnd } = closest(crossings);
  // A base may follow the last segment, or end a gap.
  const isUsable = (base: Point): boolean => base.index >= segmentEnd.index && base.index < (next?.index ?? Infinity);
  const base = bases.findLast((each) => isUsable(each) && each.timeMs <= timeMs);
  const before = pointOf(base ?? segmentEnd);
  const lost = next === undefined ? bases.find(({ revision }) => revision > before.revision) : undefined;
  if (lost !== undefined)
    throw new BrokenChainError(missingEntries(store, timeline.id, before.index + 1, lost.index), timeline.id, before);
  const isUnread = next?.isEncrypted === true && identities.length === 0;
  const marks = [before];
  let untimedIndex = 0;
  /** A late segment without a mark at its end does not state its revision. */
  let hasLateEnd = false;
  if (next !== undefined && !isUnread) {
    for await (const link of readChain(repository, { timeline: timeline.id, from: before, toIndex: next.index })) {
      const start = marks[marks.length - 1].index;
      marks.push(...link.marks.filter(({ index }) => index > start));
      const isMarked = marks[marks.length - 1].index === link.segment.index;
      if (!isMarked) marks.push(pointOf(link.segment));
      hasLateEnd ||= !isMarked && link.untimedIndex >= link.segment.index;
      untimedIndex = Math.max(untimedIndex, isMarked ? link.untimedIndex : link.segment.index);
    }
  }
  const inner = crossingsOf(marks, timeMs, true);
  const { before: point, next: following } = closest(inner);
  const others = [
    ...crossings.map((each) => each.before).filter((each) => each !== segmentEnd),
    ...inner.map((each) => each.before),
  ];
  const isSetBack = notes.some((note) => note.kind === "clock" && note.toMs <= timeMs && timeMs < note.fromMs);
  const isStepped = notes.some((note) => note.kind === "step" && note.fromMs <= timeMs && timeMs < note.toMs);
  const warnings: string[] = [];
  if (isSetBack || isStepped || others.length > 1) warnings.push(clockWarning(timeMs, point, others));
  const isUntimed =
    hasLateEnd || marks.some(({ index, revision }) => index <= untimedIndex && revision > point.revision);
  if (following !== undefined && isUntimed)
    warnings.push(
      `the writes after revision ${point.revision} were uploaded without their times: they were made before ` +
        `${formatTime(following.timeMs)}, possibly before ${formatTime(timeMs)}, and are not included; select them with --to-revision`,
    );
  return { point, unread: isUnread ? next : undefined, isUntimed, warnings };
}

function clockWarning(timeMs: number, chosen: Point, all: readonly Point[]): string {
  const revisions = [...new Set(all.map(({ revision }) => revision))].filter((each) => each !== chosen.revision);
  const others =
    revisions.length === 0 ? "" : `; the clock also passed it after revision ${revisions.slice(0, 5).join(", ")}`;
  return (
    `the uploader's clock jumped, so ${formatTime(timeMs)} is ambiguous: the closest earlier write is ` +
    `${describePoint(chosen)}${others}. Select an exact point with --to-revision`
  );
}

/** Searches each part of the timeline between two recorded steps of the clock, unless it cannot hold the time. */
async function findCrossings(
  { bases, notes, last }: TimelineSummary,
  pages: SegmentPages,
  timeMs: number,
): Promise<Crossing<Segment>[]> {
  const steps = notes.filter((note) => note.kind === "clock").filter(({ index }) => index > bases[0].index);
  const isBefore = (point: Point): boolean => point.timeMs <= timeMs;
  const crossings = new Map<number, Crossing<Segment>>();
  for (const [at, step] of [undefined, ...steps].entries()) {
    const nextStep = steps.at(at);
    if ((step !== undefined && step.toMs > timeMs) || (nextStep !== undefined && nextStep.fromMs <= timeMs)) continue;
    const [first, to] = [step?.index ?? bases[0].index, nextStep?.index ?? last.index];
    const inside = bases.filter(({ index }) => index >= first && index < (nextStep?.index ?? Infinity));
    const base = inside.findLast(isBefore);
    const guess = inside.find(({ index }) => index > (base?.index ?? first))?.index;
    for (let from: number | undefined = base?.index ?? first; from !== undefined;) {
      const start = await pages.seek(from, to, isBefore, guess);
      const { segments, next } = await readAround(pages, start, timeMs);
      const listed = segments.filter(({ index }) => index !== base?.index);
      const points = start === base?.index ? [base, ...listed] : listed;
      for (const crossing of crossingsOf(points, timeMs, next === undefined) as Crossing<Segment>[])
        crossings.set(crossing.before.index, crossing);
      const isOpen: boolean = next !== undefined && isBefore(segments[segments.length - 1]);
      from = isOpen && (next ?? 0) < (nextStep?.index ?? Infinity) ? next : undefined;
    }
  }
  return [...crossings.values()].sort((a, b) => a.before.index - b.before.index);
}

/** One page, and a few more after a suspect pause. `next` is the index of the page that follows them. */
async function readAround(
  pages: SegmentPages,
  start: number,
  timeMs: number,
): Promise<{ readonly segments: readonly Segment[]; readonly next: number | undefined }> {
  let page = await pages.from(start);
  const segments = [...page];
  const after = page.findIndex((segment) => segment.timeMs > timeMs);
  const isSuspect = after >= 0 && page[after].timeMs - (page[after - 1]?.timeMs ?? timeMs) > suspectPauseMs;
  let next = SegmentPages.after(page);
  for (let count = 0; isSuspect && count < pagesAfterPause && next !== undefined; count++) {
    page = await pages.from(next);
    segments.push(...page);
    next = SegmentPages.after(page);
  }
  // Two members may have uploaded the same entries. The one that applied them first has the better times.
  segments.sort((a, b) => a.index - b.index || a.timeMs - b.timeMs);
  return { segments: segments.filter(({ index }, at) => index !== segments[at - 1]?.index), next };
}

function crossingsOf(points: readonly Point[], timeMs: number, isEnd: boolean): Crossing<Point>[] {
  return points.flatMap((before, at) => {
    const next = points.at(at + 1);
    return before.timeMs <= timeMs && (next === undefined ? isEnd : next.timeMs > timeMs) ? { before, next } : [];
  });
}

/** @param crossings - at least one, by ascending index. */
function closest<Each extends Crossing<Point>>(crossings: readonly Each[]): Each {
  return crossings.reduce((best, each) => (each.before.timeMs >= best.before.timeMs ? each : best));
}
