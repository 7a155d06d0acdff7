/** Opens a snapshot or database file, which may be compressed or encrypted. */
import { decryptChunks } from "../../../backup/encrypt.ts";
import { messageOf } from "../../../base/errors.ts";
import { FileHistory } from "../../../tools/history/file-history.ts";
import type { History } from "../../../tools/history/history.ts";
import { readRange } from "../../../offline/unpack/chunks.ts";
import { UnpackError } from "../../../offline/unpack/file-format.ts";
import type { Disk } from "../../../platform/disk.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { BoltDb } from "../../../storage/bbolt/db.ts";
import { restoreAdvice } from "../../../storage/bbolt/meta-pages.ts";
import { type Decrypt, openSnapshotDatabase, temporaryFilesFor } from "../../shared/snapshot-database.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { ToolLogger } from "../../shared/tool-logger.ts";
import { readLines } from "../backup/recipients.ts";

export interface SnapshotFile {
  readonly history: History;
  close(): void;
}

/** @param identityFile - empty: none. @throws {Error} naming the file and the cause. */
export function openSnapshotFile(path: string, terminal: Terminal, identityFile: string): Promise<SnapshotFile> {
  return readSnapshot(path, terminal, identityFile, async (db, disk) => {
    const tx = db.begin(false);
    const close = (): void => {
      tx.rollback();
      db.close();
    };
    return { history: new FileHistory(tx, { createFile: temporaryFilesFor(disk, path) }), close };
  });
}

/** @param read - owns the database, unless it throws. @throws {Error} naming the file and the cause. */
export async function readSnapshot<Result>(
  path: string,
  terminal: Terminal,
  identityFile: string,
  read: (db: BoltDb, disk: Disk) => Promise<Result>,
): Promise<Result> {
  const identities = identityFile === "" ? [] : readLines(identityFile, "identity");
  const decrypt: Decrypt = async (source, target) => {
    if (identities.length === 0) throw new Error("it is encrypted with age: give --identity-file");
    let position = 0;
    for await (const chunk of decryptChunks(identities, readRange(source, 0, source.size()))) {
      await target.write(chunk, position);
      position += chunk.length;
    }
  };
  let db: BoltDb | undefined;
  try {
    const disk = new NodeDisk(new ToolLogger(terminal.error, { caller: "quorate/get/snapshot-file.ts" }));
    if (disk.stat(path).size === 0) throw new Error("it is empty");
    db = await openSnapshotDatabase(disk, path, decrypt);
    return await read(db, disk);
  } catch (error) {
    db?.close();
    if (error instanceof UnpackError) throw error;
    // That advice is for a member's own database.
    const problem = messageOf(error).replace(`; ${restoreAdvice}`, "");
    throw new Error(`cannot read ${path} as a snapshot: ${problem}`, { cause: error });
  }
}
