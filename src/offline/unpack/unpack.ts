/**
 * Unpacks a snapshot from zip, gzip or zstd, with bounded memory.
 *
 * The compression ratio cannot be limited, because a database of mostly free pages is nearly all zeros. Instead the
 * content must start as a database, whose meta page states its size. That size must fit on the disk before anything is
 * written, and the content may exceed it only by {@link tailBytesMax}.
 */
import { createGunzip, createZstdDecompress } from "node:zlib";
import { messageOf } from "../../base/errors.ts";
import { humanSize } from "../../base/human-size.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";
import { chunkBytes, type Chunks, readRange, takeStart, transformed } from "./chunks.ts";
import { databaseSize, metaPagesBytes } from "./database-size.ts";
import { formatOf, formatOfFile, type GivenFile, isUnpackable, UnpackError, unsupportedFormat } from "./file-format.ts";
import { readZippedSnapshot } from "./zip.ts";

/** A snapshot ends in a 32-byte digest, and bbolt allocates 16 MiB ahead in a member's database file. */
const tailBytesMax = 32 << 20;
/** A member may use the same disk, so a tenth of the size stays free. */
const spaceFactor = 1.1;

export interface UnpackTarget {
  /** Empty. After a failure the caller removes it. */
  readonly file: DiskFile;
  readonly freeBytes: number;
  /** For messages: where the file is, and how to choose another place. */
  readonly directory: string;
  readonly spaceAdvice: string;
}

/**
 * Writes the snapshot or database file that `source` contains, without fsync.
 *
 * @throws {UnpackError} also for any format but zip, gzip and zstd, with the command that unpacks it.
 */
export async function unpackSnapshot(source: DiskFile, given: GivenFile, target: UnpackTarget): Promise<void> {
  const format = formatOfFile(source);
  if (format === undefined) throw new UnpackError(given, "is not compressed");
  if (!isUnpackable(format)) throw unsupportedFormat(given, [format]);
  const kind = format === "zip" ? "zip archive" : `${format} file`;
  const chunks = format === "zip" ? readZippedSnapshot(source, given) : decompress(source, format);
  try {
    const start = await takeStart(chunks, metaPagesBytes);
    const inner = formatOf(start);
    if (inner !== undefined) throw unsupportedFormat(given, [format, inner]);
    const size = databaseSize(start);
    if (size === undefined)
      throw new UnpackError(given, `is a ${kind} with no etcd snapshot in it`, { isOtherData: true });
    if (size * spaceFactor > target.freeBytes) {
      throw new UnpackError(
        given,
        `is a ${kind} with a database of ${humanSize(size)}, and there is not enough disk space to unpack it: ` +
          `${target.directory} has ${humanSize(target.freeBytes)} free; ${target.spaceAdvice}`,
      );
    }
    await target.file.write(start, 0);
    let position = start.length;
    for await (const chunk of chunks) {
      if (position + chunk.length > size + tailBytesMax) {
        const limit = `${humanSize(size + tailBytesMax)}, the limit for its database of ${humanSize(size)}`;
        throw new UnpackError(given, `is a ${kind} that expands to more than ${limit}`);
      }
      await target.file.write(chunk, position);
      position += chunk.length;
    }
    if (position < size) throw new Error(`it holds ${position} bytes of a database of ${size}`);
  } catch (cause) {
    if (cause instanceof UnpackError) throw cause;
    const problem =
      cause instanceof DiskError
        ? `is a ${kind} that cannot be unpacked in ${target.directory}`
        : `is a corrupt or truncated ${kind}`;
    throw new UnpackError(given, `${problem}: ${messageOf(cause)}`, { cause });
  } finally {
    await chunks.return();
  }
}

/** zlib joins several members or frames, and checks the checksum of each. It rejects a zstd window above 128 MiB. */
function decompress(file: DiskFile, format: "gzip" | "zstd"): Chunks {
  const create = format === "gzip" ? createGunzip : createZstdDecompress;
  return transformed(readRange(file, 0, file.size()), create({ chunkSize: chunkBytes }));
}
