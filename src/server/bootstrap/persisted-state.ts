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
  /** True: the database holds all that is committed, as after a restore. Default: no more than that. */
  readonly isExact?: boolean;
}

/**
 * Runs only if `ETCD_VERIFY` enables it. @throws {InvariantError} describing the inconsistency, which is also logged.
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
  const { index, term, faults } = lookAtDatabase(disk, join(snapDir, "db"));
  const snapshot = readValidSnapshots(disk, walDir, log).at(-1) ?? { index: 0, term: 0 };
  const hardState = verifyWal(disk, walDir, snapshot, log);
  const refuse = (name: string, value: number, rule: string, than: string, limit: number): never => {
    throw new Error(`backend.${name} (${value}) ${rule} ${than} (${limit})`);
  };
  const [commit, ofLog] = ["WAL.HardState.commit", "WAL.HardState.term"];
  if (isExact && index !== hardState.commit) refuse("ConsistentIndex", index, "expected ==", commit, hardState.commit);
  if (isExact && term !== hardState.term) refuse("Term", term, "expected ==", ofLog, hardState.term);
  if (index > hardState.commit) refuse("ConsistentIndex", index, "must be <=", commit, hardState.commit);
  if (term > hardState.term) refuse("Term", term, "must be <=", ofLog, hardState.term);
  // A database received from the leader stays in a separate file until it is installed.
  if (index < snapshot.index && !disk.exists(join(snapDir, snapshotDatabaseName(snapshot.index))))
    refuse("ConsistentIndex", index, "must be >=", "last snapshot index", snapshot.index);
  if (faults.length > 0) throw new Error(`the database is corrupt: ${faults.join("; ")}`);
  log.info("verification: consistentIndex OK", {
    "backend-consistent-index": index,
    "hardstate-commit": hardState.commit,
  });
}

function lookAtDatabase(disk: Disk, path: string): { index: number; term: number; faults: readonly string[] } {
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
