import type { FailpointSlots } from "../../base/failpoints.ts";
import type { DatabaseLock } from "./database-lock.ts";

/** How a database is opened, and how its writes are collected. */
export interface BackendOptions {
  /** A commit starts at latest this long after a write. Default 100. */
  readonly batchIntervalMs?: number;
  /** A commit starts (in the next turn) when so many operations wait. Default 10,000. */
  readonly batchLimit?: number;
  /** Most bytes of database pages kept in memory. Default 64 MiB. */
  readonly pageCacheBytes?: number;
  /** From so many buffered bytes on, `overloaded` is true. Default 64 MiB. */
  readonly bufferBytesMax?: number;
  /** `--unsafe-no-fsync`. */
  readonly noSync?: boolean;
  /** Writes nothing. */
  readonly readOnly?: boolean;
  /** Required for a database in a data directory. The caller holds it until the backend is closed. */
  readonly lock?: DatabaseLock;
  /** A write or sync failed: what was not durable may never be. The process must stop. */
  readonly onFatal?: (error: Error) => void;
  readonly failpoints?: FailpointSlots;
}
