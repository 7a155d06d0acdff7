/**
 * Reads a WAL: everything after a snapshot, the list of valid snapshots, or only whether it is valid. Nothing here
 * changes a file or takes a lock. Source: etcd server/storage/wal/wal.go (`ReadAll`, `ValidSnapshotEntries`, `Verify`).
 */
import { join } from "node:path";
import { copyBytes, equalBytes } from "../../base/bytes.ts";
import { CorruptionError } from "../../base/corruption.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { decodeEntry, decodeHardState } from "../../wire/raft/entry-codec.ts";
import { RaftDecodeError } from "../../wire/raft/reader.ts";
import { type Entry, EntryType, type HardState, NONE } from "../../wire/raft/types.ts";
import { RecordReader } from "./record-reader.ts";
import { FRAME_SIZE, isEndMark, RecordType } from "./record.ts";
import { checkSequence, listSegments, type SegmentName, selectSegments } from "./segment.ts";
import { decodeWalSnapshot, type WalSnapshot } from "./wal-snapshot.ts";

/** Entry data is copied out of the window into blocks of this size: an array for each would cost far more memory. */
const BLOCK_SIZE = 256 << 10;

/** Selects the oldest entries that a read checks but does not hold in memory. */
export interface Skip {
  /** Entries up to this index are skipped. */
  readonly through: number;
  /** All entries are skipped if the others take more memory than this. */
  readonly allAboveBytes?: number;
  /** Selects skipped entries for {@link SkippedEntries.kept}. The entry's data is borrowed. */
  readonly keeps?: ((entry: Entry) => boolean) | undefined;
  /** Computes {@link SkippedEntries.checksums}. The entry's data is borrowed. */
  readonly checksumOf?: (entry: Entry) => number | undefined;
}

/** The entries between the snapshot and {@link WalContents.entries}. Overwritten entries are not included. */
export interface SkippedEntries {
  /** The data size of each entry, oldest first. */
  readonly sizes: number[];
  readonly terms: number[];
  readonly checksums: (number | undefined)[];
  /** The ConfChange entries, and those that {@link Skip.keeps} selected. */
  readonly kept: Entry[];
}

/** The approximate memory of an entry without its data. */
const ENTRY_OVERHEAD_BYTES = 200;

export interface WalContents {
  /** The metadata record (etcd's encoded member and cluster ID); empty when there is none. The caller owns it. */
  readonly metadata: Uint8Array;
  /** The last HardState; zeros when there is none. */
  readonly hardState: HardState;
  /**
   * Contiguous entries after the snapshot and the skipped entries. Entries with an index above `hardState.commit` are
   * uncommitted and may be overwritten. The caller owns the array.
   */
  readonly entries: Entry[];
  readonly skipped: SkippedEntries;
}

/** The end of a WAL, where writing resumes. */
export interface WalTail {
  readonly segments: readonly SegmentName[];
  /** Length of the valid part of the last segment. */
  readonly offset: number;
  readonly crc: number;
  /** `torn`: a crash interrupted the last write. */
  readonly ending: "end" | "torn";
  /** Index of the last entry record, or of a snapshot after it. */
  readonly lastIndex: number;
  /** The segment in which reading stopped. */
  readonly path: string;
}

/** The contents of a WAL and where they end. */
export interface ReadWal {
  /** The snapshot at which reading began. */
  readonly from: WalSnapshot;
  readonly contents: WalContents;
  readonly tail: WalTail;
  /**
   * The snapshot records from which the log may continue: those followed by no entry, or by the entry after their index.
   * Any other snapshot is covered by the entries, or was received and never installed.
   */
  readonly snapshots: readonly WalSnapshot[];
}

/**
 * Reads everything after `from` without changing anything; a torn tail is omitted.
 *
 * @throws {CorruptionError} on corruption, a gap between entries, conflicting metadata, or if the WAL does not record
 * `from`.
 */
export function readWal(disk: Disk, directory: string, from: WalSnapshot, log?: Logger, skip?: Skip): ReadWal {
  const segments = selectSegments(directory, listSegments(disk, directory, log), from.index);
  const reader = new RecordReader(disk, pathsOf(directory, segments));
  try {
    const collector = new Collector(from, reader, skip);
    while (reader.next()) collector.add();
    collector.finish();
    const { crc, ending, path, lastValidOffset: offset } = reader;
    const { snapshots, lastIndex } = collector;
    return { from, contents: collector, snapshots, tail: { segments, offset, crc, ending, path, lastIndex } };
  } finally {
    reader.close();
  }
}

/**
 * Reads the WAL in one pass, starting at the snapshot that is probably the newest valid one. Older segments have been
 * released and are not read.
 *
 * @returns undefined unless the snapshot is recorded and committed and the WAL is valid to its end. The caller then
 *   falls back to {@link readValidSnapshots} and {@link readWal}.
 */
export function tryReadWal(disk: Disk, directory: string, from: WalSnapshot, skip?: Skip): ReadWal | undefined {
  try {
    const read = readWal(disk, directory, from, undefined, skip);
    return read.tail.ending === "end" && from.index <= read.contents.hardState.commit ? read : undefined;
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  }
}

