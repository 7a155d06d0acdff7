/**
 * The tail of the Raft log that is not known to be durable: new entries and possibly a received snapshot. Entries stay
 * here while they are being written, so that the whole log remains readable. Mirrors etcd-io/raft log_unstable.go.
 *
 * ```text
 *     entries   [ in progress ............ | not yet emitted ...... ]
 *     index       ^offset                    ^offsetInProgress        ^end
 * ```
 *
 * `offset` may be at or below the last index in storage; the next write then truncates storage.
 */
import { assert, InvariantError, verify } from "../base/assert.ts";
import type { Entry, Snapshot } from "../wire/raft/types.ts";
import type { RaftLogger } from "./logger.ts";

export class UnstableLog {
  /** A snapshot that replaces the log, until storage has it. */
  snapshot: Snapshot | undefined;
  /** Index of `entries[0]`, if there is one. */
  offset: number;
  /** Entries below this index are being written. Invariant: offset <= offsetInProgress <= end. */
  offsetInProgress: number;

  #entries: Entry[] = [];
  #snapshotInProgress = false;
  readonly #logger: RaftLogger;

  /** Starts empty, after storage whose last index is `offset - 1`. */
  constructor(offset: number, logger: RaftLogger) {
    this.offset = offset;
    this.offsetInProgress = offset;
    this.#logger = logger;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** The last entry's index plus 1. */
  get end(): number {
    return this.offset + this.#entries.length;
  }

  /** The snapshot's index plus 1, which is the first index of the whole log, or `undefined` without a snapshot. */
  firstIndex(): number | undefined {
    return this.snapshot === undefined ? undefined : this.snapshot.metadata.index + 1;
  }

  /** Index of the last entry, or of the snapshot, or `undefined` if there is neither. */
  lastIndex(): number | undefined {
    if (this.#entries.length > 0) return this.offset + this.#entries.length - 1;
    return this.snapshot?.metadata.index;
  }

  /** Term of the entry at `index`, or of the snapshot if it ends there. */
  term(index: number): number | undefined {
    if (index >= this.offset) return this.#entries[index - this.offset]?.term;
    return this.snapshot?.metadata.index === index ? this.snapshot.metadata.term : undefined;
  }

  get hasNextEntries(): boolean {
    return this.end > this.offsetInProgress;
  }

  /** Entries that are not yet being written. The caller owns the array. */
  nextEntries(): Entry[] {
    const start = this.offsetInProgress - this.offset;
    return start === this.#entries.length ? [] : this.#entries.slice(start);
  }

  /** The snapshot, if it is not yet being written. */
  nextSnapshot(): Snapshot | undefined {
    return this.#snapshotInProgress ? undefined : this.snapshot;
  }

  /** Marks all entries and the snapshot as being written. */
  acceptInProgress(): void {
    this.offsetInProgress = this.end;
    if (this.snapshot !== undefined) this.#snapshotInProgress = true;
  }

  /**
   * Call when the entries through (`index`, `term`) are durable and no in-flight write can overwrite them. A stale
   * acknowledgement is ignored.
   */
  stableTo(index: number, term: number): void {
    const localTerm = this.term(index);
    if (localTerm === undefined) {
      this.#logger.info(`entry at index ${index} missing from unstable log; ignoring`);
      return;
    }
    if (index < this.offset) {
      this.#logger.info(`entry at index ${index} matched unstable snapshot; ignoring`);
      return;
    }
    if (localTerm !== term) {
      this.#logger.info(
        `entry at (index,term)=(${index},${term}) mismatched with entry at (${index},${localTerm}) in unstable log; ignoring`,
      );
      return;
    }
    this.#entries = index + 1 === this.end ? [] : this.#entries.slice(index + 1 - this.offset);
    this.offset = index + 1;
    this.offsetInProgress = Math.max(this.offsetInProgress, this.offset);
    verify(this.#check);
  }

  /** Call when the snapshot that ends at `index` is durable. */
  stableSnapshotTo(index: number): void {
    if (this.snapshot?.metadata.index !== index) return;
    this.snapshot = undefined;
    this.#snapshotInProgress = false;
  }

  /** Replaces everything with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.offset = snapshot.metadata.index + 1;
    this.offsetInProgress = this.offset;
    this.#entries = [];
    this.snapshot = snapshot;
    this.#snapshotInProgress = false;
  }

  /**
   * Appends one or more entries, replacing any from the first entry's index onward. Only entries before that index
   * remain in progress. The array is borrowed; the entries are retained.
   */
  truncateAndAppend(entries: readonly Entry[]): void {
    assert(entries.length > 0, "cannot append an empty list of entries");
    const first = entries[0].index;
    if (first > this.end) throw new InvariantError(`unstable log ends at ${this.end}, append starts at ${first}`);
    if (first === this.end) {
      // The common case: nothing to truncate.
    } else if (first <= this.offset) {
      this.#logger.info(`replace the unstable entries from index ${first}`);
      this.#entries = [];
      this.offset = first;
      this.offsetInProgress = first;
    } else {
      this.#logger.info(`truncate the unstable entries before index ${first}`);
      this.#entries.length = first - this.offset;
      this.offsetInProgress = Math.min(this.offsetInProgress, first);
    }
    for (const entry of entries) this.#entries.push(entry);
    verify(this.#check);
  }

  /**
   * All entries from `offset` onward. The array is borrowed: it is valid until the next change and must not be
   * modified.
   */
  borrow(): readonly Entry[] {
    return this.#entries;
  }

  readonly #check = (): void => {
    assert(this.offset <= this.offsetInProgress, "offsetInProgress must not precede offset");
    assert(this.offsetInProgress <= this.end, "offsetInProgress must not exceed the end of the unstable log");
    let term = this.snapshot?.metadata.term ?? 0;
    for (const [position, entry] of this.#entries.entries()) {
      assert(entry.index === this.offset + position, "entry indexes must be consecutive");
      assert(entry.term >= term, "entry terms must not decrease");
      term = entry.term;
    }
  };
}
