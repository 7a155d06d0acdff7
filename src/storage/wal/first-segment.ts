/**
 * The first segment of a new WAL: a CRC record of 0, the metadata, and the snapshot record of index 0. It gets its
 * final name only when it is complete.
 */
import { dirname, join } from "node:path";
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { RecordType } from "./record.ts";
import { type SegmentName, segmentName, TEMPORARY_NAME } from "./segment.ts";
import { encodeWalSnapshot } from "./wal-snapshot.ts";

export interface FirstSegment {
  readonly file: DiskFile;
  readonly segment: SegmentName;
  /** The end offset of its records. */
  readonly offset: number;
  readonly crc: number;
}

/** Durable when the promise resolves. @param directory - must exist. */
export async function makeFirstSegment(
  disk: Disk,
  directory: string,
  metadata: Uint8Array,
  segmentSize: number,
): Promise<FirstSegment> {
  const segment = segmentName(0, 0);
  const [path, temporary] = [join(directory, segment.name), join(directory, TEMPORARY_NAME)];
  const file = disk.open(temporary, "create");
  try {
    file.truncate(0);
    file.truncate(segmentSize);
    const encoder = new RecordEncoder(new Uint8Array(1024), 0);
    encoder.addCrc();
    encoder.add(RecordType.Metadata, metadata);
    encoder.add(RecordType.Snapshot, encodeWalSnapshot({ index: 0, term: 0 }));
    await file.write(encoder.buffer.subarray(0, encoder.length), 0);
    await file.datasync();
    // Persist the directory's own entry first, so that a complete WAL cannot be lost with it.
    await syncParent(disk, directory);
    disk.rename(temporary, path);
    await disk.syncDirectory(directory);
    // Reopen under the final name, which error messages report.
    return { file: disk.open(path, "write"), segment, offset: encoder.length, crc: encoder.crc };
  } finally {
    file.close();
  }
}

/**
 * Makes a directory's entry durable. The parent of a dedicated volume may belong to another user, who is then
 * responsible for it.
 */
async function syncParent(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.syncDirectory(dirname(directory));
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== "EACCES") throw error;
  }
}
