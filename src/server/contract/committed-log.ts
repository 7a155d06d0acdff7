/** The entries that a member has applied, for continuous backup. */
import type { Entry } from "../../wire/raft/types.ts";

export interface CommittedLog {
  /** Called after each entry that was applied for the first time. */
  onApplied: ((entry: Entry) => void) | undefined;
  /** Whether the store shows exactly the entries up to the applied index: none is half applied or being replayed. */
  readonly isSettled: boolean;
  /** The oldest entry in memory. Earlier entries are read from the WAL. */
  readonly firstIndexInMemory: number;
  /**
   * Returns consecutive entries from `from` on, which must be applied: about `bytesMax` of them. The result is empty if
   * they cannot be read yet, and undefined if this member no longer has `from`. One call at a time.
   */
  read(from: number, bytesMax: number): Promise<readonly Entry[] | undefined>;
}
