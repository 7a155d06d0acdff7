/**
 * Reads what remains of a corrupt or incomplete WAL. A member refuses to start with such a WAL, but disaster recovery
 * needs every entry that is still readable:
 *
 *     segments   [ 0 ][ 1 ][ 2 #### ][ 3 ]      (segment 4 is missing)      [ 5 ]
 *     runs       1 ───────────── 250          301 ─── 400                 501 ── 580
 *
 * Corruption loses only the rest of its segment, because the next one begins with a checksum of its own. Nothing is
 * changed, and no lock is taken.
 */
import { join } from "node:path";
import { copyBytes } from "../../base/bytes.ts";
import { CorruptionError } from "../../base/corruption.ts";
import type { Disk } from "../../platform/disk.ts";
import { decodeEntry, decodeHardState } from "../../wire/raft/entry-codec.ts";
import { RaftDecodeError } from "../../wire/raft/reader.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { RecordReader } from "./record-reader.ts";
import { RecordType } from "./record.ts";
import { overwrittenSegments, readOverwrittenWal, type OverwrittenWal } from "./overwritten-wal-reader.ts";
import { listSegments, type SegmentName } from "./segment.ts";
import { decodeWalSnapshot } from "./wal-snapshot.ts";

/** A position in the Raft log. Two logs that share a position are identical up to it. */
export interface WalPosition {
  readonly term: number;
  readonly index: number;
}

/** A run of consecutive entries. */
export interface SalvagedRun {
  /** The first known index. It may precede the first entry: a snapshot's index, or 0 at the start of the log. */
  readonly first: number;
  /** Index of the last entry. */
  readonly last: number;
  /** The position at which each term begins; the first is at index `first`. */
  readonly terms: readonly WalPosition[];
}

export interface WalSalvage {
  /** Metadata of the last readable segment; undefined if there is none. */
  readonly metadata: Uint8Array | undefined;
  readonly runs: readonly SalvagedRun[];
  /** A description of each error; empty if the WAL is intact. A torn last write is not an error. */
  readonly errors: readonly string[];
}

/** Undefined if the index is outside the run. */
export function termAt({ first, last, terms }: SalvagedRun, index: number): number | undefined {
  if (index < first || index > last) return undefined;
  return terms.findLast((start) => start.index <= index)?.term;
}

/**
 * @param applied - the position of the member's database, from which an overwritten WAL can be read.
 * @throws {DiskError} `ENOENT` if there is no WAL.
 */
export function salvageWal(disk: Disk, directory: string, applied?: WalPosition): WalSalvage {
  const builder = new RunBuilder();
  const overwritten = applied === undefined ? undefined : tryReadOverwritten(disk, directory, applied.index);
  if (applied !== undefined && overwritten !== undefined) {
    builder.addSnapshot(applied);
    for (const entry of overwritten.entries) builder.add(entry);
    return { metadata: overwritten.metadata, runs: builder.finish(), errors: [] };
  }
  let metadata: Uint8Array | undefined;
  const problems = readRecords(disk, directory, {
    record(reader) {
      const { type } = reader.record;
      if (type === RecordType.Metadata) metadata = copyBytes(reader.data);
      else if (type === RecordType.Entry) builder.add(decodeEntry(reader.data));
      else if (type === RecordType.Snapshot) builder.addSnapshot(decodeWalSnapshot(reader.data));
      // Decoded only to check that it is valid.
      else if (type === RecordType.HardState) decodeHardState(reader.data);
    },
    gap: () => builder.end(),
  });
  return { metadata, runs: builder.finish(), errors: problems };
}

/**
 * The entries `(after, to]` of a run that {@link salvageWal} found in this WAL. The caller owns them.
 *
 * Index and term identify an entry; other entries with the same index were overwritten.
 */
export function readEntries(
  disk: Disk,
  directory: string,
  run: SalvagedRun,
  { after, to }: { readonly after: number; readonly to: number },
): Entry[] {
  const overwritten = tryReadOverwritten(disk, directory, run.first);
  if (overwritten !== undefined) return overwritten.entries.filter(({ index }) => index > after && index <= to);
  const entries = new Map<number, Entry>();
  const record = (reader: RecordReader): void => {
    if (reader.record.type !== RecordType.Entry) return;
    const entry = decodeEntry(reader.data);
    const { index, term } = entry;
    if (index <= after || index > to || termAt(run, index) !== term) return;
    entries.set(index, { ...entry, data: copyBytes(entry.data) });
  };
  readRecords(disk, directory, { record, gap: () => undefined }, after);
  return [...entries.values()].sort((a, b) => a.index - b.index);
}

/** Every readable ConfChange entry, committed or not, in WAL order. The caller owns them. */
export function readConfChanges(disk: Disk, directory: string): Entry[] {
  const entries: Entry[] = [];
  const record = (reader: RecordReader): void => {
    if (reader.record.type !== RecordType.Entry) return;
    const entry = decodeEntry(reader.data);
    if (entry.type === EntryType.ConfChange) entries.push({ ...entry, data: copyBytes(entry.data) });
  };
  readRecords(disk, directory, { record, gap: () => undefined });
  return entries;
}

