/** Opens a snapshot or database file as a history. */
import { closeSync, openSync, readSync } from "node:fs";
import { messageOf } from "../../../base/errors.ts";
import { FileHistory } from "../../../tools/history/file-history.ts";
import type { History } from "../../../tools/history/history.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { BoltDb } from "../../../storage/bbolt/db.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { ToolLogger } from "../../shared/tool-logger.ts";

export interface SnapshotFile {
  readonly history: History;
  close(): void;
}

const otherFormats: readonly (readonly [signature: string, advice: string])[] = [
  ["age-encryption.org/", 'it is encrypted; decrypt it with "age --decrypt" first'],
  ["-----BEGIN AGE", 'it is encrypted; decrypt it with "age --decrypt" first'],
  ["\x1f\x8b", "it is compressed; decompress it with gunzip first"],
  ["PK\x03\x04", "it is a ZIP archive; extract the snapshot first"],
];

/** @param newestMax - later revisions are ignored. @throws {Error} naming the file and the cause. */
export function openSnapshotFile(path: string, terminal: Terminal, newestMax?: bigint): SnapshotFile {
  let db: BoltDb | undefined;
  try {
    const start = firstBytes(path);
    const other = otherFormats.find(([signature]) => start.startsWith(signature));
    if (other !== undefined || start === "") throw new Error(other?.[1] ?? "it is empty");
    const disk = new NodeDisk(new ToolLogger(terminal.error, { caller: "quorate/get/snapshot-file.ts" }));
    db = BoltDb.open(disk, path, { readOnly: true });
    const tx = db.begin(false);
    const close = (): void => {
      tx.rollback();
      db?.close();
    };
    return { history: new FileHistory(tx, newestMax), close };
  } catch (error) {
    db?.close();
    throw new Error(`cannot read ${path} as a snapshot: ${messageOf(error)}`, { cause: error });
  }
}

function firstBytes(path: string): string {
  const start = Buffer.alloc(32);
  const descriptor = openSync(path, "r");
  try {
    return start.toString("latin1", 0, readSync(descriptor, start));
  } finally {
    closeSync(descriptor);
  }
}
