/**
 * The in-memory copy of the entries that have been written to the WAL. Mirrors `MemoryStorage` in etcd-io/raft
 * storage.go.
 *
 * ```text
 *    compacted |  archive (applied)  |  entries
 *    ----------+---------------------+----------
 *        ^offset                               ^lastIndex
 *        its term is kept, for matching
 * ```
 */
import { assert, InvariantError } from "../base/assert.ts";
import { sizeOfEntry } from "../wire/raft/entry-codec.ts";
import { createSnapshot, NONE } from "../wire/raft/types.ts";
import type { ConfState, Entry, HardState, Snapshot } from "../wire/raft/types.ts";
import { endOfRun } from "./entries.ts";
import { EntryArchive } from "./entry-archive.ts";
import { StorageError } from "./errors.ts";
import type { Storage } from "./storage.ts";

const entryOverheadBytes = 200;

/** Estimates the memory of entries that are objects. */
export function entryMemory(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length + entryOverheadBytes;
  return bytes;
}

export class MemoryStorage implements Storage {
  #hardState: HardState = { term: 0, vote: NONE, commit: 0 };
  #snapshot: Snapshot = createSnapshot();
  /** Index of the entry before the first one. */
  #offset = 0;
  #offsetTerm = 0;
  readonly #archive = new EntryArchive();
  #entries: Entry[] = [];
  #appendedBytes = 0;
  #unarchivedBytes = 0;

  initialState(): { hardState: HardState; confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#snapshot.metadata.confState };
  }

  setHardState(state: HardState): void {
    this.#hardState = state;
  }

  firstIndex(): number {
    return this.#offset + 1;
  }

  lastIndex(): number {
    return this.#archivedIndex + this.#entries.length;
  }

  /** Counter of the data bytes of all entries ever appended. */
  get appendedBytes(): number {
    return this.#appendedBytes;
  }

  /** The {@link entryMemory} of the entries after the archive. */
  get unarchivedBytes(): number {
    return this.#unarchivedBytes;
  }

  /**
   * The lowest index whose log suffix holds at most `bytesMax` of data; `lastIndex + 1` if the last entry exceeds it.
   */
  firstWithin(bytesMax: number): number {
    if (bytesMax === Infinity) return this.firstIndex();
    let index = this.lastIndex();
    for (let bytes = 0; index > this.#offset; index--) {
      bytes += this.#sizeAt(index);
      if (bytes > bytesMax) break;
    }
    return index + 1;
  }

