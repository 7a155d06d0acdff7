/**
 * Copies the database out of a snapshot file. `snapshot save` appends the SHA-256 of the database, so the file size is
 * 32 modulo 512. A plain copy of `member/snap/db` has no digest.
 */
import { createHash } from "node:crypto";
import { equalBytes } from "../../base/bytes.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { describeFailure, describingFailure } from "../../platform/file-error.ts";

export const digestSize = 32;
/** Smallest sector of a disk; page sizes are multiples of it. */
const sectorSize = 512;
const chunkSize = 1 << 20;

/** Whether a file of `size` bytes ends in a digest. */
export function hasDigest(size: number): boolean {
  return size % sectorSize === digestSize;
}

/**
 * Writes the database in `source` to the new file `target`, without fsync.
 *
 * @throws {Error} with etcd's text if the digest is missing or wrong (unless `skipHashCheck`), or on a disk error.
 */
export async function copySnapshot(
  disk: Disk,
  source: string,
  target: string,
  { skipHashCheck }: { readonly skipHashCheck: boolean },
): Promise<void> {
  const from = describingFailure("open", source, () => disk.open(source, "read"));
  try {
    const size = from.size();
    if (size < digestSize) throw new Error(`seek ${source}: invalid argument`);
    if (isEncrypted(from)) {
      throw new Error(
        `${source} is encrypted with age: decrypt it first (age -d -i KEY -o plain.db FILE), or use quorate restore --identity-file`,
      );
    }
    if (!hasDigest(size) && !skipHashCheck) throw new Error("snapshot missing hash but --skip-hash-check=false");
    const length = hasDigest(size) ? size - digestSize : size;
    const to = disk.open(target, "createNew");
    try {
      const digest = await copy(from, to, length);
      if (hasDigest(size) && !skipHashCheck) checkDigest(from, length, digest);
    } catch (error) {
      throw describeFailure("write", target, error);
    } finally {
      to.close();
    }
  } finally {
    from.close();
  }
}

function isEncrypted(file: DiskFile): boolean {
  const start = Buffer.alloc(digestSize);
  file.readSync(start, 0);
  return /^(age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE)/.test(start.toString("latin1"));
}

/** Copies `[0, length)`, reading each chunk while the previous one is being written. @returns the SHA-256. */
async function copy(from: DiskFile, to: DiskFile, length: number): Promise<Uint8Array> {
  const hash = createHash("sha256");
  const buffers = [new Uint8Array(chunkSize), new Uint8Array(chunkSize)];
  let writing: Promise<void> = Promise.resolve();
  for (let position = 0, bufferIndex = 0; position < length; bufferIndex = 1 - bufferIndex) {
    const chunk = buffers[bufferIndex].subarray(0, Math.min(chunkSize, length - position));
    const count = await from.read(chunk, position);
    if (count < chunk.length) throw new Error(`read ${from.path}: unexpected EOF`);
    hash.update(chunk);
    await writing;
    writing = to.write(chunk, position);
    // Awaited in the next iteration; a failure before then must not count as unhandled.
    writing.catch(() => undefined);
    position += count;
  }
  await writing;
  return hash.digest();
}

function checkDigest(from: DiskFile, position: number, actual: Uint8Array): void {
  const expected = new Uint8Array(digestSize);
  from.readSync(expected, position);
  if (equalBytes(expected, actual)) return;
  throw new Error(`expected sha256 [${expected.join(" ")}], got [${actual.join(" ")}]`);
}
