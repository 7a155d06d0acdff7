/**
 * Decides whether a backup shows the state at a time. A restore takes the last point before the time, because nothing better is
 * left. A reader of history must not: it would present stale values as those of that time.
 */
import { describePoint, formatTime, type Point } from "../../backup/repository/repository.ts";
import type { RestorePlan } from "../../offline/restore/restore-plan.ts";
import type { Span } from "./spans.ts";

export class UncoveredTimeError extends Error {
  override readonly name = "UncoveredTimeError";
  /** The last revision that is known to precede the time. */
  readonly before: bigint | undefined;

  constructor(message: string, before: bigint | undefined, options?: ErrorOptions) {
    super(message, options);
    this.before = before;
  }
}

export interface TimeEvidence {
  /** The backups of the plan's cluster. */
  readonly spans: readonly Span[];
  /** The cluster's current revision; undefined if it is unreachable or another one. Called only if it decides. */
  readonly clusterRevision: () => Promise<bigint | undefined>;
}

/** @param plan - for the time, with a known revision. @returns undefined if no write up to the time is missing from its result. */
export async function findUncovered(
  plan: RestorePlan,
  timeMs: number,
  { spans, clusterRevision }: TimeEvidence,
): Promise<UncoveredTimeError | undefined> {
  const { timeline, base, revision = 0 } = plan;
  const refusal = (reason: string): UncoveredTimeError =>
    new UncoveredTimeError(
      `the backup does not cover ${formatTime(timeMs)}: ${reason}; select a revision or an earlier time`,
      BigInt(revision),
    );
  if (plan.isUntimed === true)
    return refusal(`the writes after revision ${revision} were uploaded without their times`);
  if (!plan.isLatest) return undefined;
  const summary = spans.find(
    (span) => span.summary !== undefined && span.summary.timeline.id === timeline?.id,
  )?.summary;
  const end: Point = summary?.last ?? base;
  if (timeMs <= end.timeMs) return undefined;
  const next = spans
    .map((span) => ({ span, start: span.snapshot ?? span.summary.bases[0] }))
    .filter(({ start }) => start.timeMs >= timeMs)
    .sort((a, b) => a.start.timeMs - b.start.timeMs)
    .at(0);
  // The plan has ruled out a gap before a later timeline.
  if (next !== undefined && (next.start.revision === revision || (timeline && next.span.summary) !== undefined))
    return undefined;
  const last = `${timeline === undefined ? "the last snapshot before it has" : "it ends with"} ${describePoint(end)}`;
  if (next !== undefined) return refusal(`${last}, and the next backup has ${describePoint(next.start)}`);
  const current = await clusterRevision();
  if (current === BigInt(revision)) return undefined;
  return refusal(
    current === undefined
      ? `${last}, and no cluster confirms that nothing was written since`
      : `${last}, and the cluster has reached revision ${current} since`,
  );
}
