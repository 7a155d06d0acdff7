/** Detects that an open file was moved, deleted or replaced, as by a restore into the directory of a running member. */
import { equalBytes } from "../base/bytes.ts";
import type { Disk, DiskFile } from "./disk.ts";

interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/**
 * Some network and FUSE file systems have unstable inode numbers, so a difference counts only if the contents differ too.
 *
 * @param sample - bytes that identify the current state of the file and are not being written.
 * @throws {DiskError}
 */
export async function isAtPath(disk: Disk, file: DiskFile, path: string, sample: ByteRange): Promise<boolean> {
  const status = await file.linkStatus(path);
  if (status === "only" || status === "shared") return true;
  if ((await disk.statAsync(path)) === undefined) return false;
  const named = await disk.openAsync(path, "read");
  try {
    return equalBytes(await readRange(file, sample), await readRange(named, sample));
  } finally {
    await named.closeAsync();
  }
}

async function readRange(file: DiskFile, { start, end }: ByteRange): Promise<Uint8Array> {
  const bytes = new Uint8Array(end - start);
  return bytes.subarray(0, await file.read(bytes, start));
}
