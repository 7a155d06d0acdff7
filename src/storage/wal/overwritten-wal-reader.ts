/**
 * Reads a WAL whose records are not all at their correct offsets. Earlier versions could write a batch over the start
 * of the segment, in addition to or instead of its correct offset, or not write it at all. Such a batch may be followed
 * by zeros or by further misplaced batches.
 *
 *     as it should be   head  a  b  c  d  e  f  g
 *     as it can be      d  f  c'  c  d  0000  0000  g        copy of d; f only here; rest of c; e and f are missing in place
 *
 * A record's checksum covers all earlier records, so it identifies its predecessor wherever the two are stored. The
 * overwritten records are lost, but they are old and the database has applied them. From the applied index, the
 * checksum chain is followed to the newest record. If a link is missing, the WAL is not read at all.
 */
import { join } from "node:path";
import { copyBytes, equalBytes } from "../../base/bytes.ts";
import { revertCrc32c, updateCrc32c } from "../../base/crc32c.ts";
import type { Disk } from "../../platform/disk.ts";
import { decodeEntry, decodeHardState } from "../../wire/raft/entry-codec.ts";
import { RaftDecodeError } from "../../wire/raft/reader.ts";
import { type Entry, type HardState, NONE } from "../../wire/raft/types.ts";
import { isWrittenRecord } from "./invalid-record.ts";
import { FRAME_SIZE, parseRecord, readFrame, RecordType, type RecordView } from "./record.ts";
import { listSegments, type SegmentName } from "./segment.ts";
import { decodeWalSnapshot } from "./wal-snapshot.ts";

/** Records begin at multiples of this. */
const ALIGNMENT = 8;
/** Empty regions are skipped in blocks of this size. */
const zeros = new Uint8Array(64 << 10);
/** Enough for a record without much data. */
const HEAD_SIZE = 64 << 10;

export interface OverwrittenWal {
  /** Undefined when it was overwritten in every segment. */
  readonly metadata: Uint8Array | undefined;
  readonly hardState: HardState;
  /** Contiguous entries after the requested index. */
  readonly entries: readonly Entry[];
}

/** The segments that begin with a misplaced record instead of the CRC record that starts every segment. */
export function overwrittenSegments(disk: Disk, directory: string): SegmentName[] {
  return listSegments(disk, directory).filter(({ name }) => {
    const bytes = readBytes(disk, join(directory, name), HEAD_SIZE);
    const { size } = readFrame(bytes, 0);
    const end = FRAME_SIZE + size;
    // A longer record is recognized by its first bytes; nothing else writes these field keys there.
    if (end > bytes.length) return bytes[FRAME_SIZE] === 0x08 && bytes[FRAME_SIZE + 1] === RecordType.Entry;
    return isWrittenRecord(bytes, FRAME_SIZE, end) && bytes[FRAME_SIZE + 1] !== RecordType.Crc;
  });
}

/**
 * Everything after the entry at `index`, which has been applied.
 *
 * @returns undefined when a record is missing there.
 */
export function readOverwrittenWal(disk: Disk, directory: string, index: number): OverwrittenWal | undefined {
  const pieces = new Pieces(index);
  for (const { name } of listSegments(disk, directory)) pieces.add(readBytes(disk, join(directory, name)));
  return pieces.join();
}

/** Whether there are records in a segment after `offset`. */
export function hasRecordsAfter(disk: Disk, path: string, offset: number): boolean {
  return !findRecords(readBytes(disk, path).subarray(offset)).next().done;
}

function readBytes(disk: Disk, path: string, sizeMax = Number.POSITIVE_INFINITY): Uint8Array {
  const file = disk.open(path, "read");
  try {
    const bytes = new Uint8Array(Math.max(FRAME_SIZE, Math.min(file.size(), sizeMax)));
    file.readSync(bytes, 0);
    return bytes;
  } finally {
    file.close();
  }
}

interface FoundRecord {
  readonly type: number;
  readonly data: Uint8Array;
  readonly crc: number;
  /** Checksum of the record that it follows. */
  readonly previous: number;
  /** Its predecessor is stored directly before it. Otherwise its data is not yet verified. */
  readonly isNext: boolean;
  /** The record yielded before it is not its predecessor. */
  readonly isFirst: boolean;
}

