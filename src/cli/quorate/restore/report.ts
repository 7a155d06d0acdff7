/** The output of `quorate restore`. */
import { basename } from "node:path";
import { describePoint, formatTime } from "../../../backup/repository/repository.ts";
import { describeTimeline } from "../../../backup/repository/timeline-summary.ts";
import { humanSize } from "../../../base/human-size.ts";
import type { UserTime } from "../../../base/user-time.ts";
import { formatId } from "../../../membership/member.ts";
import { isContradicted } from "../../../backup/judgement/judge.ts";
import { describeJudgement } from "../../../backup/judgement/refusal.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { RestoreProgress } from "../../../offline/restore/materialize.ts";
import type { RestorePlan } from "../../../offline/restore/restore-plan.ts";
import type { MemberOptions, RestoredPoint } from "../../../offline/restore/restore-point.ts";
import { describeTarget } from "../../../offline/restore/restore-target.ts";
import type { Sink } from "../../shared/terminal.ts";
import { pointJson } from "../backup/list-command.ts";

export interface PlanReport {
  readonly url: string;
  readonly plan: RestorePlan;
  readonly time: UserTime | undefined;
  readonly bumpRevision: number;
  readonly member: MemberOptions;
  readonly warnings: readonly string[];
}

const progressIntervalMs = 2_000;

export function planText({ url, plan, time, bumpRevision, member }: PlanReport): string {
  const { timeline, clusterId, base, target, segments, segmentBytes, isEstimate, revision, end, beforeEnd, isLatest } =
    plan;
  const changes = `${segments} segment(s), ${humanSize(segmentBytes)}`;
  const chosen = revision ?? `between ${beforeEnd.revision} and ${end.revision}`;
  const rows = [
    ["Repository", url],
    timeline === undefined
      ? ["Cluster", base.isUnrecorded === true ? `${clusterId}, derived from its members` : clusterId]
      : ["Timeline", describeTimeline(timeline)],
    ["Target", describeTarget(target) + (time === undefined ? "" : ` (time zone: ${time.zone})`)],
    [
      "Revision",
      `${chosen}${isLatest && base.isUnrecorded !== true ? `; the last change in the backup is from ${formatTime(end.timeMs)}` : ""}`,
    ],
    ["Base", `${base.key} (${describePoint(base)}, ${humanSize(base.size)})`],
    ...(plan.nearestBase === undefined
      ? []
      : [
          [
            "",
            `nothing has checked the later bases; for a shorter replay, add --base=${basename(plan.nearestBase.key)}`,
          ],
        ]),
    ["Changes", segments === 0 ? "none" : isEstimate ? `about ${changes}; the replay checks them for gaps` : changes],
    ["Verdict", describeJudgement(plan.judgement)],
    [
      "Bump",
      bumpRevision === 0
        ? "none: clients may see the revision decrease"
        : `${bumpRevision}, and earlier revisions are compacted`,
    ],
    ["Data dir", member.dataDir],
  ];
  return rows.map(([label, text]) => `${(label && `${label}:`).padEnd(12)}${text}\n`).join("");
}

/** The flags that select the same state on another machine, even if more changes are uploaded meanwhile. */
function pinnedFlags({ plan, bumpRevision }: PlanReport, { point }: RestoredPoint): string[] {
  if (plan.base.isUnrecorded === true)
    return [`--to-revision=${point.revision}`, `--cluster-id=${plan.clusterId}`, `--bump-revision=${bumpRevision}`];
  const target =
    plan.timeline === undefined
      ? [
          `--cluster-id=${plan.clusterId}`,
          plan.target.kind === "revision"
            ? `--to-revision=${point.revision}`
            : `--to-time=${formatTime(plan.base.timeMs)}`,
        ]
      : [`--timeline=${plan.timeline.id}`, `--to-index=${point.index}`];
  const base = plan.isContested || isContradicted(plan.judgement) ? [`--base=${basename(plan.base.key)}`] : [];
  return [...target, ...base, `--bump-revision=${bumpRevision}`];
}

export function resultText(report: PlanReport, result: RestoredPoint): string {
  const { point, startRevision, clusterId, memberCount } = result;
  const others =
    memberCount === 1
      ? ""
      : "Members reject each other unless they are restored to the same point and revision.\n" +
        `Restore the other members to the same point with: ${pinnedFlags(report, result).join(" ")}\n`;
  return (
    `Restored ${describePoint(point)} to ${report.member.dataDir}.\n` +
    `The new cluster ${formatId(clusterId)} starts at revision ${startRevision}.\n${others}`
  );
}

export function reportJson(report: PlanReport, result: RestoredPoint | undefined): object {
  const { url, plan, time, bumpRevision, member, warnings } = report;
  return {
    repository: url,
    timeline: plan.timeline?.id ?? null,
    time: time === undefined ? null : { utc: formatTime(time.ms), zone: time.zone },
    revision: result?.point.revision ?? plan.revision ?? null,
    base: { ...pointJson(plan.base), key: plan.base.key, size: plan.base.size },
    verdict: plan.judgement.verdict,
    reason: plan.judgement.reason,
    segments: plan.segments,
    segmentBytes: plan.segmentBytes,
    segmentsEstimated: plan.isEstimate,
    warnings,
    bumpRevision,
    dataDir: member.dataDir,
    restored:
      result === undefined
        ? null
        : {
            ...pointJson(result.point),
            startRevision: result.startRevision,
            clusterId: formatId(result.clusterId),
            flags: pinnedFlags(report, result),
          },
  };
}

/** Prints a line every few seconds. @param showsEnds - also at the end of each phase. */
export function progressPrinter(sink: Sink, clock: Clock, showsEnds = true): (progress: RestoreProgress) => void {
  let printedMs = clock.monotonic();
  return ({ phase, done, total }) => {
    if ((done < total || !showsEnds) && clock.monotonic() - printedMs < progressIntervalMs) return;
    printedMs = clock.monotonic();
    const percent = `${Math.floor((100 * done) / total)}%`;
    sink.write(
      phase === "base"
        ? `Downloading the base: ${percent} of ${humanSize(total)}\n`
        : `Replaying changes: ${percent}\n`,
    );
  };
}
