/** `quorate_backup_*`: only on a member with scheduled or continuous backup. */
import { verdicts } from "../../base/backup-summary.ts";
import {
  type BackupCounters,
  backupProblems,
  type ContinuousBackupCounters,
  type JudgedBackup,
  type ScheduledBackupCounters,
} from "../../server/contract/backup-counters.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerBackupMetrics(registry: MetricsRegistry, { scheduled, continuous }: BackupCounters): void {
  if (scheduled !== undefined) registerScheduled(registry, scheduled);
  if (continuous !== undefined) registerContinuous(registry, continuous);
  if (scheduled === undefined && continuous === undefined) return;
  registry.gauge(
    "quorate_backup_unencrypted_refused",
    "1 while nothing is backed up from here, because the repository is encrypted and no age recipients are set.",
    () => (scheduled?.isUnencryptedRefused === true || continuous?.isUnencryptedRefused === true ? 1 : 0),
  );
  const kinds = Object.entries({ continuous, scheduled }).flatMap(([kind, backup]) => (backup ? { kind, backup } : []));
  registerJudgement(registry, kinds);
}

function registerJudgement(
  registry: MetricsRegistry,
  kinds: readonly { readonly kind: string; readonly backup: { readonly judged: JudgedBackup } }[],
): void {
  registry.gauge(
    "quorate_backup_verdict",
    "1 for the verdict on the latest state in the backup; none without a backup.",
    () =>
      kinds.flatMap(({ kind, backup: { judged } }) =>
        verdicts.map((verdict) => ({ labels: { kind, verdict }, value: Number(judged.verdict === verdict) })),
      ),
  );
  registry.gauge("quorate_backup_good_revision", "Revision of the newest good restore point; 0 if there is none.", () =>
    kinds.map(({ kind, backup }) => ({ labels: { kind }, value: backup.judged.good?.revision ?? 0 })),
  );
  registry.gauge(
    "quorate_backup_good_timestamp_seconds",
    "Time of the newest good restore point; 0 if there is none.",
    () => kinds.map(({ kind, backup }) => ({ labels: { kind }, value: seconds(backup.judged.good?.timeMs ?? 0) })),
  );
}

function registerContinuous(registry: MetricsRegistry, backup: ContinuousBackupCounters): void {
  const gauge = (name: string, help: string, read: () => number): void => {
    registry.gauge(`quorate_backup_${name}`, help, read);
  };
  gauge("uploader", "1 if this member uploads the continuous backup.", () => (backup.isUploader ? 1 : 0));
  gauge(
    "lag_seconds",
    "Age of the oldest applied write that is not known to be in the backup repository, or the time without a leader.",
    () => seconds(backup.lagMs),
  );
  registry.gauge("quorate_backup_problem", "1 if a restore of the latest state would fail for this reason.", () =>
    backupProblems.map((kind) => ({ labels: { kind }, value: backup.problems.includes(kind) ? 1 : 0 })),
  );
  for (const [name, end] of [
    ["start", "from"],
    ["end", "to"],
  ] as const) {
    gauge(
      `window_${name}_timestamp_seconds`,
      `Time at the ${name} of the newest restorable window; 0 if there is none.`,
      () => seconds(backup.window?.[end].timeMs ?? 0),
    );
    gauge(
      `window_${name}_revision`,
      `Revision at the ${name} of the newest restorable window; 0 if there is none.`,
      () => backup.window?.[end].revision ?? 0,
    );
  }
  gauge(
    "base_last_success_timestamp_seconds",
    "When the newest base of the continuous backup was taken; 0 if never.",
    () => seconds(backup.lastBaseAt),
  );
  gauge("verification_last_timestamp_seconds", "When a replay of the timeline was last attempted; 0 if never.", () =>
    seconds(backup.verification.attemptedMs),
  );
  gauge(
    "verification_last_success_timestamp_seconds",
    "When a replay of the timeline last matched the recorded hashes; 0 if never.",
    () => seconds(backup.verification.succeededMs),
  );
  gauge("verification_restore_seconds", "How long a restore took in the last successful replay; 0 if unknown.", () =>
    seconds(backup.verification.range?.restoreMs ?? 0),
  );
  gauge("verification_postponed", "1 while a replay of the timeline is due, but does not fit the memory limit.", () =>
    backup.isVerificationPostponed ? 1 : 0,
  );
  registry.counter("quorate_backup_failures_total", "Failed operations of the continuous backup.", () =>
    (["base", "changes", "retention"] as const).map((operation) => ({
      labels: { operation },
      value: backup.totals.failures[operation],
    })),
  );
  registry.counter(
    "quorate_backup_gaps_total",
    "Gaps that this member found in the continuous backup.",
    () => backup.totals.gaps,
  );
  registry.counter(
    "quorate_backup_uploaded_bytes_total",
    "Bytes of bases and changes that this member uploaded.",
    () => backup.totals.uploadedBytes,
  );
}

function registerScheduled(registry: MetricsRegistry, backups: ScheduledBackupCounters): void {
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
