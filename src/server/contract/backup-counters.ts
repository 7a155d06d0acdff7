/** Backup metrics of a member. Times are milliseconds since 1970; 0 means never. */
import type { SummaryPoint, Verdict } from "../../base/backup-summary.ts";

export interface BackupCounters {
  readonly scheduled: ScheduledBackupCounters | undefined;
  readonly continuous: ContinuousBackupCounters | undefined;
}

export interface JudgedBackup {
  /** Of the latest state; undefined if there is no backup. */
  readonly verdict: Verdict | undefined;
  /** The newest good point. */
  readonly good: SummaryPoint | undefined;
}

interface WindowEnd {
  readonly revision: number;
  readonly timeMs: number;
}

/**
 * Why a restore of the latest state would not work now.
 *
 * - `no-base`: the timeline has no base yet, or the member has no timeline.
 * - `recipients`: no base and its later segments are all encrypted to the current age recipients.
 * - `damaged`: every base is lost or corrupt, or entries after the newest one are.
 * - `other-cluster`: the repository also holds another cluster, so a restore needs `--timeline`.
 * - `mismatch`: a replay or a base differs from the state that a member recorded, or this member's revisions from the timeline's.
 * - `unreadable`: the store denies the uploader a read of the newest base, or of a segment after it.
 * - `disputed`: the members' hashes differed, and no majority confirmed the newest base or a backup follower's member.
 */
export const backupProblems = [
  "no-base",
  "recipients",
  "damaged",
  "other-cluster",
  "mismatch",
  "unreadable",
  "disputed",
] as const;
export type BackupProblem = (typeof backupProblems)[number];

export interface TakenBase {
  readonly url: string;
  readonly timeline: string;
  readonly revision: number;
  readonly size: number;
  readonly recipients: readonly string[];
  /** The base is bad, for any reason. */
  readonly isDisputed?: boolean;
}

interface WriterCounters {
  /** The repository is encrypted and this writer has no age recipients, so it stores nothing. */
  readonly isUnencryptedRefused: boolean;
}

export interface ContinuousBackupCounters extends WriterCounters {
  readonly isUploader: boolean;
  /** The age of the oldest applied request that is not known to be in the repository, or the time without a leader. */
  readonly lagMs: number;
  /** The newest restorable window; undefined while no base leads to the present. */
  readonly window: { readonly from: WindowEnd; readonly to: WindowEnd } | undefined;
  readonly problems: readonly BackupProblem[];
  readonly lastBaseAt: number;
  readonly judged: JudgedBackup;
  readonly verification: {
    readonly attemptedMs: number;
    readonly succeededMs: number;
    readonly range?: { readonly restoreMs: number } | undefined;
  };
  /** A replay is due, but does not fit the memory limit. */
  readonly isVerificationPostponed: boolean;
  readonly totals: {
    readonly failures: Readonly<Record<"base" | "changes" | "retention", number>>;
    readonly gaps: number;
    readonly uploadedBytes: number;
  };
}

export interface ScheduledBackupCounters extends WriterCounters {
  readonly isRunning: boolean;
  readonly judged: JudgedBackup;
  readonly nextAt: number;
  readonly lastSuccessAt: number;
  readonly lastDurationMs: number;
  /** Bytes of the newest file. */
  readonly lastSize: number;
  readonly successes: number;
  readonly failures: number;
  /** Backups skipped because the previous backup was still running. */
  readonly skipped: number;
  readonly drillLastSuccessAt: number;
}
