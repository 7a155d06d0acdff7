/** Options and observers of the WAL writer. */
import type { FailpointSlots } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";

export interface WalOptions {
  /** The caller has locked the directory already. */
  readonly isLocked?: boolean;
  readonly clock: Clock;
  readonly log: Logger;
  /** Skip every fsync (`--unsafe-no-fsync`). */
  readonly noSync?: boolean;
  /** Length at which a segment is full; etcd's outside of tests. */
  readonly segmentSize?: number;
  readonly observer?: WalObserver;
  readonly failpoints?: FailpointSlots;
}

/** For metrics. Called after the fact, cheaply. */
export interface WalObserver {
  /** A write that took `durationMs`, excluding its fsync. */
  wrote(durationMs: number): void;
  /** An fsync that took `durationMs`. */
  synced(durationMs: number): void;
  /** Bytes given to the disk, without the zeros. */
  written(bytes: number): void;
}
