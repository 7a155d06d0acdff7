/** The members' own judgement of their backups, from their metrics. */
import { type BackupSummary, verdicts } from "../../base/backup-summary.ts";
import type { Metrics } from "../../base/metrics-reader.ts";
import { backupProblems } from "../../server/contract/backup-counters.ts";

/** At most one for the continuous backup, and one for the scheduled backups. */
export function reportedBackups(members: readonly Metrics[], nowMs: number): BackupSummary[] {
  const values = (name: string, labels?: Record<string, string>): number[] =>
    members.flatMap((metrics) => metrics.value(`quorate_backup_${name}`, labels) ?? []);
  const highest = (name: string, labels?: Record<string, string>): number => Math.max(0, ...values(name, labels));
  const timeMs = (name: string): number | undefined => highest(`${name}_timestamp_seconds`) * 1000 || undefined;
  /** @param testedMs - a member of an earlier release reports no verdict. */
  const judged = (
    kind: string,
    testedMs: number | undefined,
    reason?: string,
  ): Pick<BackupSummary, "latest" | "good" | "testedMs"> => {
    const verdict =
      verdicts.findLast((each) => highest("verdict", { kind, verdict: each }) === 1) ??
      (testedMs === undefined ? undefined : "unchecked");
    const good = {
      revision: highest("good_revision", { kind }),
      timeMs: highest("good_timestamp_seconds", { kind }) * 1000,
    };
    return {
      latest: verdict && { verdict, ...(verdict === "bad" && { reason }) },
      good: good.revision > 0 ? good : undefined,
      testedMs,
    };
  };
  const summaries: BackupSummary[] = [];
  if (values("lag_seconds").length > 0) {
    // Members other than the uploader learn of its progress with a delay.
    const lagMs = Math.min(...values("lag_seconds")) * 1000;
    const problems = backupProblems.filter((kind) => highest("problem", { kind }) === 1);
    const atMs = timeMs("verification_last");
    summaries.push({
      source: "the continuous backup",
      ...judged("continuous", timeMs("window_end") && nowMs - lagMs, problems.join(", ") || undefined),
      lag: { ms: lagMs, isContinuous: true },
      verification:
        atMs === undefined
          ? undefined
          : {
              atMs,
              hasFailed: atMs > (timeMs("verification_last_success") ?? 0),
              restoreMs: highest("verification_restore_seconds") * 1000 || undefined,
            },
    });
  }
  if (values("last_success_timestamp_seconds").length > 0) {
    const atMs = timeMs("last_success");
    summaries.push({
      source: "the scheduled backup",
      ...judged("scheduled", atMs, "the server log has the reason"),
      lag: atMs === undefined ? undefined : { ms: nowMs - atMs, isContinuous: false },
      verification: atMs === undefined ? undefined : { atMs, hasFailed: false, restoreMs: undefined },
    });
  }
  return summaries;
}
