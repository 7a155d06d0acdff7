/**
 * A leader's source of entries that have been compacted from its Raft log. A follower that it serves needs no snapshot. Not in
 * etcd-io/raft. No method waits.
 */
import type { Entry } from "../wire/raft/types.ts";

export interface CompactedLog {
  /** A snapshot is being sent to the follower, which will then need the entries after `index`. */
  snapshotRequested(followerId: bigint, index: number): void;
  /** The term of the compacted entry at `index`; undefined unless the entries after it are available for this follower. */
  term(followerId: bigint, index: number): number | undefined;
  /**
   * Committed entries from `low` on, limited as in `Storage.entries`. {@link term} must know `low - 1`. The result is empty while
   * they are being read, and `RawNode.resumeAppends` follows.
   */
  entries(followerId: bigint, low: number, bytesMax: number): Entry[];
}
