/**
 * The replicated log (the Raft log): durable entries in storage, the rest in {@link UnstableLog}, and three indexes.
 * Mirrors etcd-io/raft log.go.
 *
 * ```text
 *     first .......... applied ..... applying ..... committed ......... last
 *     |---------- storage ----------------------|------ unstable -----------|
 *                                               ^unstable.offset (may be anywhere from first on)
 * ```
 */
import { assert, InvariantError, verify } from "../base/assert.ts";
import { sizeOfEntry } from "../wire/raft/entry-codec.ts";
import type { Entry, Snapshot } from "../wire/raft/types.ts";
import { encodedSize, endOfRun } from "./entries.ts";
import { LogMismatchError } from "./errors.ts";
import { UnstableLog } from "./log-unstable.ts";
import type { RaftLogger } from "./logger.ts";
import type { Storage } from "./storage.ts";

/** Identifies an entry: a term has at most one leader, which writes each index once. */
export interface EntryId {
  readonly term: number;
  readonly index: number;
}

export class RaftLog {
  readonly unstable: UnstableLog;
  /** The commit index: a quorum has stored the log up to here. Never decreases. */
  committed: number;
  /** Entries up to this index have been emitted for applying. Invariant: applied <= applying <= committed. */
  applying: number;
  /** The application has applied up to here. */
  applied: number;
  /** Maximum encoded bytes of entries that are emitted and not yet applied. */
  readonly applyingBytesMax: number;

  readonly #storage: Storage;
  readonly #logger: RaftLogger;
  #applyingBytes = 0;
  #applyingPaused = false;
  /** Committed entries through this index may be applied although they are unstable. */
  #aheadIndex = 0;

  constructor(storage: Storage, logger: RaftLogger, applyingBytesMax: number) {
    const firstIndex = storage.firstIndex();
    this.#storage = storage;
    this.#logger = logger;
    this.unstable = new UnstableLog(storage.lastIndex() + 1, logger);
    this.applyingBytesMax = applyingBytesMax;
    this.committed = firstIndex - 1;
    this.applying = firstIndex - 1;
    this.applied = firstIndex - 1;
  }

  firstIndex(): number {
    return this.unstable.firstIndex() ?? this.#storage.firstIndex();
  }

  lastIndex(): number {
    return this.unstable.lastIndex() ?? this.#storage.lastIndex();
  }

  lastEntryId(): EntryId {
    const index = this.lastIndex();
    return { term: this.lastTerm(), index };
  }

  lastTerm(): number {
    const term = this.term(this.lastIndex());
    if (term === undefined)
      throw new InvariantError(`unexpected error when getting the last term at ${this.lastIndex()}`);
    return term;
  }

  /** Term at `index`, or `undefined` if it is compacted away or beyond the end. */
  term(index: number): number | undefined {
    const unstableTerm = this.unstable.term(index);
    if (unstableTerm !== undefined) return unstableTerm;
    // The term at `firstIndex - 1` is retained, because an append that follows that entry must match it.
    if (index + 1 < this.firstIndex() || index > this.lastIndex()) return undefined;
    return this.#storage.term(index);
  }

