/** How a log is written, and who is told of it. */
import type { FailpointSlots } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";

export interface WalOptions {
  /** The caller has locked the directory already. */
  readonly isLocked?: boolean;
  readonly clock: Clock;
  readonly log: Logger;
  /** Skip every sync (`--unsafe-no-fsync`). */
  readonly noSync?: boolean;
  /** Length at which a segment is full; etcd's outside of tests. */
  readonly segmentSize?: number;
  readonly observer?: WalObserver;
  readonly failpoints?: FailpointSlots;
}

/** For metrics. Called after the fact, cheaply. */
export interface WalObserver {
  /** A write that took `durationMs`, without the sync behind it. */
  wrote(durationMs: number): void;
  /** A sync that took `durationMs`. */
  synced(durationMs: number): void;
  /** Bytes given to the disk, without the zeros. */
  written(bytes: number): void;
}
