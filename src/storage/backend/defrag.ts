/** Online defragmentation: copies all data into a new, compact file, which then replaces the old file. */
import { dirname, join } from "node:path";
import type { Failpoint, FailpointSlots } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { tryRemove, tryRemoveAsync } from "../../platform/try-remove.ts";
import { BoltDb, type BoltOptions } from "../bbolt/db.ts";
import { copyDatabase } from "./copy.ts";
import type { DatabaseLock } from "./database-lock.ts";
import { slicerOf } from "../../platform/slicer.ts";

export interface DefragParts {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
  readonly path: string;
  readonly lock: DatabaseLock;
  readonly options: BoltOptions;
  readonly failpoints: FailpointSlots;
  /** Called if the old file is already unlinked and the rename may not be durable, so no further write is safe. */
  readonly failed: (error: unknown) => void;
}

/** @returns the copy, in use under `path`. */
export async function defragmentOnline(db: BoltDb, parts: DefragParts): Promise<BoltDb> {
  const { disk, clock, log, path, lock, options, failed } = parts;
  const { defragOpenFileError, defragBeforeCopy, defragdbFail, defragBeforeRename } = parts.failpoints;
  const temporary = await temporaryPath(disk, path);
  await failAt(defragOpenFileError, temporary);
  let copy: BoltDb | undefined;
  try {
    // Nothing needs to be durable before the copy is complete.
    copy = await BoltDb.createUnsynced(disk, temporary, options);
    await failAt(defragBeforeCopy, temporary);
    await failAt(defragdbFail, temporary);
    await copyDatabase(db, copy, slicerOf(clock).pace("defragmentation"), options.noSync !== true);
    if (options.noSync !== true) await copy.startSyncing();
    await failAt(defragBeforeRename, temporary);
    await lock.replace(temporary);
  } catch (error) {
    copy?.retire();
    await tryRemoveAsync(disk, temporary, log);
    throw error;
  }
  await disk.syncDirectory(dirname(path)).then(() => lock.releaseReplaced(), failed);
  return copy;
}

/** Removes the copies of interrupted defragmentations and downloads. The caller holds the lock on the data directory. */
export function removeTemporaryCopies(disk: Disk, snapDir: string, log: Logger): void {
  for (const name of disk.list(snapDir)) {
    if (name.startsWith("tmp") || name.startsWith("db.tmp.")) tryRemove(disk, join(snapDir, name), log);
  }
}

async function temporaryPath(disk: Disk, path: string): Promise<string> {
  for (let number = 0; ; number++) {
    const temporary = `${path}.tmp.${number}`;
    if ((await disk.statAsync(temporary)) === undefined) return temporary;
  }
}

/** Throws the error that a failpoint injects. */
async function failAt(point: Failpoint | undefined, path: string): Promise<void> {
  const text = await point?.pass();
  if (text !== undefined) throw new DiskError("EIO", path, text);
}
