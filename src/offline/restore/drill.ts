/** A test restore: restores a snapshot into a scratch directory and returns the HashKV of the result. */
import { join } from "node:path";
import { tryRemove } from "../../platform/try-remove.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { inTransaction } from "../inspect/database.ts";
import { type FileHash, hashKeyValues } from "../inspect/hash-kv.ts";
import { unlinkedFiles } from "../inspect/temporary-files.ts";
import type { GivenFile } from "../unpack/file-format.ts";
import { quiet } from "../../platform/quiet-logger.ts";
import { type RestoreHost, restoreSnapshot } from "./restore.ts";

/**
 * @param scratch - a path that does not exist; it is removed afterwards.
 * @param given - the original, if `snapshotPath` is a downloaded or decrypted copy.
 * @throws {Error} when the snapshot cannot be restored.
 */
export async function drill(
  host: RestoreHost,
  snapshotPath: string,
  scratch: string,
  given?: GivenFile,
): Promise<FileHash> {
  const { disk } = host;
  try {
    await restoreSnapshot(
      { ...host, log: quiet(host.log) },
      {
        snapshotPath,
        given,
        dataDir: scratch,
        walDir: undefined,
        name: "drill",
        initialCluster: "drill=http://localhost:2380",
        initialClusterToken: "drill",
        skipHashCheck: false,
        bumpRevision: 0,
        initialMmapSize: 0n,
      },
    );
    const db = BoltDb.open(disk, join(scratch, "member", "snap", "db"), { readOnly: true });
    try {
      return inTransaction(db, (tx) => hashKeyValues(tx, 0, unlinkedFiles(disk, join(scratch, "keys"))));
    } finally {
      db.close();
    }
  } finally {
    tryRemove(disk, scratch, host.log, { recursive: true });
  }
}
