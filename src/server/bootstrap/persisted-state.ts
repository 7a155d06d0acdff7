/**
 * Verifies a stopped member's files (`ETCD_VERIFY`): the WAL is valid, the consistent index is between the snapshot
 * index and the commit index, and the B+tree is consistent. It changes nothing. Source: etcd server/verify/verify.go;
 * the tree check is an addition.
 */
import { join } from "node:path";
import { InvariantError, isVerified } from "../../base/assert.ts";
import { asError } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { checkDatabase } from "../../storage/bbolt/check.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import { snapshotDatabaseName } from "../../storage/snap/snap-files.ts";
import { readValidSnapshots, verifyWal } from "../../storage/wal/wal-reader.ts";

export interface PersistedState {
  readonly disk: Disk;
  readonly log: Logger;
  readonly dataDir: string;
  readonly walDir?: string | undefined;
  /** Requires the database to be exactly at the commit index, as after a restore. By default it may be older. */
  readonly isExact?: boolean;
}

/**
 * Runs only if `ETCD_VERIFY` enables it.
 *
 * @throws {InvariantError} describing the inconsistency, which is also logged.
 */
export function verifyPersistedState(state: PersistedState): void {
  if (!isVerified("storage_wal")) return;
  const { disk, log, dataDir } = state;
  const fields = { "data-dir": dataDir };
  if (!disk.exists(join(dataDir, "member", "snap", "db"))) {
    log.info("verification skipped due to non exist db file");
    return;
  }
  log.info("verification of persisted state", fields);
  try {
    check(state);
  } catch (cause) {
    const error = asError(cause);
    log.error("verification of persisted state failed", { ...fields, error });
    throw new InvariantError(`verification of persisted state failed: ${error.message}`, { cause });
  }
  log.info("verification of persisted state successful", fields);
}

function check({ disk, log, dataDir, walDir = join(dataDir, "member", "wal"), isExact = false }: PersistedState): void {
  const snapDir = join(dataDir, "member", "snap");
  const { index, term, faults: problems } = inspectDatabase(disk, join(snapDir, "db"));
  const snapshot = readValidSnapshots(disk, walDir, log).at(-1) ?? { index: 0, term: 0 };
  const hardState = verifyWal(disk, walDir, snapshot, log);
  const fail = (name: string, value: number, rule: string, limitName: string, limit: number): never => {
    throw new Error(`backend.${name} (${value}) ${rule} ${limitName} (${limit})`);
  };
  const [commit, walTerm] = ["WAL.HardState.commit", "WAL.HardState.term"];
  if (isExact && index !== hardState.commit) fail("ConsistentIndex", index, "expected ==", commit, hardState.commit);
  if (isExact && term !== hardState.term) fail("Term", term, "expected ==", walTerm, hardState.term);
  if (index > hardState.commit) fail("ConsistentIndex", index, "must be <=", commit, hardState.commit);
  if (term > hardState.term) fail("Term", term, "must be <=", walTerm, hardState.term);
  // A database received from the leader stays in a separate file until it is installed.
  if (index < snapshot.index && !disk.exists(join(snapDir, snapshotDatabaseName(snapshot.index))))
    fail("ConsistentIndex", index, "must be >=", "last snapshot index", snapshot.index);
  if (problems.length > 0) throw new Error(`the database is corrupt: ${problems.join("; ")}`);
  log.info("verification: consistentIndex OK", {
    "backend-consistent-index": index,
    "hardstate-commit": hardState.commit,
  });
}

function inspectDatabase(disk: Disk, path: string): { index: number; term: number; faults: readonly string[] } {
  const db = BoltDb.open(disk, path, { readOnly: true });
  try {
    const tx = db.begin(false);
    const rows = { get: (bucket: { bytes: Uint8Array }, key: Uint8Array) => tx.bucket(bucket.bytes)?.get(key) };
    const [index, term] = [readConsistentIndex(rows), readTerm(rows)];
    tx.rollback();
    return { index, term, faults: checkDatabase(db) };
  } finally {
    db.close();
  }
}
