/** The answer to "can I restore, and what?", which `backup list`, `doctor`, `preflight` and the console give. */
import { formatDuration } from "./duration.ts";

export const verdicts = ["good", "unchecked", "bad"] as const;
export type Verdict = (typeof verdicts)[number];

/** Times are milliseconds since 1970. */
export interface SummaryPoint {
  readonly revision: number;
  readonly timeMs: number;
}

export interface BackupSummary {
  /** A repository, or what the members back up. */
  readonly source: string;
  /** What a restore without a target gives. Undefined if there is no backup. */
  readonly latest: { readonly verdict: Verdict; readonly reason?: string | undefined } | undefined;
  readonly good: SummaryPoint | undefined;
  /** When the newest point that has passed a test restore, and is not bad, was last known to be the cluster's state. */
  readonly testedMs: number | undefined;
  /** Undefined unless the cluster is known. A snapshot is expected to lag, and a continuous backup is not. `revisions` is negative if the cluster is behind. */
  readonly lag: { readonly revisions?: number; readonly ms: number; readonly isContinuous: boolean } | undefined;
  /** The last test restore or replay. */
  readonly verification:
    | { readonly atMs: number; readonly hasFailed: boolean; readonly restoreMs: number | undefined }
    | undefined;
}

export function summaryRows({ latest, good, lag, verification }: BackupSummary): [label: string, text: string][] {
  const time = (ms: number): string => new Date(ms).toISOString();
  const took =
    verification?.restoreMs === undefined ? "" : `; a restore took ${formatDuration(verification.restoreMs)}`;
  return [
    ["Newest good point", good === undefined ? "none" : `revision ${good.revision} at ${time(good.timeMs)}`],
    ["Latest state", latest === undefined ? "none" : [latest.verdict, latest.reason ?? []].flat().join(": ")],
    ["Lag behind the cluster", lag === undefined ? "unknown" : describeLag(lag)],
    [
      "Last verification",
      verification === undefined
        ? "never"
        : verification.hasFailed
          ? `FAILED at ${time(verification.atMs)}`
          : `${time(verification.atMs)}${took}`,
    ],
  ];
}

export function describeLag({ revisions, ms }: NonNullable<BackupSummary["lag"]>): string {
  if (revisions === 0) return "none";
  if (revisions !== undefined && revisions < 0)
    return `the cluster lacks ${-revisions} revision(s) that the backup has`;
  const time = formatDuration(Math.round(ms / 1000) * 1000);
  return revisions === undefined ? time : `${revisions} revision(s), written in the last ${time}`;
}
