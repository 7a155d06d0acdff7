/** Backup metrics of a member. Times are milliseconds since 1970; 0 means never. */
export interface BackupCounters {
  readonly scheduled: ScheduledBackupCounters | undefined;
  readonly continuous: ContinuousBackupCounters | undefined;
}

interface WindowEnd {
  readonly revision: number;
  readonly timeMs: number;
}

export interface ContinuousBackupCounters {
  readonly isUploader: boolean;
  /** The age of the oldest applied request that is not known to be in the repository. */
  readonly lagMs: number;
  /** The newest restorable window; undefined while the timeline has no base. */
  readonly window: { readonly from: WindowEnd; readonly to: WindowEnd } | undefined;
  readonly lastBaseAt: number;
  readonly verification: { readonly attemptedMs: number; readonly succeededMs: number };
  readonly totals: {
    readonly failures: Readonly<Record<"base" | "changes" | "retention", number>>;
    readonly gaps: number;
    readonly uploadedBytes: number;
  };
}

export interface ScheduledBackupCounters {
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
