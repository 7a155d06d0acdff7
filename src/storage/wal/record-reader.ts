/**
 * Reads the records of consecutive segments as one stream and checks their checksums. Synchronous: it runs at startup
 * and in tools. A window slides over the file, so that memory stays small whatever the size of a segment.
 *
 * The end of the stream is classified as follows. A zero length field, or the end of a file at a record boundary, is
 * the end of that segment. A record that does not fit the file, that ends in the middle of a field, or (in the last
 * segment) is invalid and contains a sector of zeros, is a write interrupted by a crash: `torn`. Everything else is corruption.
 *
 * No checksum covers a length field, and a corrupt one can resemble any of these endings. A record also encodes its own
 * size, however. If it is valid at that size, the length field is corrupt and no crash caused it.
 */
import { CorruptionError } from "../../base/corruption.ts";
import { updateCrc32c } from "../../base/crc32c.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { RaftDecodeError } from "../../wire/raft/reader.ts";
import { decodeAsEtcd, isWellFormedRecord, sizeFromHeader } from "./invalid-record.ts";
import {
  FRAME_SIZE,
  isEndMark,
  isTorn,
  paddingOf,
  parseRecord,
  readFrame,
  RECORD_HEAD_SIZE_MAX,
  RecordType,
  type RecordView,
  SECTOR_SIZE,
} from "./record.ts";

/** Bytes read at a time; the window grows for a record that is longer. */
const WINDOW_SIZE = 1 << 20;

/** Names no remedy, because that depends on the cluster; see repair/self-repair.ts. */
export const CORRUPT_ADVICE = "the WAL of this member is corrupt and cannot be used";

export class RecordReader {
  /** The current record. `data` gives its bytes. */
  readonly record: RecordView = { type: 0, crc: 0, dataStart: 0, dataEnd: 0 };
  /** Why {@link next} returned false. */
  ending: "end" | "torn" = "end";
  /** Running checksum. At the end, the next record written must continue from it. */
  crc = 0;
  /** Offset in the current file after the last valid record. */
  lastValidOffset = 0;

  readonly #disk: Disk;
  readonly #paths: readonly string[];
  #fileIndex = -1;
  #isDone = false;
  #file: DiskFile | undefined;
  #fileSize = 0;
  #window: Uint8Array = new Uint8Array(WINDOW_SIZE);
  /** `[#start, #end)` of the window holds the bytes of the file from `lastValidOffset` on. */
  #start = 0;
  #end = 0;

  constructor(disk: Disk, paths: readonly string[]) {
    this.#disk = disk;
    this.#paths = paths;
  }

  /** File of the current record. */
  get path(): string {
    return this.#paths[Math.max(0, this.#fileIndex)];
  }

  /** Data of the current record; a view until the next call of {@link next}. */
  get data(): Uint8Array {
    return this.#window.subarray(this.record.dataStart, this.record.dataEnd);
  }

