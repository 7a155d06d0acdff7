/** Writes WAL batches to segment files. See docs/decisions/0002-wal-preallocation.md for the zeros written ahead. */
import { join } from "node:path";
import { equalBytes } from "../../base/bytes.ts";
import { formatDuration } from "../../base/duration.ts";
import { type Failpoint, failpointsOff } from "../../base/failpoints.ts";
import type { Disk, DiskFile, DurableWrite } from "../../platform/disk.ts";
import { DisplacedFileError, type FileLocation, locateFileInUse, readRange } from "../../platform/file-location.ts";
import { notSameFile, PROBE_BYTES, reopenIfSame } from "../../platform/remount.ts";
import { BandwidthDetector } from "./bandwidth-detector.ts";
import { type SegmentName, TEMPORARY_NAME } from "./segment.ts";
import type { WalOptions } from "./wal-options.ts";

/** etcd warns about an fsync that takes longer. */
const SLOW_SYNC_MS = 1000;
/** Zeros written ahead of the records at a time. */
const ZEROS_SIZE = 512 << 10;
/** The last bytes written identify a segment. */
const SAMPLE_SIZE = 4096;
/** A reader stops at the zeros that follow the last record, and examines fewer bytes than this. */
const END_MARK_SIZE = 64;

/** Records that go to the disk in one write. */
export interface SegmentBatch {
  readonly bytes: Uint8Array;
  readonly length: number;
  /** The segment that these bytes begin; undefined if they continue the current one. */
  readonly begins: SegmentName | undefined;
  /** These bytes complete the segment, which is truncated to their end before the fsync. */
  readonly isLast: boolean;
}

export interface SegmentWriterParts {
  readonly disk: Disk;
  readonly directory: string;
  readonly options: WalOptions;
  readonly segmentSize: number;
  /** The segment that is being filled, and the end offset of its records. */
  readonly file: DiskFile;
  readonly offset: number;
}

export class SegmentWriter {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #options: WalOptions;
  readonly #segmentSize: number;
  readonly #bandwidth = new BandwidthDetector();
  #file: DiskFile;
  /** The final path of the segment. Undefined during a cut and after closing. */
  #finalPath: string | undefined;
  /** The end offset of the completed writes. */
  #offset: number;
  /** The end offset of the zeros written ahead. */
  #zeroedTo: number;

  constructor({ disk, directory, options, segmentSize, file, offset }: SegmentWriterParts) {
    this.#disk = disk;
    this.#directory = directory;
    this.#options = options;
    this.#segmentSize = segmentSize;
    this.#file = file;
    this.#finalPath = file.path;
    this.#offset = offset;
    this.#zeroedTo = offset;
  }

  /** Path of the current segment. */
  get path(): string {
    return this.#file.path;
  }

  close(): Promise<void> {
    this.#finalPath = undefined;
    return this.#file.closeAsync();
  }

