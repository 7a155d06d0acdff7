/**
 * Reproduces the WAL corruption that versions up to 0.1.0 could cause on a busy machine. The WAL writer used an invalid
 * offset, so the kernel wrote at the file position instead: 0 at first, and then the end of the previous such write.
 */
import type { Disk, DiskFile } from "../../src/platform/disk.ts";
import { FRAME_SIZE, isEndMark, readFrame } from "../../src/storage/wal/record.ts";

/**
 * What happened to a batch of records. `placed`: written at its offset. `repeated`: also written at the file position.
 * `misplaced`: written only at the file position. `lost`: never written, because the next batch replaced it in the
 * buffer.
 */
export type Fate = "placed" | "repeated" | "misplaced" | "lost";

export interface Batch {
  readonly fate: Fate;
  /** The number of records; default 2, an entry and a hard state. */
  readonly records?: number;
  /** The number of zero bytes after each copy of the batch. */
  readonly zeros?: number;
}

/**
 * Rewrites a segment batch by batch. Records after the last batch are `placed`. The result ends at the last written
 * byte.
 */
export function rewrite(segment: Uint8Array, batches: Iterable<Batch>): Uint8Array {
  const result = new Uint8Array(segment.length);
  const fates = batches[Symbol.iterator]();
  let filePosition = 0;
  let written = 0;
  for (let start = 0; start < segment.length && !isEndMark(segment, start);) {
    const next = fates.next();
    const { fate, records = 2, zeros = 0 }: Batch = next.done === true ? { fate: "placed" } : next.value;
    const end = endOf(segment, start, records);
    const bytes = segment.subarray(start, end);
    const put = (offset: number): void => {
      result.set(bytes, offset);
      result.fill(0, offset + bytes.length, offset + bytes.length + zeros);
      written = Math.max(written, offset + bytes.length + zeros);
    };
    if (fate === "placed" || fate === "repeated") put(start);
    if (fate === "repeated" || fate === "misplaced") {
      put(filePosition);
      filePosition += bytes.length + zeros;
    }
    start = end;
  }
  return result.subarray(0, written);
}

/** Applies {@link rewrite} to a file. */
export function rewriteFile(disk: Disk, path: string, batches: (records: number) => Iterable<Batch>): void {
  const file = disk.open(path, "write");
  const size = file.size();
  const prefix = readPart(file, prefixBytes);
  const isShort = prefix.subarray(prefixBytes / 2).every((byte) => byte === 0);
  const segment = isShort ? prefix : readPart(file, size);
  file.truncate(0);
  file.writeSync(rewrite(segment, batches(countRecords(segment))), 0);
  file.truncate(size);
  file.syncSync();
  file.close();
}

/** Applies the batches to the last records of a segment; all earlier records are `placed`. */
export function overwrite(disk: Disk, path: string, ...last: readonly Batch[]): void {
  const count = last.reduce((sum, { records = 2 }) => sum + records, 0);
  rewriteFile(disk, path, (records) => [{ fate: "placed", records: records - count }, ...last]);
}

/** Most test WALs are smaller than half of this, so only this prefix needs to be read. */
const prefixBytes = 1 << 20;

function readPart(file: DiskFile, size: number): Uint8Array {
  const bytes = new Uint8Array(Math.min(size, file.size()));
  file.readSync(bytes, 0);
  return bytes;
}

function countRecords(segment: Uint8Array): number {
  let count = 0;
  for (let offset = 0; offset < segment.length && !isEndMark(segment, offset); count++)
    offset = endOf(segment, offset, 1);
  return count;
}

function endOf(segment: Uint8Array, start: number, records: number): number {
  let end = start;
  for (let count = 0; count < records && end < segment.length && !isEndMark(segment, end); count++) {
    const { size, padding } = readFrame(segment, end);
    end += FRAME_SIZE + size + padding;
  }
  return end;
}
