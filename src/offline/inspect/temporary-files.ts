/** Files for intermediate data. The name is removed before anything is written, so no data remains, however the process ends. */
import type { Disk, DiskFile } from "../../platform/disk.ts";

/** Returns an empty file, which the caller closes. @throws {DiskError} */
export type TemporaryFiles = () => DiskFile;

/** @param path - unused. */
export function unlinkedFiles(disk: Disk, path: string): TemporaryFiles {
  return () => {
    const file = disk.open(path, "createNew", 0o600);
    try {
      disk.remove(path);
      return file;
    } catch (error) {
      file.close();
      throw error;
    }
  };
}