/**
 * All records of a segment in file order; their data are views. A record that does not follow its predecessor may
 * contain other records that were later written over it.
 */
function* findRecords(bytes: Uint8Array): Generator<FoundRecord> {
  const view: RecordView = { type: 0, crc: 0, dataStart: 0, dataEnd: 0 };
  /** Where a record ends, and its checksum. */
  const ends = new Map<number, number>();
  let lastEnd = 0;
  for (let offset = 0; offset + FRAME_SIZE <= bytes.length;) {
    if (offset % zeros.length === 0 && equalBytes(bytes.subarray(offset, offset + zeros.length), zeros)) {
      offset += zeros.length;
      continue;
    }
    const { size, padding } = readFrame(bytes, offset);
    const start = offset + FRAME_SIZE;
    const end = start + size;
    if (size === 0 || end + padding > bytes.length || !isWrittenRecord(bytes, start, end)) {
      offset += ALIGNMENT;
      continue;
    }
    parseRecord(bytes, start, end, view);
    const { type, crc, dataStart, dataEnd } = view;
    const sum = ends.get(offset);
    const isNext = sum !== undefined && updateCrc32c(sum, bytes, dataStart, dataEnd) === crc;
    const previous = isNext ? sum : revertCrc32c(crc, bytes, dataStart, dataEnd);
    // A segment's CRC record only repeats the previous segment's checksum.
    if (type !== RecordType.Crc) {
      const data = bytes.subarray(dataStart, dataEnd);
      yield { type, data, crc, previous, isNext, isFirst: !isNext || offset !== lastEnd };
    }
    ends.delete(offset);
    lastEnd = end + padding;
    ends.set(lastEnd, crc);
    offset = isNext ? lastEnd : offset + ALIGNMENT;
  }
}

interface Piece {
  /** Its successor, if that is stored directly after it. */
  next?: Piece;
  readonly crc: number;
  readonly entry?: Entry;
  readonly hardState?: HardState;
  /** Of a snapshot record. */
  readonly snapshotIndex?: number;
}

/** Records that follow one another directly. */
interface Row {
  /** Each with the checksum of the one before it. */
  pieces: { readonly previous: number; readonly piece: Piece }[];
  /** The last entry and HardState that are known to be intact. */
  entry: Entry | undefined;
  hardState: HardState | undefined;
}

/** The records that can belong to the end of the WAL, by the checksum of the one that each follows. */
class Pieces {
  readonly #index: number;
  readonly #following = new Map<number, Piece>();
  /** Checksums that several records appear to follow, because 32-bit checksums can collide. */
  readonly #ambiguous = new Set<number>();
  #hasOtherMetadata = false;
  #metadata: Uint8Array | undefined;
  /** The last-written entry with an index of at most `index + 1`, and the HardState at that point. */
  #start: { readonly piece: Piece; readonly entry: Entry; readonly hardState: HardState | undefined } | undefined;

  constructor(index: number) {
    this.#index = index;
  }

  add(segment: Uint8Array): void {
    let row: Row = { pieces: [], entry: undefined, hardState: undefined };
    for (const record of findRecords(segment)) {
      const { isNext, isFirst, type, data, previous } = record;
      if (isFirst) {
        this.#keep(row);
        row = { pieces: [], entry: undefined, hardState: undefined };
      }
      if (isNext && type === RecordType.Metadata) this.#addMetadata(data);
      const piece = decodePiece(record);
      if (piece === undefined) continue;
      const { entry, hardState } = piece;
      if (isNext && hardState !== undefined) row.hardState = hardState;
      if (isNext && entry !== undefined) row.entry = entry;
      // Everything before an already applied entry is older still.
      if (row.entry !== undefined && row.entry.index < this.#index) {
        row.pieces = [];
        continue;
      }
      const kept = owned(piece);
      row.pieces.push({ previous, piece: kept });
      if (isNext) this.#startAt(kept, row.hardState);
    }
    this.#keep(row);
  }

