/**
 * Reads a WAL whose records are not all at their correct offsets. Earlier versions could write a batch over the start
 * of the segment, in addition to or instead of its correct offset, or not write it at all. Such a batch may be followed
 * by zeros or by further misplaced batches.
 *
 *     correct           head  a  b  c  d  e  f  g
 *     overwritten       d  f  c'  c  d  0000  0000  g        copy of d; f only here; rest of c; e and f are missing in place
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
import { isWellFormedRecord } from "./invalid-record.ts";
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
    return isWellFormedRecord(bytes, FRAME_SIZE, end) && bytes[FRAME_SIZE + 1] !== RecordType.Crc;
  });
}

/**
 * Reads everything after the entry at `index`, which has been applied.
 *
 * @returns undefined if a record after that entry is missing.
 */
export function readOverwrittenWal(disk: Disk, directory: string, index: number): OverwrittenWal | undefined {
  const chain = new RecordChain(index);
  for (const { name } of listSegments(disk, directory)) chain.add(readBytes(disk, join(directory, name)));
  return chain.join();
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
  /** The checksum of its predecessor. */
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
  /** The checksum of each record, by its end offset. */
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
    if (size === 0 || end + padding > bytes.length || !isWellFormedRecord(bytes, start, end)) {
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

interface Link {
  /** Its successor, if that is stored directly after it. */
  next?: Link;
  readonly crc: number;
  readonly entry?: Entry;
  readonly hardState?: HardState;
  /** Set for a snapshot record. */
  readonly snapshotIndex?: number;
}

/** Records that are stored consecutively. */
interface RecordRun {
  /** Each link with the checksum of its predecessor. */
  links: { readonly previous: number; readonly link: Link }[];
  /** The last entry and HardState that are known to be intact. */
  entry: Entry | undefined;
  hardState: HardState | undefined;
}

/** The records that may belong to the end of the WAL, keyed by the checksum of their predecessor. */
class RecordChain {
  readonly #index: number;
  readonly #byPredecessor = new Map<number, Link>();
  /** Checksums that several records appear to follow, because 32-bit checksums can collide. */
  readonly #ambiguous = new Set<number>();
  #hasOtherMetadata = false;
  #metadata: Uint8Array | undefined;
  /** The last-written entry with an index of at most `index + 1`, and the HardState at that point. */
  #start: { readonly link: Link; readonly entry: Entry; readonly hardState: HardState | undefined } | undefined;

  constructor(index: number) {
    this.#index = index;
  }

  add(segment: Uint8Array): void {
    let run: RecordRun = { links: [], entry: undefined, hardState: undefined };
    for (const record of findRecords(segment)) {
      const { isNext, isFirst, type, data, previous } = record;
      if (isFirst) {
        this.#addRun(run);
        run = { links: [], entry: undefined, hardState: undefined };
      }
      if (isNext && type === RecordType.Metadata) this.#addMetadata(data);
      const link = decodeLink(record);
      if (link === undefined) continue;
      const { entry, hardState } = link;
      if (isNext && hardState !== undefined) run.hardState = hardState;
      if (isNext && entry !== undefined) run.entry = entry;
      // Everything before an already applied entry is older still.
      if (run.entry !== undefined && run.entry.index < this.#index) {
        run.links = [];
        continue;
      }
      const ownedLink = owned(link);
      run.links.push({ previous, link: ownedLink });
      if (isNext) this.#startAt(ownedLink, run.hardState);
    }
    this.#addRun(run);
  }

  #addMetadata(data: Uint8Array): void {
    if (this.#metadata === undefined) this.#metadata = copyBytes(data);
    else if (!equalBytes(this.#metadata, data)) this.#hasOtherMetadata = true;
  }

  #addRun({ links }: RecordRun): void {
    for (const [position, { previous, link }] of links.entries()) {
      if (position > 0) links[position - 1].link.next = link;
      const existing = this.#byPredecessor.get(previous);
      if (existing !== undefined && existing.crc !== link.crc) this.#ambiguous.add(previous);
      this.#byPredecessor.set(previous, link);
    }
  }

  #startAt(link: Link, hardState: HardState | undefined): void {
    const { entry, crc } = link;
    if (entry === undefined || entry.index > this.#index + 1 || isEntryAfter(this.#start?.entry, entry)) return;
    // If there are two copies, prefer the one stored among its neighbours, which has a known HardState.
    if (this.#start?.link.crc === crc && this.#start.hardState !== undefined) return;
    this.#start = { link, entry, hardState };
  }

  join(): OverwrittenWal | undefined {
    if (this.#start === undefined || this.#hasOtherMetadata) return undefined;
    const entries: Entry[] = [];
    let { link: last, entry: lastEntry, hardState } = this.#start;
    const seen = new Set<Link>();
    for (let at: Link | undefined = last; at !== undefined; at = this.#successorOf(at)) {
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

  #successorOf({ next, crc }: Link): Link | undefined {
    return next ?? (this.#ambiguous.has(crc) ? undefined : this.#byPredecessor.get(crc));
  }

  /** A record without a successor is either left over from an older part or was written after a missing record. */
  #isNewest(last: Link, lastEntry: Entry, lastState: HardState): boolean {
    return [...this.#byPredecessor.values()].every((link) => {
      const { crc, entry, hardState } = link;
      if (crc === last.crc || this.#successorOf(link) !== undefined) return true;
      if (entry !== undefined) return isEntryAfter(lastEntry, entry);
      return hardState !== undefined && isStateAfter(lastState, hardState);
    });
  }
}

/** Undefined if it is not a valid WAL record; the remains of an overwritten record can resemble one. */
function decodeLink({ type, data, crc }: FoundRecord): Link | undefined {
  try {
    if (type === RecordType.Entry) return { crc, entry: decodeEntry(data) };
    if (type === RecordType.HardState) return { crc, hardState: decodeHardState(data) };
    return type === RecordType.Snapshot ? { crc, snapshotIndex: decodeWalSnapshot(data).index } : { crc };
  } catch (error) {
    if (error instanceof RaftDecodeError) return undefined;
    throw error;
  }
}

function owned(link: Link): Link {
  return link.entry === undefined ? link : { ...link, entry: ownedEntry(link.entry) };
}

function ownedEntry(entry: Entry): Entry {
  return { ...entry, data: copyBytes(entry.data) };
}

/** Whether `a` was written after `b`: leaders replace entries of earlier terms only. */
function isEntryAfter(a: Entry | undefined, b: Entry): boolean {
  return a !== undefined && (a.term === b.term ? a.index > b.index : a.term > b.term);
}

/** Terms and commit indexes never decrease, and a member votes once per term. */
function isStateAfter(a: HardState, b: HardState): boolean {
  if (a.term !== b.term) return a.term > b.term;
  if ((a.vote === NONE) !== (b.vote === NONE)) return b.vote === NONE;
  return a.commit > b.commit;
}