/** Whether a WAL that was valid when it was read is unchanged, with nothing written after its end. */
export function isUnchanged(disk: Disk, directory: string, { from, tail }: ReadWal): boolean {
  const segments = selectSegments(directory, listSegments(disk, directory), from.index);
  if (segments.length !== tail.segments.length) return false;
  if (segments.some(({ name }, position) => name !== tail.segments[position].name)) return false;
  const last = disk.open(join(directory, segments[segments.length - 1].name), "read");
  try {
    const mark = new Uint8Array(FRAME_SIZE);
    last.readSync(mark, tail.offset);
    return isEndMark(mark, 0);
  } finally {
    last.close();
  }
}

/**
 * The snapshot records that a `.snap` file may match: every record in the WAL whose index is committed, oldest first.
 *
 * @throws {CorruptionError} on corruption; {DiskError} `ENOENT` when there is no WAL.
 */
export function readValidSnapshots(disk: Disk, directory: string, log?: Logger): WalSnapshot[] {
  const segments = listSegments(disk, directory, log);
  checkSequence(directory, segments);
  const reader = new RecordReader(disk, pathsOf(directory, segments));
  const snapshots: WalSnapshot[] = [];
  let commit = 0;
  try {
    while (reader.next()) {
      if (reader.record.type === RecordType.Snapshot) snapshots.push(decode(reader, decodeWalSnapshot));
      else if (reader.record.type === RecordType.HardState) commit = decode(reader, decodeHardState).commit;
    }
  } finally {
    reader.close();
  }
  return snapshots.filter((snapshot) => snapshot.index <= commit);
}

/**
 * Reads the WAL from `from` on without keeping its entries in memory. It makes the same checks as {@link readWal},
 * except that it does not decode the entries.
 *
 * @returns the last HardState.
 */
export function verifyWal(disk: Disk, directory: string, from: WalSnapshot, log?: Logger): HardState {
  const segments = selectSegments(directory, listSegments(disk, directory, log), from.index);
  const reader = new RecordReader(disk, pathsOf(directory, segments));
  try {
    const checks = new RecordChecks(from, reader);
    let hardState: HardState = { term: 0, vote: NONE, commit: 0 };
    while (reader.next()) {
      if (reader.record.type === RecordType.HardState) hardState = decode(reader, decodeHardState);
      else checks.add();
    }
    checks.finish();
    return hardState;
  } finally {
    reader.close();
  }
}

/**
 * The member and cluster ID, which every segment records at its start.
 *
 * @throws {CorruptionError} if the newest segment has no metadata.
 */
export function readMetadata(disk: Disk, directory: string): Uint8Array {
  const reader = new RecordReader(disk, pathsOf(directory, listSegments(disk, directory).slice(-1)));
  try {
    while (reader.next()) if (reader.record.type === RecordType.Metadata) return new Uint8Array(reader.data);
    throw reader.corruption("no metadata");
  } finally {
    reader.close();
  }
}

function pathsOf(directory: string, segments: readonly SegmentName[]): string[] {
  return segments.map((segment) => join(directory, segment.name));
}

/** Decodes the data of the current record. @throws {CorruptionError} when the checksum is right but the data is not. */
function decode<T>(reader: RecordReader, decoder: (bytes: Uint8Array) => T): T {
  try {
    return decoder(reader.data);
  } catch (error) {
    if (!(error instanceof RaftDecodeError)) throw error;
    throw reader.corruption(`undecodable record of type ${reader.record.type}: ${error.message}`);
  }
}

/** The checks of every pass: consistent metadata, known record types, and that the snapshot is in the WAL. */
class RecordChecks {
  metadata: Uint8Array | undefined;
  readonly #from: WalSnapshot;
  readonly #reader: RecordReader;
  #isFound = false;

  constructor(from: WalSnapshot, reader: RecordReader) {
    this.#from = from;
    this.#reader = reader;
  }

  add(): void {
    const reader = this.#reader;
    switch (reader.record.type) {
      case RecordType.Metadata:
        if (this.metadata === undefined) this.metadata = copyBytes(reader.data);
        else if (!equalBytes(this.metadata, reader.data)) throw reader.corruption("wal: conflicting metadata found");
        break;
      case RecordType.Snapshot:
        this.#addSnapshot(decode(reader, decodeWalSnapshot));
        break;
      case RecordType.Crc:
      case RecordType.Entry:
      case RecordType.HardState:
        break;
      default:
        throw reader.corruption(`unexpected block type ${reader.record.type}`);
    }
  }

