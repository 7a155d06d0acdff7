/**
 * A file that gets the name that a user gave when it is complete, and is not there before: it is written as `NAME.part`.
 * A file of that name is replaced then. Anything else under the name is left alone, and refused before any work is done.
 */
import { lstatSync, type Stats, statSync, unlinkSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "../../base/errors.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { cleaningUp } from "./clean-up.ts";
import { describeFailure, describingFailure } from "../../platform/file-error.ts";

/**
 * Call it before any work is done for the file.
 *
 * @throws {Error} when something else than a file has that name, also by a link: a device, a pipe or a directory would be
 * replaced, or could not be.
 */
export function checkNameOfFile(path: string): void {
  if (path === "") throw new Error("the name of the file is empty");
  const status = statusOf(path, statSync);
  if (status !== undefined && !status.isFile()) {
    throw new Error(`${path} is ${kindOf(status)}, not a file; it stays as it is`);
  }
}

/**
 * Has `write` fill a new file and gives it its name, durably. Nothing is left of it when that fails.
 *
 * @param path - a link of that name is replaced, and not followed: it may be the name of an older file.
 * @throws {Error} from `write`, or with the system's reason; what was called `path` before is still there.
 */
export async function writeNewFile<Value>(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Promise<Value>,
): Promise<Value> {
  const part = `${path}.part`;
  const file = createPart(disk, part);
  const own = statusOf(part)?.ino;
  // Another process that saves under the same name has begun anew, and will finish.
  const isOurs = (): boolean => statusOf(part)?.ino === own;
  const cleanUp = (): void => {
    file.close();
    if (isOurs()) unlinkSync(part);
  };
  return cleaningUp(cleanUp, async () => {
    const value = await written(file, write);
    if (!isOurs()) throw new Error(`${part} was replaced by another process`);
    describingFailure("rename", part, () => disk.rename(part, path));
    await disk.syncDirectory(dirname(path));
    return value;
  });
}

async function written<Value>(file: DiskFile, write: (file: DiskFile) => Promise<Value>): Promise<Value> {
  try {
    const value = await write(file);
    await file.sync();
    return value;
  } catch (error) {
    throw describeFailure("write", file.path, error);
  }
}

/** Also by a link to nothing. */
export function isNameTaken(path: string): boolean {
  return statusOf(path) !== undefined;
}

/** A process that was killed may have left its part behind. @throws {Error} when something else has that name. */
function createPart(disk: Disk, part: string): DiskFile {
  const left = statusOf(part);
  if (left !== undefined && !left.isFile() && !left.isSymbolicLink()) {
    throw new Error(`${part} is ${kindOf(left)}, not a file; it stays as it is`);
  }
  try {
    if (left !== undefined) disk.remove(part);
    return disk.open(part, "createNew", 0o600);
  } catch (error) {
    const reason = messageOf(describeFailure("open", part, error));
    throw new Error(`could not open ${part} (${reason})`, { cause: error });
  }
}

/** Undefined also when the system does not let us look: it will not let us write there either, and says why. */
function statusOf(path: string, look: (path: string) => Stats = lstatSync): Stats | undefined {
  try {
    return look(path);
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
