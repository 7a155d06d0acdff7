/**
 * Restarts the WAL at a snapshot when the earlier segments cannot be read:
 *
 *     0-1.wal ## │ 1-900.wal │                  the first segment is corrupt
 *     0-1.wal ## │ 1-900.wal │ 2-1250.wal       the new one appears atomically; a start from the snapshot needs no other
 *     0-1.wal.broken, 1-900.wal.broken │ 2-1250.wal
 *
 * The corrupt segments are renamed last, so that while one remains, the next start resumes the reset.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import type { Entry, HardState } from "../../wire/raft/types.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { RecordType } from "./record.ts";
import { listSegments, SEGMENT_SIZE, type SegmentName, segmentName, TEMPORARY_NAME } from "./segment.ts";
import { encodeWalSnapshot, type WalSnapshot } from "./wal-snapshot.ts";

export interface WalReset {
  readonly metadata: Uint8Array;
  /** Its `.snap` file must be durable already. */
  readonly snapshot: WalSnapshot;
  /** The entries after the snapshot. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

/** Adds a segment that begins with the snapshot. Durable when the promise resolves. */
export async function resetWal(disk: Disk, directory: string, reset: WalReset): Promise<SegmentName> {
  const { metadata, snapshot, entries, hardState } = reset;
  const encoder = new RecordEncoder(new Uint8Array(64 << 10), 0);
  encoder.addCrc();
  encoder.add(RecordType.Metadata, metadata);
  encoder.add(RecordType.Snapshot, encodeWalSnapshot(snapshot));
  for (const entry of entries) encoder.addEntry(entry);
  encoder.addHardState(hardState);
  const last = listSegments(disk, directory).at(-1)?.sequence ?? -1;
  const segment = segmentName(last + 1, snapshot.index);
  const temporary = join(directory, TEMPORARY_NAME);
  const file = disk.open(temporary, "create");
  try {
    file.truncate(0);
    file.truncate(Math.max(SEGMENT_SIZE, encoder.length));
    await file.write(encoder.buffer.subarray(0, encoder.length), 0);
    await file.sync();
  } finally {
    file.close();
  }
  disk.rename(temporary, join(directory, segment.name));
  await disk.syncDirectory(directory);
  return segment;
}

/**
 * Renames all segments before `first` to `<name>.broken`, the `corrupt` ones last. Durable when the promise resolves.
 *
 * @returns their new paths.
 */
export async function quarantineSegmentsBefore(
  disk: Disk,
  directory: string,
  first: SegmentName,
  corrupt: readonly SegmentName[],
): Promise<string[]> {
  const isCorrupt = ({ name }: SegmentName): boolean => corrupt.some((segment) => segment.name === name);
  const older = listSegments(disk, directory).filter(({ sequence }) => sequence < first.sequence);
  const paths: string[] = [];
  for (const group of [older.filter((segment) => !isCorrupt(segment)), older.filter(isCorrupt)]) {
    for (const { name } of group) {
      const path = join(directory, `${name}.broken`);
      disk.rename(join(directory, name), path);
      paths.push(path);
    }
    await disk.syncDirectory(directory);
  }
  return paths.sort();
}