  #addMetadata(data: Uint8Array): void {
    if (this.#metadata === undefined) this.#metadata = copyBytes(data);
    else if (!equalBytes(this.#metadata, data)) this.#hasOtherMetadata = true;
  }

  #keep({ pieces }: Row): void {
    for (const [position, { previous, piece }] of pieces.entries()) {
      if (position > 0) pieces[position - 1].piece.next = piece;
      const known = this.#following.get(previous);
      if (known !== undefined && known.crc !== piece.crc) this.#ambiguous.add(previous);
      this.#following.set(previous, piece);
    }
  }

  #startAt(piece: Piece, hardState: HardState | undefined): void {
    const { entry, crc } = piece;
    if (entry === undefined || entry.index > this.#index + 1 || isEntryAfter(this.#start?.entry, entry)) return;
    // Of two copies, prefer the one stored among its neighbours, which has a known HardState.
    if (this.#start?.piece.crc === crc && this.#start.hardState !== undefined) return;
    this.#start = { piece, entry, hardState };
  }

  join(): OverwrittenWal | undefined {
    if (this.#start === undefined || this.#hasOtherMetadata) return undefined;
    const entries: Entry[] = [];
    let { piece: last, entry: lastEntry, hardState } = this.#start;
    const seen = new Set<Piece>();
    for (let at: Piece | undefined = last; at !== undefined; at = this.#after(at)) {
      if (seen.has(at)) return undefined;
      seen.add(at);
      last = at;
      if (at.hardState !== undefined) hardState = at.hardState;
      // The WAL continued after a received snapshot that the database does not contain.
      if (at.snapshotIndex !== undefined && at.snapshotIndex > this.#index) return undefined;
      if (at.entry === undefined) continue;
      lastEntry = at.entry;
      const position = lastEntry.index - this.#index - 1;
      if (position < 0) continue;
      if (position > entries.length) return undefined;
      entries.length = position;
      entries.push(lastEntry);
    }
    if (hardState === undefined || !this.#isNewest(last, lastEntry, hardState)) return undefined;
    return { metadata: this.#metadata, hardState, entries };
  }

  #after({ next, crc }: Piece): Piece | undefined {
    return next ?? (this.#ambiguous.has(crc) ? undefined : this.#following.get(crc));
  }

  /** A record without a successor is either left over from an older part or was written after a missing record. */
  #isNewest(last: Piece, lastEntry: Entry, lastState: HardState): boolean {
    return [...this.#following.values()].every((piece) => {
      const { crc, entry, hardState } = piece;
      if (crc === last.crc || this.#after(piece) !== undefined) return true;
      if (entry !== undefined) return isEntryAfter(lastEntry, entry);
      return hardState !== undefined && isStateAfter(lastState, hardState);
    });
  }
}

/** Undefined if it is not a valid WAL record; the remains of an overwritten record can resemble one. */
function decodePiece({ type, data, crc }: FoundRecord): Piece | undefined {
  try {
    if (type === RecordType.Entry) return { crc, entry: decodeEntry(data) };
    if (type === RecordType.HardState) return { crc, hardState: decodeHardState(data) };
    return type === RecordType.Snapshot ? { crc, snapshotIndex: decodeWalSnapshot(data).index } : { crc };
  } catch (error) {
    if (error instanceof RaftDecodeError) return undefined;
    throw error;
  }
}

function owned(piece: Piece): Piece {
  return piece.entry === undefined ? piece : { ...piece, entry: ownedEntry(piece.entry) };
}

function ownedEntry(entry: Entry): Entry {
  return { ...entry, data: copyBytes(entry.data) };
}

/** Whether `a` was written after `b`: leaders replace entries of earlier terms only. */
function isEntryAfter(a: Entry | undefined, b: Entry): boolean {
  return a !== undefined && (a.term === b.term ? a.index > b.index : a.term > b.term);
}

/** Terms and commit indexes only grow, and a vote is given once a term. */
function isStateAfter(a: HardState, b: HardState): boolean {
  if (a.term !== b.term) return a.term > b.term;
  if ((a.vote === NONE) !== (b.vote === NONE)) return b.vote === NONE;
  return a.commit > b.commit;
}
