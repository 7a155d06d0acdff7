/** Measures a snapshot file, with a progress bar on a terminal. */
import { NodeClock } from "../../../platform/node/clock.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import { readSnapshotSpace } from "../../../tools/diagnosis/snapshot-space.ts";
import type { MemberSpace } from "../../../tools/diagnosis/space.ts";
import { temporaryFilesFor } from "../../shared/snapshot-database.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { readSnapshot } from "../get/snapshot-file.ts";

export interface MeasureOptions {
  /** The maximum number of prefixes and keys to report. */
  readonly limit: number;
  readonly terminal: Terminal;
  /** Empty: none. */
  readonly identityFile: string;
}

/** @throws {Error} naming the file and the cause. */
export function measureSnapshotFile(
  path: string,
  { limit, terminal, identityFile }: MeasureOptions,
): Promise<MemberSpace> {
  return readSnapshot(path, terminal, identityFile, async (db, disk) => {
    const space = await readSnapshotSpace(db, {
      limit,
      createFile: temporaryFilesFor(disk, path),
      run: (steps) => slicerOf(new NodeClock()).run("usage report", steps),
      onProgress: (share) => terminal.progress?.show(Math.floor(share * 100), 100),
    });
    db.close();
    return space;
  });
}