/** Undefined if the WAL was not overwritten, or is incomplete. */
function tryReadOverwritten(disk: Disk, directory: string, index: number): OverwrittenWal | undefined {
  return overwrittenSegments(disk, directory).length === 0 ? undefined : readOverwrittenWal(disk, directory, index);
}

interface RecordVisitor {
  record(reader: RecordReader): void;
  /** The following records may not continue the previous ones. */
  gap(): void;
}

/**
 * Visits all readable records, skipping segments that cannot hold entries after `after`.
 *
 * @returns a description of each error.
 */
function readRecords(disk: Disk, directory: string, visitor: RecordVisitor, after = -1): string[] {
  const all = listSegments(disk, directory);
  const segments = all.slice(
    Math.max(
      0,
      all.findLastIndex(({ firstIndex }) => firstIndex <= after + 1),
    ),
  );
  const problems: string[] = [];
  for (let start = 0; start < segments.length;) {
    const end = endOfRun(segments, start);
    const paths = segments.slice(start, end).map(({ name }) => join(directory, name));
    const { problem, readTo } = readSegments(disk, paths, visitor, end === segments.length);
    start = problem === undefined ? end : start + readTo + 1;
    if (problem !== undefined) problems.push(problem);
    else if (end < segments.length)
      problems.push(`${directory}: no segment between ${segments[end - 1].name} and ${segments[end].name}`);
    if (start < segments.length) visitor.gap();
  }
  return problems;
}

/** The position after the last segment in the gapless sequence that begins at `start`. */
function endOfRun(segments: readonly SegmentName[], start: number): number {
  let end = start + 1;
  while (end < segments.length && segments[end].sequence === segments[end - 1].sequence + 1) end++;
  return end;
}

/** @returns the position in `paths` of the file in which reading ended, and the error if it ended early. */
function readSegments(
  disk: Disk,
  paths: readonly string[],
  visitor: RecordVisitor,
  isLast: boolean,
): { readonly problem?: string; readonly readTo: number } {
  const reader = new RecordReader(disk, paths);
  const at = (): number => paths.indexOf(reader.path);
  try {
    while (reader.next()) visitor.record(reader);
    const isIntact = reader.ending === "end" || (isLast && at() === paths.length - 1);
    return isIntact ? { readTo: at() } : { problem: reader.corruption("unexpected EOF").message, readTo: at() };
  } catch (error) {
    if (error instanceof CorruptionError) return { problem: error.message, readTo: at() };
    if (!(error instanceof RaftDecodeError)) throw error;
    return { problem: reader.corruption(`undecodable record: ${error.message}`).message, readTo: at() };
  } finally {
    reader.close();
  }
}

/** Assembles entries into runs as they are read. */
class RunBuilder {
  readonly #done: SalvagedRun[] = [];
  #first = 0;
  #last = -1;
  #terms: WalPosition[] = [];
  #isOpen = false;
  #hasRequests = false;

  add({ index, term, type }: Entry): void {
    if (type === EntryType.Normal) this.#hasRequests = true;
    const startsLog = !this.#isOpen && index === 1;
    const extendsOrOverwritesRun = this.#isOpen && index > this.#first && index <= this.#last + 1;
    if (startsLog) this.#begin({ index: 0, term: 0 });
    else if (!extendsOrOverwritesRun) {
      this.end();
      this.#begin({ index, term });
      return;
    }
    while (this.#terms.length > 1 && this.#terms[this.#terms.length - 1].index >= index) this.#terms.pop();
    if (this.#terms[this.#terms.length - 1].term !== term) this.#terms.push({ index, term });
    this.#last = index;
  }

  /**
   * A received snapshot starts a new run. So does the snapshot of a restored member, whose WAL begins with only
   * ConfChange entries: its database holds more than they describe, so they cannot be replayed onto an empty one.
   */
  addSnapshot({ index, term }: WalPosition): void {
    if (index === 0) return;
    if (index <= this.#last) {
      const isRestored = !this.#hasRequests;
      const termInRun = this.#terms.findLast((each) => each.index <= index)?.term;
      // A snapshot of another term has replaced entries that were never committed.
      const isReceived = termInRun !== undefined && termInRun !== term;
      if (isRestored) this.#discardRun();
      else if (!isReceived) return;
    }
    this.end();
    this.#begin({ index, term });
  }

  end(): void {
    // A position without entries only marks where the next entries would follow.
    if (this.#isOpen) this.#done.push({ first: this.#first, last: this.#last, terms: this.#terms });
    this.#discardRun();
  }

  #discardRun(): void {
    this.#isOpen = false;
    this.#last = -1;
  }

  finish(): readonly SalvagedRun[] {
    this.end();
    return this.#done;
  }

  #begin(position: WalPosition): void {
    this.#isOpen = true;
    this.#first = position.index;
    this.#last = position.index;
    this.#terms = [position];
  }
}
