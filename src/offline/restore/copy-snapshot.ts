/** Copies the database out of a snapshot file or a copy of `member/snap/db`. Either may be compressed. */
import { createHash, type Hash } from "node:crypto";
import { dirname } from "node:path";
import { equalBytes } from "../../base/bytes.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { describeFailure, describingFailure } from "../../platform/file-error.ts";
import { Writeback } from "../../platform/writeback.ts";
import { digestSize, hasDigest } from "../../wire/snapshot-digest.ts";
import { formatOfFile, type GivenFile } from "../unpack/file-format.ts";

const chunkSize = 4 << 20;

export interface CopyOptions {
  readonly skipHashCheck: boolean;
  /** The original, if `source` is a downloaded or decrypted copy. */
  readonly given?: GivenFile | undefined;
}

/**
 * Writes the database in `source` to the new file `target`, without the final fsync. After a failure the caller removes `target`.
 *
 * @throws {Error} with etcd's text if the digest is missing or wrong (unless `skipHashCheck`), or on a disk error.
 */
export async function copySnapshot(
  disk: Disk,
  source: string,
  target: string,
  { skipHashCheck, given = { name: source } }: CopyOptions,
): Promise<void> {
  const from = describingFailure("open", source, () => disk.open(source, "read"));
  try {
    const format = describingFailure("read", source, () => formatOfFile(from));
    if (format === undefined && from.size() < digestSize) throw new Error(`seek ${source}: invalid argument`);
    if (format === "age") {
      throw new Error(
        `${source} is encrypted with age: decrypt it first (age -d -i KEY -o plain.db FILE), or use quorate restore --identity-file`,
      );
    }
    const to = disk.open(target, "createNew", 0o600);
    try {
      if (format !== undefined) await unpack(disk, from, given, to);
      await extractDatabase(format === undefined ? from : to, to, skipHashCheck);
    } catch (error) {
      throw describeFailure("write", target, error);
    } finally {
      to.close();
    }
  } finally {
    from.close();
  }
}

/** Checks the digest of an uncompressed snapshot. @throws {Error} as {@link copySnapshot}. */
export async function checkSnapshot(disk: Disk, path: string): Promise<void> {
  const file = describingFailure("open", path, () => disk.open(path, "read"));
  try {
    if (!hasDigest(file.size())) throw new Error("snapshot missing hash but --skip-hash-check=false");
    const [length, hash] = [file.size() - digestSize, createHash("sha256")];
    await copy(file, undefined, length, hash);
    checkDigest(file, length, hash.digest());
  } finally {
    file.close();
  }
}

async function unpack(disk: Disk, source: DiskFile, given: GivenFile, file: DiskFile): Promise<void> {
  const { unpackSnapshot } = await import("../unpack/unpack.ts");
  const directory = dirname(file.path);
  const freeBytes = (await disk.volume(directory))?.freeBytes ?? Infinity;
  await unpackSnapshot(source, given, { file, directory, freeBytes, spaceAdvice: "choose a larger disk" });
}

/** Checks the digest, and leaves the database without it in `to`, which may be `from` itself. */
async function extractDatabase(from: DiskFile, to: DiskFile, skipHashCheck: boolean): Promise<void> {
  const size = from.size();
  if (!hasDigest(size) && !skipHashCheck) throw new Error("snapshot missing hash but --skip-hash-check=false");
  const length = hasDigest(size) ? size - digestSize : size;
  const hash = skipHashCheck ? undefined : createHash("sha256");
  await copy(from, to === from ? undefined : to, length, hash);
  if (hash !== undefined) checkDigest(from, length, hash.digest());
  if (to === from) to.truncate(length);
}

/**
 * Copies `[0, length)`, hashing each chunk while it is being written and the next chunk is being read.
 *
 * @param to - undefined: only hashes.
 */
async function copy(from: DiskFile, to: DiskFile | undefined, length: number, hash: Hash | undefined): Promise<void> {
  const writeback = new Writeback();
  const read = async (buffer: Uint8Array, position: number): Promise<Uint8Array> => {
    const target = buffer.subarray(0, length - position);
    if (target.length > 0 && (await from.read(target, position)) < target.length)
      throw new Error(`read ${from.path}: unexpected EOF`);
    return target;
  };
  let spare: Uint8Array = new Uint8Array(Math.min(chunkSize, length));
  let chunk = await read(new Uint8Array(spare.length), 0);
  try {
    for (let position = 0; position < length; position += chunkSize) {
      const calls = [Promise.resolve(to?.write(chunk, position)), read(spare, position + chunk.length)] as const;
      hash?.update(chunk);
      // Neither call may be in flight when a failure closes the files.
      const [, next] = await Promise.allSettled(calls).then(() => Promise.all(calls));
      if (to !== undefined) writeback.wrote(to, chunk.length);
      [chunk, spare] = [next, chunk];
    }
  } finally {
    await writeback.finish();
  }
}

function checkDigest(from: DiskFile, position: number, actual: Uint8Array): void {
  const expected = new Uint8Array(digestSize);
  from.readSync(expected, position);
  if (equalBytes(expected, actual)) return;
  throw new Error(`expected sha256 [${expected.join(" ")}], got [${actual.join(" ")}]`);
}
