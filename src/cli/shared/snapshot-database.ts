/** Opens a snapshot or database file for reading, also a compressed one. */
import { randomUUID } from "node:crypto";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { runToCompletion } from "../../base/steps.ts";
import { type TemporaryFiles, unlinkedFiles } from "../../offline/inspect/temporary-files.ts";
import { formatOfFile, formatOfPath, type GivenFile } from "../../offline/unpack/file-format.ts";
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";

/** Writes the plain content of an age file to an empty file. */
export type Decrypt = (source: DiskFile, target: DiskFile) => Promise<void>;

/** @param decrypt - without it, an encrypted file is rejected. */
export async function openSnapshotDatabase(disk: Disk, path: string, decrypt?: Decrypt): Promise<BoltDb> {
  let file = disk.open(path, "read");
  const convert = async (write: (source: DiskFile, target: DiskFile) => Promise<void>): Promise<void> => {
    const source = file;
    file = createPlainFile(disk, path);
    await write(source, file).finally(() => source.close());
  };
  try {
    const isDecrypted = decrypt !== undefined && formatOfFile(file) === "age";
    if (isDecrypted) await convert(decrypt);
    if (formatOfFile(file) !== undefined)
      await convert((source, target) => unpack(disk, source, { name: path, isDecrypted }, target));
  } catch (error) {
    file.close();
    throw error;
  }
  return runToCompletion(BoltDb.load(file, file.size(), path, { readOnly: true }));
}

async function unpack(disk: Disk, source: DiskFile, given: GivenFile, file: DiskFile): Promise<void> {
  const { unpackSnapshot } = await import("../../offline/unpack/unpack.ts");
  const directory = dirname(file.path);
  const freeBytes = (await disk.volume(directory))?.freeBytes ?? Infinity;
  await unpackSnapshot(source, given, { file, directory, freeBytes, spaceAdvice: "set TMPDIR to a larger disk" });
}

/** In the temporary directory or, in a container where that is not writable, next to the snapshot unless that is encrypted. */
export function temporaryFilesFor(disk: Disk, snapshotPath: string): TemporaryFiles {
  const isEncrypted = formatOfPath(disk, snapshotPath) === "age";
  return temporaryFilesIn(disk, isEncrypted ? [tmpdir()] : [tmpdir(), dirname(snapshotPath)]);
}

/** In the first of the directories that is writable. */
export function temporaryFilesIn(disk: Disk, [directory, ...others]: readonly string[]): TemporaryFiles {
  return () => {
    try {
      return unlinkedFiles(disk, join(directory, `.quorate-${randomUUID()}`))();
    } catch (error) {
      if (!(error instanceof DiskError) || others.length === 0) throw error;
      return temporaryFilesIn(disk, others)();
    }
  };
}

function createPlainFile(disk: Disk, snapshotPath: string): DiskFile {
  try {
    return temporaryFilesFor(disk, snapshotPath)();
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    const advice = "set TMPDIR to a writable directory";
    throw new Error(`cannot create a file in ${tmpdir()} to unpack the snapshot: ${advice}`, { cause });
  }
}
