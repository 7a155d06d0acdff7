/**
 * Tracks the entries that are in memory because they are not yet in the WAL or not yet applied. When they fill their
 * budget, a leader holds proposals back, and a follower drops appends, which the leader resends later.
 */
import { assert } from "../../base/assert.ts";
import { entryMemory, type MemoryStorage } from "../../raft/memory-storage.ts";
import type { Entry } from "../../wire/raft/types.ts";

export interface LogBacklogParts {
  readonly storage: Pick<MemoryStorage, "unarchivedBytes">;
  readonly bytesMax: number;
  /** Whether a committed entry is not yet applied. */
  readonly isApplying: () => boolean;
}

export class LogBacklog {
  /** Counter of the memory of all entries that have reached the WAL. */
  savedBytes = 0;
  readonly #parts: LogBacklogParts;
  #unsavedBytes = 0;
  #unsavedCount = 0;

  constructor(parts: LogBacklogParts) {
    this.#parts = parts;
  }

  /** The memory of the entries that wait for the WAL. */
  get unsavedBytes(): number {
    return this.#unsavedBytes;
  }

  get isFull(): boolean {
    return this.freeBytes <= 0;
  }

  /** An entry counts from the Ready that contains it. */
  get freeBytes(): number {
    return this.#parts.bytesMax - this.#unsavedBytes - this.#parts.storage.unarchivedBytes;
  }

  /** A backlog of uncommitted entries must not reject appends, because it may take a further entry to commit them. */
  get rejectsAppends(): boolean {
    return this.isFull && (this.#unsavedBytes > 0 || this.#parts.isApplying());
  }

  saving(entries: readonly Entry[]): void {
    this.#unsavedBytes += entryMemory(entries);
    this.#unsavedCount += entries.length;
  }

  saved(entries: readonly Entry[]): void {
    const bytes = entryMemory(entries);
    this.savedBytes += bytes;
    this.#unsavedBytes -= bytes;
    this.#unsavedCount -= entries.length;
    assert(this.#unsavedCount > 0 || this.#unsavedBytes === 0, "a fully saved log has no unsaved bytes");
  }
}
