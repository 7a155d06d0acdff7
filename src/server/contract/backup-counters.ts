/** Times are milliseconds since 1970; 0 = never. */
export interface BackupCounters {
  readonly isRunning: boolean;
  readonly nextAt: number;
  readonly lastSuccessAt: number;
  readonly lastDurationMs: number;
  /** Bytes of the newest file. */
  readonly lastSize: number;
  readonly successes: number;
  readonly failures: number;
  /** Due while another was still running. */
  readonly skipped: number;
  readonly drillLastSuccessAt: number;
}
