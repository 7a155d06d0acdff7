import { messageOf } from "../../base/errors.ts";
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import { NodeDisk } from "../../platform/node/disk.ts";
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { openSnapshotDatabase, temporaryFilesFor } from "../shared/snapshot-database.ts";
import type { Terminal } from "../shared/terminal.ts";
import { ToolLogger } from "../shared/tool-logger.ts";

/** Opens a database read-only, calls `read` and closes it. @throws {CommandFailure} */
export async function readDatabase<Value>(
  path: string,
  terminal: Terminal,
  read: (db: BoltDb, createFile: TemporaryFiles) => Value,
): Promise<Value> {
  const disk = new NodeDisk(new ToolLogger(terminal.error, { caller: "etcdutl/database.ts" }));
  try {
    disk.stat(path);
    const db = await openSnapshotDatabase(disk, path);
    try {
      return read(db, temporaryFilesFor(disk, path));
    } finally {
      db.close();
    }
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    throw new CommandFailure(ExitCode.Error, messageOf(error), { cause: error });
  }
}