  /**
   * Moves to the next record; false at the end.
   *
   * @throws {CorruptionError} on a wrong checksum or bytes that are not a record.
   */
  next(): boolean {
    if (this.#isDone) return false;
    for (;;) {
      if (this.#file === undefined && !this.#openNext()) return this.#stop("end");
      const available = this.#fill(FRAME_SIZE);
      if (available === 0 || (available >= FRAME_SIZE && isEndMark(this.#window, this.#start))) {
        // If the length field ends at a sector boundary, a crash can lose it while its record reaches the disk.
        if ((this.lastValidOffset + FRAME_SIZE) % SECTOR_SIZE !== 0) this.#checkLength();
        if (this.#fileIndex === this.#paths.length - 1) return this.#stop("end");
        this.#closeFile();
      } else if (available < FRAME_SIZE) return this.#stop("torn");
      else return this.#read();
    }
  }

  close(): void {
    this.#isDone = true;
    this.#closeFile();
  }

  #read(): boolean {
    const { size, padding } = readFrame(this.#window, this.#start);
    const total = FRAME_SIZE + size + padding;
    if (total % FRAME_SIZE !== 0) this.#checkLength();
    const fits = this.#has(total);
    if (!fits || !this.#takeRecord(size)) {
      this.#checkLength();
      return fits ? this.#stopAtInvalidRecord(size, total) : this.#stop("torn");
    }
    this.#start += total;
    this.lastValidOffset += total;
    return true;
  }

  /** Whether the `size` bytes after the length field are a valid record, which then becomes the current record. */
  #takeRecord(size: number): boolean {
    const start = this.#start + FRAME_SIZE;
    try {
      parseRecord(this.#window, start, start + size, this.record);
    } catch (error) {
      if (error instanceof RaftDecodeError) return false;
      throw error;
    }
    return this.#checkCrc();
  }

  /**
   * Checks a length field that does not delimit a valid record. For the last entry this ends the WAL, as in etcd.
   *
   * @throws {CorruptionError} if the record is valid at its own encoded size and entries follow it.
   */
  #checkLength(): void {
    this.#fill(FRAME_SIZE + RECORD_HEAD_SIZE_MAX);
    const size = sizeFromHeader(this.#window, this.#start + FRAME_SIZE, this.#end);
    if (size === undefined || !this.#hasEntryFrom(FRAME_SIZE + size + paddingOf(size))) return;
    if (this.#takeRecord(size)) throw this.corruption("wal: the length field does not match its record");
  }

  /** Handles an invalid record at the current offset. @throws {CorruptionError} unless it is a torn write. */
  #stopAtInvalidRecord(size: number, total: number): false {
    const start = this.#start + FRAME_SIZE;
    const decoded = decodeAsEtcd(this.#window, start, start + size);
    // The first record of a segment is fsynced before the segment gets its final name: it cannot be torn.
    const canBeTorn = decoded.kind !== "complete" || decoded.type !== BigInt(RecordType.Crc);
    if (canBeTorn && this.#isTorn(start, this.#start + total)) return this.#stop("torn");
    // etcd discards everything after such a record. If more records follow, this was no crash, and they must not be
    // lost.
    if (decoded.kind === "truncated" && this.#recordAt(total) === undefined) return this.#stop("torn");
    throw this.corruption(decoded.kind === "invalid" ? `not a WAL record: ${decoded.reason}` : "wal: crc mismatch");
  }

  /** Whether there is an entry among the complete records that begin `distance` bytes from here. */
  #hasEntryFrom(distance: number): boolean {
    let found = this.#recordAt(distance);
    while (found !== undefined && found.type !== RecordType.Entry) found = this.#recordAt(found.end);
    return found !== undefined;
  }

  /** The type of the complete record that begins `distance` bytes from here, if any, and the distance to its end. */
  #recordAt(distance: number): { type: number; end: number } | undefined {
    const frameEnd = distance + FRAME_SIZE;
    if (!this.#has(frameEnd)) return undefined;
    const { size, padding } = readFrame(this.#window, this.#start + distance);
    const end = frameEnd + size + padding;
    if (!this.#has(end)) return undefined;
    const start = this.#start + frameEnd;
    return isWellFormedRecord(this.#window, start, start + size) ? { type: this.#window[start + 1], end } : undefined;
  }

  /** A CRC record states the running checksum. A reader that starts in a later segment, with 0, adopts it. */
  #checkCrc(): boolean {
    const { type, crc, dataStart, dataEnd } = this.record;
    if (type !== RecordType.Crc) {
      const sum = updateCrc32c(this.crc, this.#window, dataStart, dataEnd);
      // Keep the sum only if it matches, because writing resumes from the sum before a torn record.
      if (sum !== crc) return false;
      this.crc = sum;
      return true;
    }
    if (this.crc !== 0 && this.crc !== crc) return false;
    this.crc = crc;
    return true;
  }

  /** An error at the current record (or the one that {@link next} fails to read). */
  corruption(what: string): CorruptionError {
    return new CorruptionError({ path: this.path, offset: this.lastValidOffset }, what, CORRUPT_ADVICE);
  }

  #isTorn(start: number, end: number): boolean {
    return (
      this.#fileIndex === this.#paths.length - 1 && isTorn(this.#window, start, end, this.lastValidOffset + FRAME_SIZE)
    );
  }

  #stop(ending: "end" | "torn"): false {
    this.ending = ending;
    this.close();
    return false;
  }

  #openNext(): boolean {
    if (this.#fileIndex + 1 >= this.#paths.length) return false;
    this.#fileIndex += 1;
    this.#file = this.#disk.open(this.#paths[this.#fileIndex], "read");
    this.#fileSize = this.#file.size();
    this.lastValidOffset = 0;
    this.#start = 0;
    this.#end = 0;
    return true;
  }

  #closeFile(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  /** Whether the file has `count` bytes from here on. If so, they are loaded into the window. */
  #has(count: number): boolean {
    return count <= this.#fileSize - this.lastValidOffset && this.#fill(count) >= count;
  }

  /** Brings at least `count` bytes into the window if the file has them; returns how many are there. */
  #fill(count: number): number {
    if (this.#end - this.#start >= count) return this.#end - this.#start;
    this.#window.copyWithin(0, this.#start, this.#end);
    this.#end -= this.#start;
    this.#start = 0;
    if (count > this.#window.length) {
      const grown = new Uint8Array(Math.max(count, 2 * this.#window.length));
      grown.set(this.#window.subarray(0, this.#end));
      this.#window = grown;
    }
    const rest = this.#window.subarray(this.#end);
    this.#end += this.#file?.readSync(rest, this.lastValidOffset + this.#end) ?? 0;
    return this.#end;
  }
}