  #addSnapshot(snapshot: WalSnapshot): void {
    if (snapshot.index !== this.#from.index) return;
    if (snapshot.term !== this.#from.term) throw this.#reader.corruption("wal: snapshot mismatch");
    this.#isFound = true;
  }

  finish(): void {
    if (!this.#isFound) throw this.#reader.corruption("wal: snapshot not found");
  }
}

/** Builds the contents record by record. */
class Collector implements WalContents {
  hardState: HardState = { term: 0, vote: NONE, commit: 0 };
  readonly entries: Entry[] = [];
  readonly skipped: SkippedEntries = { sizes: [], terms: [], checksums: [], kept: [] };
  readonly snapshots: WalSnapshot[] = [];
  lastIndex = 0;
  /** The snapshot records since the last entry. */
  readonly #recentSnapshots: WalSnapshot[] = [];
  readonly #skip: Skip;
  #skipThrough: number;
  #copiedBytes = 0;
  /** The term of the entry at the snapshot's index; undefined if the log has none. */
  #termAtSnapshot: number | undefined;
  /** The snapshot came from a leader and replaced a conflicting log, of which the collected entries are the rest. */
  #isSuperseded = false;
  readonly #from: WalSnapshot;
  readonly #reader: RecordReader;
  readonly #checks: RecordChecks;
  #block: Uint8Array = new Uint8Array(0);
  #blockUsed = 0;

  constructor(from: WalSnapshot, reader: RecordReader, skip: Skip = { through: 0 }) {
    this.#skip = skip;
    this.#skipThrough = skip.through;
    this.#from = from;
    this.#reader = reader;
    this.#checks = new RecordChecks(from, reader);
  }

  get metadata(): Uint8Array {
    return this.#checks.metadata ?? new Uint8Array(0);
  }

  add(): void {
    const { type } = this.#reader.record;
    if (type === RecordType.Entry) this.#addEntry(decode(this.#reader, decodeEntry));
    else if (type === RecordType.HardState) this.hardState = decode(this.#reader, decodeHardState);
    else {
      this.#checks.add();
      if (type === RecordType.Snapshot) this.#addSnapshot(decode(this.#reader, decodeWalSnapshot));
    }
  }

  finish(): void {
    this.#checks.finish();
    this.snapshots.push(...this.#recentSnapshots);
    if (this.#isSuperseded && this.hardState.commit <= this.#from.index) this.#discardAll();
  }

  #addSnapshot({ index, term }: WalSnapshot): void {
    this.#recentSnapshots.push({ index, term });
    this.lastIndex = Math.max(this.lastIndex, index);
    const conflicts = index === this.#from.index && (this.#termAtSnapshot ?? term) !== term;
    if (conflicts && this.hardState.commit < index) this.#isSuperseded = true;
  }

  #discardAll(): void {
    const { sizes, terms, checksums, kept } = this.skipped;
    this.entries.length = sizes.length = terms.length = checksums.length = kept.length = 0;
  }

  /**
   * A later record with the same index replaces that entry and all after it, which were never committed. That includes
   * records before the snapshot, which etcd ignores, so that it can restart with overwritten entries.
   */
  #addEntry(entry: Entry): void {
    this.lastIndex = entry.index;
    if (this.#recentSnapshots.length > 0) {
      this.snapshots.push(...this.#recentSnapshots.splice(0).filter(({ index }) => index === entry.index - 1));
    }
    const position = entry.index - this.#from.index - 1;
    if (position <= 0) this.#isSuperseded = false;
    if (position < 0) {
      this.#termAtSnapshot = position === -1 ? entry.term : undefined;
      if (this.entries.length + this.skipped.sizes.length > 0) this.#discardAll();
      return;
    }
    const count = this.skipped.sizes.length + this.entries.length;
    if (position > count) {
      throw this.#reader.corruption(
        `wal: slice bounds out of range, snapshot[Index: ${this.#from.index}, Term: ${this.#from.term}], ` +
          `current entry[Index: ${entry.index}, Term: ${entry.term}], len(ents): ${count}`,
      );
    }
    if (entry.index <= this.#skipThrough) {
      this.entries.length = 0;
      this.#addSkipped(entry);
      return;
    }
    entry.data = this.#copyToBlock(entry.data);
    this.entries.length = position - this.skipped.sizes.length;
    this.entries.push(entry);
    this.#copiedBytes += entry.data.length + ENTRY_OVERHEAD_BYTES;
    if (this.#copiedBytes <= (this.#skip.allAboveBytes ?? Infinity)) return;
    this.#skipThrough = Infinity;
    for (const copied of this.entries.splice(0)) this.#addSkipped(copied);
  }

  #addSkipped(entry: Entry): void {
    const { sizes, terms, checksums, kept } = this.skipped;
    sizes.length = terms.length = checksums.length = entry.index - this.#from.index - 1;
    sizes.push(entry.data.length);
    terms.push(entry.term);
    checksums.push(this.#skip.checksumOf?.(entry));
    while (kept.length > 0 && kept[kept.length - 1].index >= entry.index) kept.pop();
    if (entry.type === EntryType.ConfChange || this.#skip.keeps?.(entry) === true) {
      kept.push({ ...entry, data: copyBytes(entry.data) });
    }
  }

  #copyToBlock(data: Uint8Array): Uint8Array {
    if (data.length > BLOCK_SIZE >> 2) return copyBytes(data);
    if (this.#blockUsed + data.length > this.#block.length) {
      this.#block = new Uint8Array(BLOCK_SIZE);
      this.#blockUsed = 0;
    }
    const copy = this.#block.subarray(this.#blockUsed, this.#blockUsed + data.length);
    copy.set(data);
    this.#blockUsed += data.length;
    return copy;
  }
}
