/** Temporary files on a volume of limited size, for the current test. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { type TemporaryFiles, unlinkedFiles } from "../../src/offline/inspect/temporary-files.ts";
import { DiskError } from "../../src/platform/disk.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { removeFolder, temporaryFolder } from "./process.ts";

export interface LimitedFiles {
  readonly counts: { writes: number; failures: number; open: number };
  /** @param freeBytes - 0: no file can be created. */
  create(freeBytes?: number): TemporaryFiles;
}

export function limitedFiles(): LimitedFiles {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const path = join(folder, "keys");
  const counts = { writes: 0, failures: 0, open: 0 };
  const fail = (code: string): never => {
    counts.failures++;
    throw new DiskError(code, path, code);
  };
  return {
    counts,
    create:
      (freeBytes = Infinity) =>
      () => {
        if (freeBytes === 0) fail("EROFS");
        const file = unlinkedFiles(new NodeDisk(mute), path)();
        const [write, close] = [file.writeSync.bind(file), file.close.bind(file)];
        counts.open++;
        file.writeSync = (bytes, position) => {
          if (position + bytes.length > freeBytes) fail("ENOSPC");
          counts.writes++;
          write(bytes, position);
        };
        file.close = () => {
          counts.open--;
          close();
        };
        return file;
      },
  };
}
