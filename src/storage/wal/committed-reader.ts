/**
 * Reads committed entries from a WAL that is being written, without blocking the event loop.
 *
 * An entry may be overwritten until a hard state commits it, so entries wait in `#pending` until then. A snapshot that a
 * leader sent commits an index without the entries before it: pending entries count only if they lead to that snapshot.
 */
import { join } from "node:path";
import { copyBytes, equalBytes } from "../../base/bytes.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";
import { decodeEntry, decodeHardState } from "../../wire/raft/entry-codec.ts";
import { RaftDecodeError } from "../../wire/raft/reader.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { FRAME_SIZE, parseRecord, readFrame, RecordType, type RecordView } from "./record.ts";
import { parseSegmentName, type SegmentName } from "./segment.ts";
import type { WalPosition } from "./wal-positions.ts";
import { decodeWalSnapshot } from "./wal-snapshot.ts";

const positionsMax = 256;
/** A record's frame, type and checksum. No record is shorter. */
const recordStartBytes = 16;

export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

/** Identifies a record. Its checksum covers all earlier records, so it identifies those too. */
export interface RecordMark {
  readonly segment: string;
  readonly offset: number;
  readonly start: Uint8Array;
}

/**
 * Allows one read at a time. A read at a higher index continues where the previous read ended. One at a lower index begins at a
 * recent position if it can, and otherwise at a position of the writer or at the start of a segment.
 */
export class CommittedReader {
  /** The last record that was read. */
  lastRecord: RecordMark | undefined;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #chunkBytes: number;
  readonly #written: readonly WalPosition[];
  readonly #record: RecordView = { type: 0, crc: 0, dataStart: 0, dataEnd: 0 };
  #segment: SegmentName | undefined;
  #offset = 0;
  /** Where the record before `#offset` begins. */
  #recordOffset = 0;
  #crc = 0;
  #lastIndex = 0;
  #snapshotIndex = 0;
  /** Where the latest chunks began, oldest first. */
  #positions: WalPosition[] = [];
  /** Entries before this index are skipped. */
  #from = 0;
  #pending: Entry[] = [];
  #committed: Entry[] = [];
  #committedBytes = 0;

  /**
   * @param chunkBytes - read and parsed in one event loop iteration. A longer record is read whole.
   * @param written - positions that the writer has passed, oldest first.
   */
  constructor(disk: Disk, directory: string, chunkBytes = 256 << 10, written: readonly WalPosition[] = []) {
    this.#written = written;
    this.#chunkBytes = chunkBytes;
    this.#disk = disk;
    this.#directory = directory;
  }