  matchTerm(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Whether a log that ends at (`term`, `index`) is at least as up to date as this log (Raft paper 5.4.1). */
  isUpToDate(term: number, index: number): boolean {
    const localTerm = this.lastTerm();
    return term > localTerm || (term === localTerm && index >= this.lastIndex());
  }

  snapshot(): Snapshot | undefined {
    return this.unstable.snapshot ?? this.#storage.snapshot();
  }

  // ------------------------------------------------------------------------------------------------------ appending

  /**
   * A follower's append: `entries` follow (`prevTerm`, `prevIndex`) in the leader's log, which is committed up to
   * `committed`. Returns the index of the last of them, or `undefined` if this log lacks the preceding entry.
   */
  maybeAppend(prevTerm: number, prevIndex: number, entries: readonly Entry[], committed: number): number | undefined {
    if (!this.matchTerm(prevIndex, prevTerm)) return undefined;
    const lastNew = prevIndex + entries.length;
    const conflict = this.#findConflict(entries);
    if (conflict !== 0) {
      if (conflict <= this.committed) {
        throw new LogMismatchError(`entry ${conflict} conflict with committed entry [committed(${this.committed})]`);
      }
      const skip = conflict - (prevIndex + 1);
      this.append(skip === 0 ? entries : entries.slice(skip));
    }
    this.commitTo(Math.min(committed, lastNew));
    return lastNew;
  }

  /** Appends, replacing the tail from the first entry's index on. Returns the last index. The list is borrowed. */
  append(entries: readonly Entry[]): number {
    if (entries.length > 0) {
      if (entries[0].index - 1 < this.committed) {
        throw new InvariantError(`after(${entries[0].index - 1}) is out of range [committed(${this.committed})]`);
      }
      this.unstable.truncateAndAppend(entries);
    }
    return this.lastIndex();
  }

  /** Index of the first entry that is missing from this log or has a different term here; 0 if all match. */
  #findConflict(entries: readonly Entry[]): number {
    for (const { index, term } of entries) {
      const localTerm = this.term(index);
      if (localTerm === term) continue;
      if (index <= this.lastIndex()) {
        this.#logger.info(
          `found conflict at index ${index} [existing term: ${localTerm ?? 0}, conflicting term: ${term}]`,
        );
      }
      return index;
    }
    return 0;
  }

  /**
   * Estimates where this log matches another that contains (`term`, `index`): the last local entry at or before `index`
   * whose term is <= `term`. An entry with an unknown term counts as a match, with term 0.
   */
  findConflictByTerm(index: number, term: number): EntryId {
    for (; index > 0; index--) {
      const localTerm = this.term(index);
      if (localTerm === undefined) return { index, term: 0 };
      if (localTerm <= term) return { index, term: localTerm };
    }
    return { index: 0, term: 0 };
  }

  restore(snapshot: Snapshot): void {
    const { index, term } = snapshot.metadata;
    this.#logger.info(`log [${this.toString()}] starts to restore snapshot [index: ${index}, term: ${term}]`);
    assert(index >= this.committed, "a snapshot must not lower the commit index");
    this.committed = index;
    this.unstable.restore(snapshot);
  }

  // ----------------------------------------------------------------------------------------------------- committing

  commitTo(index: number): void {
    if (index <= this.committed) return;
    if (index > this.lastIndex()) {
      throw new LogMismatchError(
        `tocommit(${index}) is out of range [lastIndex(${this.lastIndex()})]. Was the raft log corrupted, truncated, or lost?`,
      );
    }
    this.committed = index;
    verify(this.#checkIndexes);
  }

  /**
   * Commits up to `index` if that entry has the leader's current `term`. Only then can no later leader overwrite it.
   */
  maybeCommit(term: number, index: number): boolean {
    if (index <= this.committed || term === 0 || !this.matchTerm(index, term)) return false;
    this.commitTo(index);
    return true;
  }

  // ------------------------------------------------------------------------------------------------------- applying

  /** Committed entries that have not been emitted yet. With `allowUnstable`, they need not be durable locally. */
  nextCommittedEntries(allowUnstable: boolean): Entry[] {
    if (!this.hasNextCommittedEntries(allowUnstable)) return [];
    const bytesMax = this.applyingBytesMax - this.#applyingBytes;
    assert(bytesMax > 0, "application is paused when the limit is reached");
    const entries = this.slice(this.applying + 1, this.#maxAppliable(allowUnstable) + 1, bytesMax);
    assert(entries !== undefined, "entries that are not applied are not compacted");
    return entries;
  }

  hasNextCommittedEntries(allowUnstable: boolean): boolean {
    // A pending snapshot must be applied before any further entries.
    if (this.#applyingPaused || this.unstable.snapshot !== undefined) return false;
    return this.applying < this.#maxAppliable(allowUnstable);
  }

  /** Records that the entries through `index`, with an encoded size of `bytes`, have been emitted for applying. */
  acceptApplying(index: number, bytes: number, allowUnstable: boolean): void {
    if (index > this.committed) {
      throw new InvariantError(
        `applying(${index}) is out of range [prevApplying(${this.applying}), committed(${this.committed})]`,
      );
    }
    assert(index >= this.applying, "the applying index must not decrease");
    this.applying = index;
    this.#applyingBytes += bytes;
    // Also pause if the batch was truncated, because the next entry would exceed the limit.
    this.#applyingPaused = this.#applyingBytes >= this.applyingBytesMax || index < this.#maxAppliable(allowUnstable);
  }

  /** The application has applied through `index`, which frees `bytes` of the limit. */
  appliedTo(index: number, bytes: number): void {
    if (index > this.committed || index < this.applied) {
      throw new InvariantError(
        `applied(${index}) is out of range [prevApplied(${this.applied}), committed(${this.committed})]`,
      );
    }
    this.applied = index;
    this.applying = Math.max(this.applying, index);
    this.#applyingBytes = Math.max(0, this.#applyingBytes - bytes);
    this.#applyingPaused = this.#applyingBytes >= this.applyingBytesMax;
    verify(this.#checkIndexes);
  }

  /** The last committed entry that is durable locally; 0 while a snapshot is not. */
  get stableCommitted(): number {
    return this.unstable.snapshot === undefined ? Math.min(this.committed, this.unstable.offset - 1) : 0;
  }

  /** @see RawNode.applyAhead */
  applyAhead(allows: (entry: Entry) => boolean): number {
    const { offset, offsetInProgress, snapshot } = this.unstable;
    if (snapshot !== undefined) return this.#aheadIndex;
    const entries = this.unstable.borrow();
    const last = Math.min(this.committed, offsetInProgress - 1);
    let index = Math.max(this.#aheadIndex + 1, offset);
    while (index <= last && allows(entries[index - offset])) this.#aheadIndex = index++;
    return this.#aheadIndex;
  }

  #maxAppliable(allowUnstable: boolean): number {
    return allowUnstable ? this.committed : Math.max(this.stableCommitted, this.#aheadIndex);
  }

  // -------------------------------------------------------------------------------------------------------- reading

  /** Entries from `index` to the end, up to `bytesMax`, at least one if there is any; `undefined` if compacted away. */
  entries(index: number, bytesMax: number): Entry[] | undefined {
    const last = this.lastIndex();
    return index > last ? [] : this.slice(index, last + 1, bytesMax);
  }

  /**
   * Entries `[low, high)`, up to `bytesMax` of encoded size, at least one; `undefined` if `low` is compacted away. The
   * caller owns the array.
   */
  slice(low: number, high: number, bytesMax: number): Entry[] | undefined {
    assert(low <= high, "a slice does not end before it starts");
    if (low < this.firstIndex()) return undefined;
    if (high > this.lastIndex() + 1) {
      throw new InvariantError(`slice[${low},${high}) out of bound [${this.firstIndex()},${this.lastIndex()}]`);
    }
    if (low === high) return [];
    const { offset } = this.unstable;
    if (low >= offset) return this.#sliceUnstable(low, high, bytesMax);

    const cut = Math.min(high, offset);
    const entries = this.#storage.entries(low, cut, bytesMax);
    if (entries === undefined) return undefined;
    // A short result means that the size limit was reached.
    if (high <= offset || entries.length < cut - low) return entries;
    return this.#extendFromUnstable(entries, high, bytesMax);
  }

  #sliceUnstable(low: number, high: number, bytesMax: number): Entry[] {
    const { offset } = this.unstable;
    const all = this.unstable.borrow();
    return all.slice(low - offset, endOfRun(all, low - offset, high - offset, bytesMax));
  }

  #extendFromUnstable(entries: Entry[], high: number, bytesMax: number): Entry[] {
    if (bytesMax === Infinity) return entries.concat(this.#sliceUnstable(this.unstable.offset, high, Infinity));
    let size = encodedSize(entries);
    const all = this.unstable.borrow();
    for (let i = 0; i < high - this.unstable.offset; i++) {
      size += sizeOfEntry(all[i]);
      if (size > bytesMax) break;
      entries.push(all[i]);
    }
    return entries;
  }

  /** Whether `test` holds for an entry in `[low, high)`. Reads in batches to bound memory use. */
  some(low: number, high: number, batchBytesMax: number, test: (entry: Entry) => boolean): boolean {
    while (low < high) {
      const batch = this.slice(low, high, batchBytesMax);
      if (batch === undefined || batch.length === 0) {
        throw new InvariantError(`error scanning unapplied entries [${low}, ${high})`);
      }
      if (batch.some(test)) return true;
      low += batch.length;
    }
    return false;
  }

  toString(): string {
    const { offset, offsetInProgress, length } = this.unstable;
    return (
      `committed=${this.committed}, applied=${this.applied}, applying=${this.applying}, ` +
      `unstable.offset=${offset}, unstable.offsetInProgress=${offsetInProgress}, len(unstable.Entries)=${length}`
    );
  }

  readonly #checkIndexes = (): void => {
    assert(this.applied <= this.applying, "applied must not exceed applying");
    assert(this.applying <= this.committed, "applying must not exceed committed");
    assert(this.committed <= this.lastIndex(), "committed must not exceed the last index");
  };
}