  /** Whether the current segment is still in the directory. */
  async locate(reportsRemount = false): Promise<FileLocation> {
    const path = this.#finalPath;
    if (path === undefined) return "unknown";
    const sample = { start: Math.max(0, this.#offset - SAMPLE_SIZE), end: this.#offset };
    return locateFileInUse(
      this.#disk,
      { file: this.#file, path, sample, reportsRemount },
      () => path === this.#finalPath,
    );
  }

  /** Continues the segment on a new mount. No write may run meanwhile. @throws {DiskError} unless it is the same, unchanged file. */
  async reopen(): Promise<void> {
    const [disk, file, offset, path] = [this.#disk, this.#file, this.#offset, this.#finalPath];
    if (path === undefined) return;
    if (await disk.hasRecordLock(path)) throw notSameFile(path, "is locked by another process");
    // Before the probe, which would overwrite the records of a process that has continued the segment.
    const start = Math.max(0, offset - SAMPLE_SIZE);
    const named = await disk.openAsync(path, "read");
    let tail: Uint8Array;
    try {
      tail = await readRange(named, { start, end: offset + END_MARK_SIZE });
    } finally {
      await named.closeAsync();
    }
    const hasOwnRecords = equalBytes(tail.subarray(0, offset - start), await readRange(file, { start, end: offset }));
    if (!hasOwnRecords || tail.subarray(offset - start).some((byte) => byte !== 0))
      throw notSameFile(path, "does not end with this member's last record");
    const probeAt = Math.max(this.#segmentSize - PROBE_BYTES, offset + END_MARK_SIZE);
    await reopenIfSame({ disk, clock: this.#options.clock }, { file, path, probeAt });
  }

  /** Resolves when the batch is durable. */
  async write(batch: SegmentBatch): Promise<void> {
    if (batch.begins !== undefined) await this.#beginSegment();
    const position = this.#offset;
    const end = position + batch.length;
    if (batch.isLast) await this.#file.truncateAsync(end);
    // Another batch of this size would pass the zeros, so they would only add to the bytes written.
    const isLarge = batch.length >= ZEROS_SIZE;
    const zeros = batch.isLast || isLarge || this.#bandwidth.isLimited ? 0 : this.#extendZeros(end);
    const write = { source: batch.bytes.subarray(0, batch.length), position, zeros };
    await (this.#options.noSync === true ? this.#writeWithoutSync(write) : this.#writeDurably(write));
    this.#offset = end;
    if (batch.begins !== undefined) await this.#renameSegment(batch.begins);
    this.#options.observer?.written(batch.length);
  }

  /** @returns the number of zeros to write after the records: none until the records pass the zeros written earlier. */
  #extendZeros(end: number): number {
    if (end <= this.#zeroedTo) return 0;
    const zeros = Math.max(0, Math.min(ZEROS_SIZE, this.#segmentSize - end));
    this.#zeroedTo = end + zeros;
    return zeros;
  }

  async #writeDurably(write: DurableWrite): Promise<void> {
    const { observer, failpoints = failpointsOff } = this.#options;
    const beforeMs = failpoints.walBeforeSync === undefined ? 0 : await this.#passFailpoint(failpoints.walBeforeSync);
    const { writeMs, syncMs } = await this.#file.writeDurably(write);
    const afterMs = failpoints.walAfterSync === undefined ? 0 : await this.#passFailpoint(failpoints.walAfterSync);
    this.#bandwidth.record(write.source.length, writeMs + syncMs);
    observer?.wrote(writeMs);
    this.#recordSync(beforeMs + syncMs + afterMs);
  }

  async #writeWithoutSync({ source, position }: DurableWrite): Promise<void> {
    const { clock, observer } = this.#options;
    const startedMs = clock.monotonic();
    await this.#file.write(source, position);
    observer?.wrote(clock.monotonic() - startedMs);
  }

  /** @returns how long the failpoint slept, which counts as fsync time. */
  async #passFailpoint(failpoint: Failpoint): Promise<number> {
    const { clock } = this.#options;
    const startedMs = clock.monotonic();
    await failpoint.pass();
    return clock.monotonic() - startedMs;
  }

  #recordSync(tookMs: number): void {
    const { log, observer } = this.#options;
    observer?.synced(tookMs);
    if (tookMs > SLOW_SYNC_MS) {
      log.warn("slow fdatasync", {
        took: formatDuration(tookMs),
        "expected-duration": formatDuration(SLOW_SYNC_MS),
      });
    }
  }

  /** Opens the next segment under its temporary name. */
  async #beginSegment(): Promise<void> {
    // The directory may hold a restored member by now.
    if ((await this.locate()) === "displaced") throw new DisplacedFileError(this.#directory);
    await this.close();
    this.#file = await this.#disk.openAsync(join(this.#directory, TEMPORARY_NAME), "create");
    // A crash may have left records in the file.
    await this.#file.truncateAsync(0);
    await this.#file.truncateAsync(this.#segmentSize);
    this.#offset = 0;
    this.#zeroedTo = 0;
  }

  async #renameSegment(segment: SegmentName): Promise<void> {
    const path = join(this.#directory, segment.name);
    await this.#disk.renameAsync(this.#file.path, path);
    this.#finalPath = path;
    if (this.#options.noSync !== true) await this.#disk.syncDirectory(this.#directory);
    this.#options.log.info("created a new WAL segment", { path });
  }
}
