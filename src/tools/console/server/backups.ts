/** The state of backups, from the members' metrics. */
import type { Metrics } from "../../../base/metrics-reader.ts";
import { reportedBackups } from "../../diagnosis/reported-backups.ts";
import type { BackupStatus } from "../api.ts";

export function backupStatus(at: number, members: readonly Metrics[]): BackupStatus {
  const all = (name: string): number[] => members.flatMap((metrics) => metrics.value(`quorate_backup_${name}`) ?? []);
  const latest = (name: string): number => Math.max(0, ...all(`${name}_timestamp_seconds`)) * 1000;
  const lags = all("lag_seconds");
  const continuous = {
    window: newestWindow(members),
    // Members other than the uploader learn of its progress with a delay.
    lagSeconds: Math.min(...lags),
    lastBaseAt: latest("base_last_success"),
    lastVerifiedAt: latest("verification_last_success"),
  };
  return {
    at,
    isKnown: members.length > 0,
    continuous: lags.length > 0 ? continuous : undefined,
    lastSnapshotAt: all("last_success_timestamp_seconds").length > 0 ? latest("last_success") : undefined,
    summaries: reportedBackups(members, at),
  };
}

function newestWindow(members: readonly Metrics[]): NonNullable<BackupStatus["continuous"]>["window"] {
  const windows = members.map((metrics) => {
    const gauge = (name: string): number => metrics.value(`quorate_backup_window_${name}`) ?? 0;
    return {
      fromAt: gauge("start_timestamp_seconds") * 1000,
      fromRevision: gauge("start_revision"),
      toAt: gauge("end_timestamp_seconds") * 1000,
      toRevision: gauge("end_revision"),
    };
  });
  return windows
    .filter(({ toAt }) => toAt > 0)
    .sort((a, b) => a.toAt - b.toAt)
    .at(-1);
}
