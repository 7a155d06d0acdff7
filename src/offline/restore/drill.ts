/** A test restore: restores a snapshot into a scratch directory and returns the HashKV of the result. */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import { tryRemove } from "../../platform/try-remove.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { inTransaction } from "../inspect/database.ts";
import { type FileHash, hashKeyValues } from "../inspect/hash-kv.ts";
import { unlinkedFiles } from "../inspect/temporary-files.ts";
import type { GivenFile } from "../unpack/file-format.ts";
import { quiet } from "../../platform/quiet-logger.ts";
import { checkSnapshot } from "./copy-snapshot.ts";
import { checkIntegrity, type RestoreHost, restoreSnapshot } from "./restore.ts";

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
): Promise<FileHash & { readonly restoreMs: number }> {
  const { disk, clock } = host;
  const startedMs = clock.monotonic();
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
    const restoreMs = Math.ceil(clock.monotonic() - startedMs);
    return { ...hashDatabase(disk, join(scratch, "member", "snap", "db"), scratch), restoreMs };
  } finally {
    tryRemove(disk, scratch, host.log, { recursive: true });
  }
}

/** As {@link drill} for an uncompressed snapshot, but writes no copy. A check of every page replaces the restore. */
export async function drillInPlace(
  { disk, log }: RestoreHost,
  snapshotPath: string,
  scratch: string,
): Promise<FileHash> {
  await checkSnapshot(disk, snapshotPath);
  checkIntegrity(disk, snapshotPath);
  try {
    disk.makeDirectory(scratch);
    return hashDatabase(disk, snapshotPath, scratch);
  } finally {
    tryRemove(disk, scratch, log, { recursive: true });
  }
}

function hashDatabase(disk: Disk, path: string, scratch: string): FileHash {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    return inTransaction(db, (tx) => hashKeyValues(tx, 0, unlinkedFiles(disk, join(scratch, "keys"))));
  } finally {
    db.close();
  }
}
