/** Measures a snapshot file, with a progress bar on a terminal. */
import type { TemporaryFiles } from "../../../offline/inspect/temporary-files.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import type { BoltDb } from "../../../storage/bbolt/db.ts";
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
    const space = await measureDatabase(db, temporaryFilesFor(disk, path), { limit, terminal });
    db.close();
    return space;
  });
}

export function measureDatabase(
  db: BoltDb,
  createFile: TemporaryFiles,
  { limit, terminal }: Omit<MeasureOptions, "identityFile">,
): Promise<MemberSpace> {
  return readSnapshotSpace(db, {
    limit,
    createFile,
    run: (steps) => slicerOf(new NodeClock()).run("usage report", steps),
    onProgress: (share) => terminal.progress?.show(Math.floor(share * 100), 100),
  });
}