  /** The data bytes of the entries after `index` that have not been compacted. */
  bytesAfter(index: number): number {
    let bytes = 0;
    for (let at = this.lastIndex(); at > Math.max(index, this.#offset); at--) bytes += this.#sizeAt(at);
    return bytes;
  }

  #sizeAt(index: number): number {
    if (index > this.#archivedIndex) return this.#entries[index - this.#archivedIndex - 1].data.length;
    return this.#archive.sizeAt(index - this.#offset - 1);
  }

  term(index: number): number | undefined {
    if (index > this.#archivedIndex) return this.#entries[index - this.#archivedIndex - 1]?.term;
    if (index > this.#offset) return this.#archive.termAt(index - this.#offset - 1);
    return index === this.#offset ? this.#offsetTerm : undefined;
  }

  entries(low: number, high: number, bytesMax: number): Entry[] | undefined {
    if (low <= this.#offset) return undefined;
    if (high > this.lastIndex() + 1) {
      throw new InvariantError(`entries' hi(${high}) is out of bound lastindex(${this.lastIndex()})`);
    }
    const start = low - this.#archivedIndex - 1;
    if (start < 0) return this.#entriesFromArchive(low, high, bytesMax);
    assert(low === high || this.#entries[start].index === low, "an entry's index must match its position");
    return this.#entries.slice(start, endOfRun(this.#entries, start, start + high - low, bytesMax));
  }

  /** Moves the entries through `index` to the archive. The caller has applied them, so they are never replaced. */
  archive(index: number): void {
    const count = index - this.#archivedIndex;
    if (count > 0) for (const entry of this.#remove(0, count)) this.#archive.push(entry);
  }

  snapshot(): Snapshot {
    return this.#snapshot;
  }

  /**
   * Replaces everything with a snapshot.
   * @throws {StorageError} `snapshotOutOfDate` if the current snapshot is at least as recent.
   */
  applySnapshot(snapshot: Snapshot): void {
    if (this.#snapshot.metadata.index >= snapshot.metadata.index) throw new StorageError("snapshotOutOfDate");
    this.#snapshot = snapshot;
    this.#offset = snapshot.metadata.index;
    this.#offsetTerm = snapshot.metadata.term;
    this.#archive.dropOldest(this.#archive.length);
    this.#remove(0, Infinity);
  }

  /**
   * Records a snapshot of the state machine at `index`; the entries stay until {@link compact}.
   * @throws {StorageError} `snapshotOutOfDate` when there is one at that index or later.
   */
  createSnapshot(index: number, confState: ConfState, data: Uint8Array): Snapshot {
    if (index <= this.#snapshot.metadata.index) throw new StorageError("snapshotOutOfDate");
    const term = this.term(index);
    if (term === undefined) {
      throw new InvariantError(`snapshot ${index} is out of bound lastindex(${this.lastIndex()})`);
    }
    this.#snapshot = { data, metadata: { confState, index, term } };
    return this.#snapshot;
  }

  /**
   * Drops the entries through `index`. The caller has applied them.
   * @throws {StorageError} `compacted` if they are already compacted.
   */
  compact(index: number): void {
    if (index <= this.#offset) throw new StorageError("compacted");
    const term = this.term(index);
    if (term === undefined) {
      throw new InvariantError(`compact ${index} is out of bound lastindex(${this.lastIndex()})`);
    }
    if (index > this.#archivedIndex) this.#remove(0, index - this.#archivedIndex);
    this.#archive.dropOldest(index - this.#offset);
    this.#offset = index;
    this.#offsetTerm = term;
  }

  /** Appends entries, replacing any from the first entry's index onward. The array is borrowed. */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const first = entries[0].index;
    // Entries that a snapshot already covers are dropped.
    const skip = Math.max(0, this.#offset + 1 - first);
    if (skip >= entries.length) return;
    const start = first + skip - this.#archivedIndex - 1;
    assert(start >= 0, "an applied entry is never replaced");
    if (start > this.#entries.length) {
      throw new InvariantError(`missing log entry [last: ${this.lastIndex()}, append at: ${first}]`);
    }
    if (start < this.#entries.length) this.#remove(start, Infinity);
    for (let i = skip; i < entries.length; i++) {
      this.#entries.push(entries[i]);
      this.#appendedBytes += entries[i].data.length;
      this.#unarchivedBytes += entries[i].data.length + entryOverheadBytes;
    }
    assert(this.lastIndex() === entries[entries.length - 1].index, "the log has no gap");
  }

  #remove(start: number, count: number): Entry[] {
    const removed = this.#entries.splice(start, count);
    this.#unarchivedBytes -= entryMemory(removed);
    assert(this.#entries.length > 0 || this.#unarchivedBytes === 0, "a fully archived log has no unarchived bytes");
    return removed;
  }

  get #archivedIndex(): number {
    return this.#offset + this.#archive.length;
  }

  #entriesFromArchive(low: number, high: number, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    for (let index = low, bytes = 0; index < high; index++) {
      const entry =
        index > this.#archivedIndex
          ? this.#entries[index - this.#archivedIndex - 1]
          : this.#archive.entryAt(index - this.#offset - 1, index);
      bytes += sizeOfEntry(entry);
      if (bytes > bytesMax && index > low) break;
      entries.push(entry);
    }
    return entries;
  }
}