  /**
   * Returns consecutive entries from `from` on, about `bytesMax` of them and at least one. The result is empty if the
   * commit of `from` is not in the WAL yet, and undefined if the entry was purged, replaced by a snapshot or is corrupt.
   */
  async read(from: number, bytesMax: number): Promise<Entry[] | undefined> {
    return (await this.#load(from, bytesMax)) ? this.#take(from) : undefined;
  }

  /**
   * Like {@link read}, for a process that does not write the WAL. The result is also empty if `from` is not written yet.
   *
   * @param committed - an entry that is known to be committed. An entry with its index and another term is not.
   */
  async follow(from: number, bytesMax: number, committed?: LogPosition): Promise<Entry[] | undefined> {
    if (!(await this.#load(from, bytesMax))) return undefined;
    if (committed !== undefined && this.#isPending(committed)) this.#commit(committed.index);
    return this.#endIndex < from ? [] : this.#take(from);
  }

  /** Whether the WAL has come as far as `index`, with or without a commit. */
  async reaches(index: number): Promise<boolean> {
    return !(await this.#load(index, 1)) || this.#endIndex >= index;
  }

  /** Whether the files still hold a record. May be called during a read. */
  async hasRecord({ segment, offset, start }: RecordMark): Promise<boolean> {
    let file: DiskFile | undefined;
    try {
      file = await this.#disk.openAsync(join(this.#directory, segment), "read");
      const bytes = new Uint8Array(start.length);
      await file.read(bytes, offset);
      return equalBytes(bytes, start);
    } catch (error) {
      if (error instanceof DiskError && error.code === "ENOENT") return false;
      throw error;
    } finally {
      await file?.closeAsync();
    }
  }

  /** Releases the buffered entries. */
  reset(): void {
    this.#segment = undefined;
    this.#from = this.#committedBytes = this.#snapshotIndex = 0;
    this.#positions = [];
    this.#pending = [];
    this.#committed = [];
  }

  /** The last index that the WAL is known to have reached. A segment begins with the index after its predecessor's last. */
  get #endIndex(): number {
    return Math.max(this.#lastIndex, this.#snapshotIndex, (this.#segment?.firstIndex ?? 0) - 1);
  }

  /** Reads on from `from`. @returns false if its segment was purged. */
  async #load(from: number, bytesMax: number): Promise<boolean> {
    const segments = (await this.#disk.listAsync(this.#directory)).flatMap((name) => parseSegmentName(name) ?? []);
    const start = segments.findLast(({ firstIndex }) => firstIndex <= from);
    if (start === undefined) return false;
    if (this.#segment === undefined || from < this.#from || start.sequence > this.#segment.sequence)
      this.#seek(from, start);
    this.#skipTo(from);
    try {
      await this.#fill(segments, bytesMax);
    } catch (error) {
      this.reset();
      if (error instanceof DiskError && error.code === "ENOENT") return false;
      throw error;
    }
    return true;
  }

  #take(from: number): Entry[] | undefined {
    const first = this.#committed[0] ?? this.#pending[0];
    if (first?.index !== from) {
      this.reset();
      return undefined;
    }
    const end = this.#committed.findIndex(({ index }, at) => index !== from + at);
    return this.#committed.slice(0, end < 0 ? undefined : end);
  }

  /** @param start - the last segment that begins before the entry `from`. */
  #seek(from: number, start: SegmentName): void {
    const precedes = ({ segment, lastIndex }: WalPosition): boolean =>
      segment.sequence === start.sequence && lastIndex < from;
    const earlier = this.#positions.slice(0, this.#positions.findLastIndex(precedes) + 1);
    const segmentStart = { segment: start, offset: 0, crc: 0, lastIndex: start.firstIndex - 1 };
    const position = earlier.pop() ?? this.#written.findLast(precedes) ?? segmentStart;
    this.reset();
    this.#positions = earlier;
    ({ segment: this.#segment, offset: this.#offset, crc: this.#crc, lastIndex: this.#lastIndex } = position);
  }

  #skipTo(from: number): void {
    this.#from = from;
    this.#pending = this.#pending.filter(({ index }) => index >= from);
    this.#committed = this.#committed.filter(({ index }) => index >= from);
    this.#committedBytes = this.#committed.reduce((sum, entry) => sum + weightOf(entry), 0);
  }

  /** @param segments - listed before this call, so every segment with a successor is complete. */
  async #fill(segments: readonly SegmentName[], bytesMax: number): Promise<void> {
    while (this.#segment !== undefined) {
      const segment = this.#segment;
      const file = await this.#disk.openAsync(join(this.#directory, segment.name), "read");
      try {
        const { size: fileSize } = await file.statAsync();
        for (let size = this.#chunkBytes; size > 0;) {
          if (this.#committed.length > 0 && this.#committedBytes >= bytesMax) return;
          const position = { segment, offset: this.#offset, crc: this.#crc, lastIndex: this.#lastIndex };
          if (this.#positions.push(position) > positionsMax) this.#positions.shift();
          const chunk = Buffer.allocUnsafeSlow(size);
          size = this.#parse(chunk.subarray(0, await file.read(chunk, this.#offset)), fileSize);
          if (this.#offset === position.offset) continue;
          const at = this.#recordOffset - position.offset;
          const start = copyBytes(chunk.subarray(at, at + recordStartBytes));
          this.lastRecord = { segment: segment.name, offset: this.#recordOffset, start };
        }
      } finally {
        await file.closeAsync();
      }
      const next = segments.find(({ sequence }) => sequence === segment.sequence + 1);
      if (next === undefined) return;
      this.#segment = next;
      this.#offset = 0;
    }
  }

  /** @returns how many bytes to read next; 0 at the end of the valid records. */
  #parse(chunk: Uint8Array, fileSize: number): number {
    let at = 0;
    while (at + FRAME_SIZE <= chunk.length) {
      const { size, padding } = readFrame(chunk, at);
      const total = FRAME_SIZE + size + padding;
      if (size === 0 || this.#offset + total > fileSize) return 0;
      if (at + total > chunk.length) return Math.max(total, this.#chunkBytes);
      if (!this.#consumeRecord(chunk, at + FRAME_SIZE, size)) return 0;
      at += total;
      this.#recordOffset = this.#offset;
      this.#offset += total;
    }
    return at === 0 ? 0 : this.#chunkBytes;
  }

  /** @returns false for a record that is incomplete or corrupt. */
  #consumeRecord(chunk: Uint8Array, start: number, size: number): boolean {
    const record = this.#record;
    try {
      parseRecord(chunk, start, start + size, record);
    } catch (error) {
      if (error instanceof RaftDecodeError) return false;
      throw error;
    }
    if (record.type === RecordType.Crc) {
      // A different checksum means that records at the end of the previous segment were unreadable.
      if (this.#crc !== 0 && this.#crc !== record.crc) return false;
      this.#crc = record.crc;
      return true;
    }
    const crc = updateCrc32c(this.#crc, chunk, record.dataStart, record.dataEnd);
    if (crc !== record.crc) return false;
    this.#crc = crc;
    const data = chunk.subarray(record.dataStart, record.dataEnd);
    if (record.type === RecordType.Entry) this.#append(decodeEntry(data));
    else if (record.type === RecordType.HardState) this.#commit(decodeHardState(data).commit);
    else if (record.type === RecordType.Snapshot) this.#snapshot(decodeWalSnapshot(data));
    return true;
  }

  #append(entry: Entry): void {
    const pending = this.#pending;
    this.#lastIndex = entry.index;
    while (pending.length > 0 && pending[pending.length - 1].index >= entry.index) pending.pop();
    if (entry.index >= this.#from) pending.push({ ...entry, data: copyBytes(entry.data) });
  }

  #commit(index: number): void {
    const count = this.#pending.findLastIndex((entry) => entry.index <= index) + 1;
    for (const entry of this.#pending.splice(0, count)) {
      this.#committed.push(entry);
      this.#committedBytes += weightOf(entry);
    }
  }

  #isPending({ index, term }: LogPosition): boolean {
    return this.#pending.some((entry) => entry.index === index && entry.term === term);
  }

  #snapshot({ index, term }: LogPosition): void {
    this.#snapshotIndex = Math.max(this.#snapshotIndex, index);
    if (this.#pending.length === 0 || index < this.#pending[0].index) return;
    if (this.#isPending({ index, term })) this.#commit(index);
    else this.#pending = [];
  }
}

/** Includes the cost of the object, so that small entries are bounded too. */
function weightOf({ data }: Entry): number {
  return data.length + 128;
}
