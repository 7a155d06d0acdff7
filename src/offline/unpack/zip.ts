/**
 * Finds the snapshot in a zip archive, by content. k3s and RKE2 write one entry without an extension. RKE writes
 * `/backup/<name>` and `/etc/kubernetes/<name>.rkestate`. Names are only displayed, never used as paths.
 */
import { callbackify } from "node:util";
import { crc32, createInflateRaw } from "node:zlib";
import { type Entry, fromRandomAccessReaderPromise, RandomAccessReader, type ZipFile } from "yauzl";
import { messageOf } from "../../base/errors.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { chunkBytes, type Chunks, readRange, takeStart, transformed } from "./chunks.ts";
import { databaseSize, metaPagesBytes } from "./database-size.ts";
import { type GivenFile, splitZipError, unpackCommand, UnpackError } from "./file-format.ts";

/** The start of every entry is inflated. */
const entriesMax = 1000;
const listedNamesMax = 5;
const deflate = 8;
/** Starts the first part of a split archive. */
const splitMarker = "PK\x07\x08";

/** Yields the snapshot. @throws {Error} at the end, if its size or CRC-32 differs from the archive's directory. */
export async function* readZippedSnapshot(file: DiskFile, given: GivenFile): Chunks {
  const zip = await openZip(file, given);
  const entry = await findSnapshot(file, zip, given);
  let size = 0;
  let checksum = 0;
  for await (const chunk of readEntry(file, zip, entry)) {
    size += chunk.length;
    if (size > entry.uncompressedSize) break;
    checksum = crc32(chunk, checksum);
    yield chunk;
  }
  if (size !== entry.uncompressedSize) throw new Error(`${namesOf([entry])} does not have the recorded size`);
  if (checksum !== entry.crc32) throw new Error(`${namesOf([entry])} does not have the recorded CRC-32`);
}

async function openZip(file: DiskFile, given: GivenFile): Promise<ZipFile> {
  try {
    // With decoding, the library would reject RKE's absolute names.
    const options = { decodeStrings: false, autoClose: false };
    return await fromRandomAccessReaderPromise(new Reader(file), file.size(), options);
  } catch (cause) {
    const start = Buffer.alloc(splitMarker.length);
    await file.read(start, 0);
    const isPart = start.toString("latin1") === splitMarker || messageOf(cause).startsWith("multi-disk");
    throw isPart ? splitZipError(given, { cause }) : cause;
  }
}

async function findSnapshot(file: DiskFile, zip: ZipFile, given: GivenFile): Promise<Entry> {
  const rejected = (problem: string, advice: string, format: "zip" | "7z" = "zip", isOtherData = false): UnpackError =>
    new UnpackError(given, `is a zip archive ${problem}; ${advice}: ${unpackCommand(given, [format])}`, {
      isOtherData,
    });
  const extract = "extract the snapshot first";
  if (zip.entryCount > entriesMax) throw rejected(`with more than ${entriesMax} entries`, extract);
  const snapshots: Entry[] = [];
  const others: Entry[] = [];
  for await (const entry of zip.eachEntry()) {
    if (entry.uncompressedSize === 0) continue;
    // Such an entry may be the snapshot, or a second one.
    if (entry.isEncrypted()) throw rejected("that is encrypted with a password", extract);
    if (!entry.canDecodeFileData())
      throw rejected(`with the unsupported compression method ${entry.compressionMethod}`, extract, "7z");
    const chunks = readEntry(file, zip, entry);
    try {
      (databaseSize(await takeStart(chunks, metaPagesBytes)) === undefined ? others : snapshots).push(entry);
    } finally {
      await chunks.return();
    }
  }
  if (snapshots.length === 1) return snapshots[0];
  if (snapshots.length > 1)
    throw rejected(`with ${snapshots.length} snapshots (${namesOf(snapshots)})`, "extract them, and give one");
  if (others.length === 0)
    throw new UnpackError(given, "is an empty zip archive, with no etcd snapshot", { isOtherData: true });
  throw rejected(
    `with no etcd snapshot, only ${namesOf(others)}`,
    "if one of these contains it, extract it first",
    "zip",
    true,
  );
}

async function* readEntry(file: DiskFile, zip: ZipFile, entry: Entry): Chunks {
  const { fileDataStart } = await zip.readLocalFileHeaderPromise(entry, { minimal: true });
  const stored = readRange(file, fileDataStart, fileDataStart + entry.compressedSize);
  yield* entry.compressionMethod === deflate
    ? transformed(stored, createInflateRaw({ chunkSize: chunkBytes }))
    : stored;
}

function namesOf(entries: readonly Entry[]): string {
  const names = entries
    .slice(0, listedNamesMax)
    .map(({ fileNameRaw }) => JSON.stringify(fileNameRaw.toString("utf8", 0, 200)));
  return [...names, ...(entries.length > listedNamesMax ? ["..."] : [])].join(", ");
}

/** Serves the library's reads of headers. */
class Reader extends RandomAccessReader {
  readonly #file: DiskFile;

  constructor(file: DiskFile) {
    super();
    this.#file = file;
  }

  // oxlint-disable-next-line max-params
  override read(
    buffer: Buffer,
    offset: number,
    length: number,
    position: number,
    done: (error: Error | null) => void,
  ): void {
    callbackify(() => this.#fill(buffer.subarray(offset, offset + length), position))(done);
  }

  async #fill(target: Buffer, position: number): Promise<void> {
    const count = position < this.#file.size() ? await this.#file.read(target, position) : 0;
    if (count < target.length) throw new Error("a header is beyond the end of the file");
  }
}
