/**
 * Writes a user-named file atomically: as `NAME.part`, which is renamed when complete. An existing regular file is
 * replaced. Anything else at that path is rejected before any work is done.
 */
import { lstatSync, type Stats, statSync, unlinkSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "../../base/errors.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { withCleanup } from "./clean-up.ts";
import { describeFailure, describingFailure } from "../../platform/file-error.ts";

/**
 * Call before starting the work that produces the file.
 *
 * @throws {Error} if the path, after following symlinks, is a device, pipe, socket or directory.
 */
export function checkOutputPath(path: string): void {
  if (path === "") throw new Error("the file name is empty");
  const status = statusOf(path, statSync);
  if (status !== undefined && !status.isFile()) {
    throw new Error(`${path} is ${kindOf(status)}, not a file; it was left unchanged`);
  }
}

/**
 * Calls `write` on a new temporary file, then fsyncs and renames it. A failure removes the temporary file.
 *
 * @param path - a symlink at this path is replaced, not followed, because it may point to an older file.
 * @throws {Error} from `write` or the file system; the previous file at `path` is left intact.
 */
export async function writeNewFile<Value>(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Promise<Value>,
): Promise<Value> {
  const part = `${path}.part`;
  const file = createPart(disk, part);
  const inode = statusOf(part)?.ino;
  // Another process that saves to the same path may have replaced the temporary file, which is then its to finish.
  const isOwnFile = (): boolean => statusOf(part)?.ino === inode;
  const cleanUp = (): void => {
    file.close();
    if (isOwnFile()) unlinkSync(part);
  };
  return withCleanup(cleanUp, async () => {
    const value = await writeAndSync(file, write);
    if (!isOwnFile()) throw new Error(`${part} was replaced by another process`);
    describingFailure("rename", part, () => disk.rename(part, path));
    await disk.syncDirectory(dirname(path));
    return value;
  });
}

async function writeAndSync<Value>(file: DiskFile, write: (file: DiskFile) => Promise<Value>): Promise<Value> {
  try {
    const value = await write(file);
    await file.sync();
    return value;
  } catch (error) {
    throw describeFailure("write", file.path, error);
  }
}

/** True even for a dangling symlink. */
export function pathExists(path: string): boolean {
  return statusOf(path) !== undefined;
}

/** Replaces a temporary file that a killed process left over. @throws {Error} if the path is not a file or symlink. */
function createPart(disk: Disk, part: string): DiskFile {
  const existing = statusOf(part);
  if (existing !== undefined && !existing.isFile() && !existing.isSymbolicLink()) {
    throw new Error(`${part} is ${kindOf(existing)}, not a file; it was left unchanged`);
  }
  try {
    if (existing !== undefined) disk.remove(part);
    return disk.open(part, "createNew", 0o600);
  } catch (error) {
    const reason = messageOf(describeFailure("open", part, error));
    throw new Error(`could not open ${part} (${reason})`, { cause: error });
  }
}

/** Undefined on any error, including a denied permission: the write then fails too, and reports the reason. */
function statusOf(path: string, stat: (path: string) => Stats = lstatSync): Stats | undefined {
  try {
    return stat(path);
  } catch {
    return undefined;
  }
}

function kindOf(status: Stats): string {
  if (status.isDirectory()) return "a directory";
  if (status.isFIFO()) return "a pipe";
  if (status.isSocket()) return "a socket";
  return "a device";
}
