/** `quorate_backup_*`: only on a member with a backup schedule. */
import type { BackupCounters } from "../../server/contract/backup-counters.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerBackupMetrics(registry: MetricsRegistry, backups: BackupCounters): void {
  const gauge = (name: string, help: string, read: () => number): void => {
    registry.gauge(`quorate_backup_${name}`, help, read);
  };
  gauge("running", "1 while a scheduled backup is in progress.", () => (backups.isRunning ? 1 : 0));
  gauge("next_timestamp_seconds", "Unix time of the next scheduled backup.", () => seconds(backups.nextAt));
  gauge("last_success_timestamp_seconds", "Unix time of the newest complete backup; 0 if there is none.", () =>
    seconds(backups.lastSuccessAt),
  );
  gauge("last_duration_seconds", "Duration of the newest complete backup.", () => seconds(backups.lastDurationMs));
  gauge("last_size_bytes", "Size of the newest complete backup.", () => backups.lastSize);
  gauge(
    "drill_last_success_timestamp_seconds",
    "Unix time at which a backup was last verified by a test restore; 0 if never.",
    () => seconds(backups.drillLastSuccessAt),
  );
  registry.counter("quorate_backup_runs_total", "Total number of scheduled backups, by result.", () => [
    { labels: { result: "failure" }, value: backups.failures },
    { labels: { result: "skipped" }, value: backups.skipped },
    { labels: { result: "success" }, value: backups.successes },
  ]);
}

function seconds(ms: number): number {
  return ms / 1000;
}
