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
  /** Length at which a segment is full. Only tests override etcd's value. */
  readonly segmentSize?: number;
  readonly observer?: WalObserver;
  readonly failpoints?: FailpointSlots;
}

/** For metrics. The methods are called after the operation and must be cheap. */
export interface WalObserver {
  /** A write that took `durationMs`, excluding its fsync. */
  wrote(durationMs: number): void;
  /** An fsync that took `durationMs`. */
  synced(durationMs: number): void;
  /** Bytes written, excluding the zeros written ahead. */
  written(bytes: number): void;
}
