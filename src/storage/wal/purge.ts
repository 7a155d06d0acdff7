/** Deletes WAL files. They are only unlinked, never changed, so a process that has one open can read it to the end. */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { parseSegmentName } from "./segment.ts";

export interface PurgeResult {
  /** The names of the deleted segments. */
  readonly purged: string[];
  /** The number of segments that stayed only because of `keep.afterIndex`. */
  readonly keptCount: number;
  /** False if a segment could not be deleted. */
  readonly isComplete: boolean;
}

/**
 * Deletes the oldest segments beyond `keep.count`. Stops at `keep.fromSequence`, at the entries after `keep.afterIndex`, and at a
 * segment that cannot be deleted, because the sequence must have no gap.
 */
export async function purgeSegments(
  disk: Disk,
  directory: string,
  keep: { readonly count: number; readonly fromSequence: number; readonly afterIndex: number },
  log: Logger,
): Promise<PurgeResult> {
  const segments = (await disk.listAsync(directory)).flatMap((name) => parseSegmentName(name) ?? []);
  const obsolete = segments
    .slice(0, Math.max(0, segments.length - keep.count))
    .filter(({ sequence }) => sequence < keep.fromSequence);
  const neededSequence = segments.findLast(({ firstIndex }) => firstIndex <= keep.afterIndex + 1)?.sequence ?? 0;
  const unneeded = obsolete.filter(({ sequence }) => sequence < neededSequence);
  const keptCount = obsolete.length - unneeded.length;
  const purged: string[] = [];
  for (const { name } of unneeded) {
    if (!(await tryRemoveAsync(disk, join(directory, name), log))) return { purged, keptCount, isComplete: false };
    purged.push(name);
  }
  return { purged, keptCount, isComplete: true };
}

/** Early 0.2.0 builds kept purged segments for reuse, and left them behind when killed. They hold no acknowledged record. */
export async function removeSpareSegments(disk: Disk, directory: string, log: Logger): Promise<void> {
  for (const name of disk.list(directory)) {
    if (/^spare-\d+\.tmp$/.test(name)) await tryRemoveAsync(disk, join(directory, name), log);
  }
}
