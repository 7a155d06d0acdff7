/**
 * The backend operations that the store uses: rows of the `key` bucket, compaction markers in `meta`, commits and
 * pinned views. `Backend` (src/storage/backend) implements it; tests use an in-memory reference model.
 */
import type { BackendReader, PinnedView } from "../storage/backend/bucket.ts";
import type { BackendWriter } from "../storage/backend/schema.ts";

export interface RowStore extends BackendReader, BackendWriter {
  /** Takes ownership of `value`. */
  putRow(main: number, sub: number, tombstone: boolean, value: Uint8Array): void;
  deleteRow(main: number, sub: number, tombstone: boolean): void;
  /** Closes the batch; resolves when everything written so far is durable. */
  commit(): Promise<void>;
  pin(): PinnedView;
}
