/** Selects the base of a restore by the judgement of the state that each one leads to. */
import { basename } from "node:path";
import { notesOf, withRecord } from "../../backup/judgement/evidence.ts";
import {
  hasUncheckedRows,
  isContradicted,
  judge,
  type Judgement,
  openMismatches,
  type TimelineEvidence,
} from "../../backup/judgement/judge.ts";
import type { Choice } from "../../backup/judgement/refusal.ts";
import { hasGapBetween, recentBases } from "../../backup/judgement/timeline-points.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { describePoint, type Point, type Repository } from "../../backup/repository/repository.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import type { Timeline } from "../../backup/repository/timeline.ts";

/** A timeline with what is known about it. */
export interface ExaminedTimeline {
  readonly summary: TimelineSummary;
  readonly evidence: TimelineEvidence;
  /** The earlier timelines of its Raft log. */
  readonly earlier: readonly TimelineSummary[];
}

export interface JudgedBase {
  readonly base: Base;
  readonly judgement: Judgement;
}

/** Whether `--base` names it, by its name, key or URL. */
export function isSelected({ base }: Pick<Repository, "base">, { key }: Pick<Base, "key">): boolean {
  return base !== undefined && basename(base) === basename(key);
}

/** @throws {Error} if `--base` names another one. */
export function requireSelected(repository: Repository, planned: Base): void {
  const { store, base } = repository;
  if (base !== undefined && !isSelected(repository, planned))
    throw new Error(`${store.url} has no base or snapshot ${JSON.stringify(base)} that leads to the target`);
}

/**
 * Reads the records of the first base, and of the recent ones that only a record can clear.
 *
 * @param endOf - the state that a restore from the base leads to.
 */
export async function judgeBases(
  { store }: Repository,
  timeline: TimelineEvidence,
  bases: readonly Base[],
  endOf: (base: Base) => Point,
): Promise<JudgedBase[]> {
  const recent = recentBases({ ...timeline, bases: bases.toSorted((a, b) => a.index - b.index) });
  const judged: JudgedBase[] = [];
  for (const base of bases) {
    const evidence = { timeline, base, end: endOf(base) };
    const listed = judge(evidence);
    const isFirstUsable = !isContradicted(listed) && judged.every(({ judgement }) => isContradicted(judgement));
    const needsRecord = isFirstUsable || (listed.cause === "mismatch" && recent.includes(base));
    judged.push({
      base,
      judgement: needsRecord ? judge({ ...evidence, base: await withRecord(store, base) }) : listed,
    });
  }
  return judged;
}

/**
 * The base from which the changes give every row that nothing has checked. It stays within the current age recipients.
 *
 * @param bases - the usable ones, newest first.
 */
export async function firstOfUnchecked(
  { store }: Repository,
  timeline: TimelineEvidence,
  bases: readonly Base[],
): Promise<Base> {
  let [start] = bases;
  for (const base of bases.slice(1).filter(({ index }) => index < bases[0].index)) {
    const hasOtherKey = timeline.notes.some(
      ({ kind, index }) => kind === "recipients" && index > base.index && index <= bases[0].index,
    );
    if (
      hasOtherKey ||
      base.isDamaged === true ||
      base.isEncrypted !== start.isEncrypted ||
      hasGapBetween(timeline, base, start)
    )
      break;
    if (!hasUncheckedRows(timeline, await withRecord(store, start))) break;
    start = base;
  }
  return start;
}

/** Both sides, if a replay has contradicted what a member recorded. */
export function mismatchChoices(timeline: Pick<Timeline, "id">, nearest: Base, start: Base, reached: Point): Choice[] {
  const flags = (base: Base) => ({ timeline: timeline.id, base: basename(base.key) });
  return [
    ...(nearest.index < reached.index
      ? []
      : [{ description: `the base of ${describePoint(nearest)}, and the changes after it`, flags: flags(nearest) }]),
    {
      description: `the last entry before the difference`,
      flags: { ...flags(start), "to-index": Math.max(start.index, reached.index - 1) },
    },
  ];
}

/** A restore of its own revision needs no replay, so that revision names it. */
export function precedesMismatch(timeline: TimelineEvidence, { base, judgement }: JudgedBase): boolean {
  return judgement.cause === "mismatch" && openMismatches(timeline).at(0)?.index === base.index;
}

/**
 * Each side of a difference: the newest base that is contradicted, and the last base before the difference.
 *
 * @param judged - the bases that lead to the target, newest first.
 */
export function baseChoices(
  { summary, earlier }: ExaminedTimeline,
  judged: readonly JudgedBase[],
  end: Point,
): Choice[] {
  const newest = judged.find(({ judgement }) => isContradicted(judgement))?.base;
  if (newest === undefined) return [];
  const choiceOf = ({ timeline }: TimelineSummary, base: Base, to?: Point): Choice => ({
    description:
      `the base of ${describePoint(base)}` +
      (to === base ? " alone" : `, and the changes after it${to === undefined ? "" : ` up to ${describePoint(to)}`}`),
    flags: { timeline: timeline.id, base: basename(base.key), ...(to !== undefined && { "to-index": to.index }) },
  });
  const choices = [choiceOf(summary, newest)];
  for (const each of [summary, ...earlier.toReversed()]) {
    const noted = [...openMismatches(notesOf(each)), ...each.notes.filter(({ kind }) => kind === "unconfirmed")];
    const index = Math.min(...noted.map((note) => note.index), newest.index);
    const base = each.bases.findLast((candidate) => candidate.index <= index && candidate.isDisputed !== true);
    if (base === undefined || (each !== summary && noted.length === 0 && choices.length > 1)) continue;
    if (each !== summary) choices.push(choiceOf(each, base, hasGapBetween(each, base, each.last) ? base : each.last));
    else if (base !== newest && !hasGapBetween(each, base, end)) choices.push(choiceOf(each, base));
    if (each === summary && base.index < end.index) choices.push(choiceOf(each, base, base));
  }
  return choices;
}
