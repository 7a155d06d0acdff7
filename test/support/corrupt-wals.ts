/**
 * Generates WALs with a corrupt tail, as a crash or a bad disk leaves them. A seed gives the same bytes on every
 * machine, so upstream etcd's results can be recorded.
 */
import { CorruptionError } from "../../src/base/corruption.ts";
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { readWal } from "../../src/storage/wal/wal-reader.ts";
import { RecordEncoder } from "../../src/storage/wal/record-encoder.ts";
import { RecordType } from "../../src/storage/wal/record.ts";
import { segmentName } from "../../src/storage/wal/segment.ts";
import { encodeWalSnapshot } from "../../src/storage/wal/wal-snapshot.ts";
import { EntryType } from "../../src/wire/raft/types.ts";

/** Larger than anything that is written to the segment. */
const fileSize = 16 << 10;
const sectorSize = 512;

/** An encoder that holds the header records of a WAL, ready for entries. */
export function beginWal(): RecordEncoder {
  const encoder = new RecordEncoder(new Uint8Array(1024), 0);
  encoder.addCrc();
  encoder.add(RecordType.Metadata, Uint8Array.of(8, 1, 16, 2));
  encoder.add(RecordType.Snapshot, encodeWalSnapshot({ index: 0, term: 0 }));
  return encoder;
}

/** The contents of a WAL's only segment. */
export function generateCorruptWal(seed: number): Uint8Array {
  const random = new SeededRandom(seed);
  const encoder = beginWal();
  const validEntries = 1 + random.below(12);
  for (let index = 1; index <= validEntries; index++) addEntry(encoder, index, random);
  encoder.addHardState({ term: 1, vote: 1n, commit: validEntries });
  const end = encoder.length;
  const bytes = new Uint8Array(fileSize);
  const variant = random.below(5);
  if (variant === 4) {
    // A torn write: some of its sectors did not reach the disk.
    const more = 1 + random.below(3);
    for (let index = 1; index <= more; index++) addEntry(encoder, validEntries + index, random);
    bytes.set(encoder.buffer.subarray(0, encoder.length));
    for (let sector = Math.ceil(end / sectorSize); sector * sectorSize < encoder.length; sector++) {
      if (random.below(2) === 0) bytes.fill(0, sector * sectorSize, (sector + 1) * sectorSize);
    }
    return bytes;
  }
  bytes.set(encoder.buffer.subarray(0, end));
  const garbage = drawGarbage(random, variant);
  bytes.set(garbage, end);
  // Some files end right after the garbage.
  return random.below(4) === 0 ? bytes.subarray(0, end + garbage.length) : bytes;
}

/** The result of reading the WAL at startup: `read` or `repaired` with the number of entries, or `refused`. */
export function outcomeOf(bytes: Uint8Array): string {
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), new VirtualClock(new Scheduler()));
  disk.makeDirectory("/wal");
  const file = disk.open(`/wal/${segmentName(0, 0).name}`, "createNew");
  file.writeSync(bytes, 0);
  file.close();
  try {
    const { contents, tail } = readWal(disk, "/wal", { index: 0, term: 0 }, createStderrLogger("fatal"));
    return `${tail.ending === "torn" ? "repaired" : "read"} ${contents.entries.length}`;
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    return "refused";
  }
}

function addEntry(encoder: RecordEncoder, index: number, random: SeededRandom): void {
  const data = drawBytes(random, random.below(3) === 0 ? 600 + random.below(900) : random.below(60));
  encoder.addEntry({ type: EntryType.Normal, term: 1, index, data });
}

/** Random bytes for `variant` 0; higher variants look increasingly like a record. */
function drawGarbage(random: SeededRandom, variant: number): Uint8Array {
  const size = 1 + random.below(variant === 0 ? 100 : 900);
  const body = drawBytes(random, size);
  if (variant === 0) return body;
  // A run of zeros, which may fill a sector.
  if (random.below(3) === 0) body.fill(0, random.below(size), random.below(size) + random.below(size));
  if (variant >= 2) body.set(Uint8Array.of(8, random.below(7), 16, random.below(128)).subarray(0, size));
  if (variant === 3 && size > 8)
    body.set(Uint8Array.of(random.below(2) === 0 ? 0x1a : random.below(64), size - random.below(12)), 4);
  const padding = -size & 7;
  const garbage = new Uint8Array(8 + size + padding);
  const claimed = random.below(5) === 0 ? random.below(size + 20) : size;
  new DataView(garbage.buffer).setUint32(0, claimed, true);
  if (padding > 0 && random.below(5) > 0) garbage[7] = 0x80 | padding;
  garbage.set(body, 8);
  return garbage;
}

function drawBytes(random: SeededRandom, size: number): Uint8Array {
  return Uint8Array.from({ length: size }, () => random.below(256));
}
