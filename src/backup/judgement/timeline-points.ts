/** The points of a timeline that a summary names. Members and commands select them in the same way. */
import type { BackupMetadata } from "../catalog.ts";
import type { Base } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { gapBetween, isContradicted, judge, type Judgement, type TimelineEvidence } from "./judge.ts";

export interface JudgedPoint extends Pick<Point, "revision" | "timeMs"> {
  /** The base or snapshot. */
  readonly key: string;
  readonly judgement: Judgement;
}

export type RecordOf = (base: Base) => BackupMetadata | undefined;

/** How many of the newest bases are searched for a good one. Each costs a request for its record. */
const basesMax = 4;

/** The bases whose records the functions below may ask for, newest first. */
export function recentBases({ bases, verification }: Pick<TimelineEvidence, "bases" | "verification">): Base[] {
  const verified = bases.findLast(({ revision }) => revision <= (verification.range?.compared.revision ?? 0));
  const undisputed = bases.findLast(({ isDisputed }) => isDisputed !== true);
  const recent = new Set([...bases.slice(-basesMax), verified, undisputed]);
  return bases.filter((base) => recent.has(base)).reverse();
}

/** The end of the timeline, its recent bases, and the last change that a verification has compared. Newest first. */
export function recentPoints(timeline: TimelineEvidence, last: Point, recordOf: RecordOf): JudgedPoint[] {
  const bases = recentBases(timeline);
  const compared = timeline.verification.range?.compared ?? last;
  return [last, ...(compared.index < last.index ? [compared] : []), ...bases]
    .flatMap((end) => judgeEnd(timeline, end, recordOf) ?? [])
    .sort((a, b) => b.revision - a.revision);
}

/** Judges `end` from the newest base that is not bad and leads there, or else from the newest. Undefined without one. */
export function judgeEnd(timeline: TimelineEvidence, end: Point, recordOf: RecordOf): JudgedPoint | undefined {
  const points = recentBases(timeline)
    .filter((base) => base.index <= end.index && !hasGapBetween(timeline, base, end))
    .map((base) => ({
      key: base.key,
      revision: end.revision,
      timeMs: end.timeMs,
      judgement: judge({ timeline, base: { ...base, record: recordOf(base) }, end }),
    }));
  return points.find(({ judgement }) => !isContradicted(judgement)) ?? points.at(0);
}

export function hasGapBetween(timeline: Pick<TimelineEvidence, "notes">, from: Point, to: Point): boolean {
  return gapBetween(timeline, from, to) !== undefined;
}
