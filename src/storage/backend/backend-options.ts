import type { FailpointSlots } from "../../base/failpoints.ts";
import type { DatabaseLock } from "./database-lock.ts";

/** Options for opening a database and batching its writes. */
export interface BackendOptions {
  /** Maximum delay between a write and the start of its commit. Default 100. */
  readonly batchIntervalMs?: number;
  /** A commit starts in the next event loop iteration once this many operations are buffered. Default 10,000. */
  readonly batchLimit?: number;
  /** Maximum bytes of database pages kept in memory. Default 64 MiB. */
  readonly pageCacheBytes?: number;
  /** See `BoltOptions`. */
  readonly stagedBytes?: number;
  /** @see BoltOptions.onRead */
  readonly onRead?: (() => void) | undefined;
  /** For random reads: see `BoltOptions`. */
  readonly keepsBranches?: boolean;
  /** `overloaded` is true once this many bytes are buffered. Default 64 MiB. */
  readonly bufferBytesMax?: number;
  /** `--unsafe-no-fsync`. */
  readonly noSync?: boolean;
  /** Opens the database without ever writing to it. */
  readonly readOnly?: boolean;
  /** Required for a database in a data directory. The caller holds it until the backend is closed. */
  readonly lock?: DatabaseLock;
  /** Called when a write or fsync fails. Buffered data may never become durable, so the process must stop. */
  readonly onFatal?: (error: Error) => void;
  readonly failpoints?: FailpointSlots;
}
