/** Backup metrics of a member. Times are milliseconds since 1970; 0 means never. */
export interface BackupCounters {
  readonly scheduled: ScheduledBackupCounters | undefined;
  readonly continuous: ContinuousBackupCounters | undefined;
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
 * - `mismatch`: a replay differs from the state that a member recorded.
 * - `unreadable`: the store denies the uploader a read of the newest base, or of a segment after it.
 * - `disputed`: the members' hashes differed, and no majority confirmed the newest base.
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
  /** Absent if the uploader runs release 0.4. */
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
  readonly verification: { readonly attemptedMs: number; readonly succeededMs: number };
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
