/** Detects that an open file was moved, deleted or replaced, as by a restore into the directory of a running member. */
import { equalBytes } from "../base/bytes.ts";
import { type Disk, DiskError, type DiskFile } from "./disk.ts";

/** Whether a path still leads to an open file. `remounted`: it leads to another device, so to this file on a new mount or to a copy. */
export type FileLocation = "inPlace" | "displaced" | "remounted" | "unknown";

interface ByteRange {
  readonly start: number;
  readonly end: number;
}

export interface LocatedFile {
  readonly file: DiskFile;
  readonly path: string;
  /** Bytes that identify the current state of the file. If they change meanwhile, the result is `unknown`. */
  readonly sample: ByteRange;
  /** Permits the result `remounted`. Nothing is then read from the other device, so its cache does not become stale. */
  readonly reportsRemount?: boolean;
}

export class DisplacedFileError extends DiskError {
  constructor(path: string) {
    super("ESTALE", path, `${path} was moved, deleted or replaced while the member was running`);
  }
}

/** Whether a write failed because its file or directory is no longer at its path. */
export function isDisplacement(error: unknown): error is DiskError {
  return error instanceof DisplacedFileError || (error instanceof DiskError && error.code === "ENOENT");
}

/**
 * Some network and FUSE file systems have unstable inode numbers. Another inode at the path therefore proves nothing, unless
 * the open file is deleted or the contents differ.
 *
 * @throws {DiskError}
 */
export async function locateFile(
  disk: Disk,
  { file, path, sample, reportsRemount = false }: LocatedFile,
): Promise<FileLocation> {
  const status = await file.linkStatus(path, true);
  if (status === "only" || status === "shared") return "inPlace";
  if (status === "deleted" || (await disk.statAsync(path)) === undefined) return "displaced";
  const named = await disk.openAsync(path, "read");
  try {
    if (reportsRemount && (await named.statAsync()).device !== (await file.statAsync()).device) return "remounted";
    const own = await readRange(file, sample);
    if (equalBytes(own, await readRange(named, sample))) return "unknown";
    return equalBytes(own, await readRange(file, sample)) ? "displaced" : "unknown";
  } finally {
    await named.closeAsync();
  }
}

/**
 * {@link locateFile} for a file that is in use. A failed call proves nothing.
 *
 * @param isCurrent - false once the owner has begun to close or replace the file.
 */
export async function locateFileInUse(
  disk: Disk,
  target: LocatedFile,
  isCurrent: () => boolean,
): Promise<FileLocation> {
  try {
    const location = await locateFile(disk, target);
    return isCurrent() ? location : "unknown";
  } catch (error) {
    if (error instanceof DiskError || !isCurrent()) return "unknown";
    throw error;
  }
}

export async function readRange(file: DiskFile, { start, end }: ByteRange): Promise<Uint8Array> {
  const bytes = new Uint8Array(end - start);
  return bytes.subarray(0, await file.read(bytes, start));
}
