/**
 * Online defragmentation: copies all data into a new, compact file, which then replaces the old file.
 *
 *     copy ──► catch up with commits to the old file ──► stop commits ──► catch up ──► rename
 */
import { dirname, join } from "node:path";
import type { Failpoint, FailpointSlots } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { tryRemove, tryRemoveAsync } from "../../platform/try-remove.ts";
import { BoltDb, type BoltOptions } from "../bbolt/db.ts";
import type { Commits } from "./commits.ts";
import type { DatabaseLock } from "./database-lock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { DenseCopy } from "./dense-copy.ts";
import { TreeReader } from "./tree-reader.ts";
import type { WriteBuffer } from "./write-buffer.ts";

/** Each pass is shorter than the one before, unless clients write faster than the copy. Then they wait for the last pass. */
const concurrentPassesMax = 4;

export interface DefragParts {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
  readonly path: string;
  readonly lock: DatabaseLock;
  readonly options: BoltOptions;
  readonly failpoints: FailpointSlots;
  readonly commits: Pick<Commits, "beginSwitch" | "copied" | "fail">;
  /** @see Commits.missedByCopy */
  readonly missed: WriteBuffer[];
  readonly signal: AbortSignal | undefined;
}

/** @returns the copy, in use under `path`, and its reader. */
export async function defragmentOnline(db: BoltDb, parts: DefragParts): Promise<[BoltDb, TreeReader]> {
  const { disk, clock, log, path, lock, options, commits, missed } = parts;
  const { defragOpenFileError, defragBeforeCopy, defragdbFail, defragBeforeRename } = parts.failpoints;
  const pace = slicerOf(clock).pace("defragmentation");
  const temporary = await temporaryPath(disk, path);
  await failAt(defragOpenFileError, temporary);
  let next: BoltDb | undefined;
  let tree: TreeReader;
  try {
    next = await BoltDb.createUnsynced(disk, temporary, options, pace);
    await failAt(defragBeforeCopy, temporary);
    await failAt(defragdbFail, temporary);
    const copy = new DenseCopy(db, next, pace, options.noSync !== true, (bytes) => {
      parts.signal?.throwIfAborted();
      commits.copied(bytes);
    });
    await copy.copyAll();
    await failAt(defragBeforeRename, temporary);
    for (let pass = 0; pass < concurrentPassesMax && missed.length > 0; pass++) await copy.catchUp(missed);
    await commits.beginSwitch();
    if (missed.length > 0) await copy.catchUp(missed);
    if (options.noSync !== true) next.startSyncing();
    tree = await pace.run(TreeReader.load(next.peek()));
    await lock.replace(temporary);
  } catch (error) {
    next?.retire();
    await tryRemoveAsync(disk, temporary, log);
    throw error;
  }
  // The old file is already unlinked. If the rename may not be durable, no further write is safe.
  await disk.syncDirectory(dirname(path)).then(
    () => lock.releaseReplaced(),
    (error: unknown) => commits.fail(error),
  );
  return [next, tree];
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
