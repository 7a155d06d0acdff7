/** Checks the files of a stopped member: the database, the WAL, and their consistency with each other. */
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { checkDatabase } from "../../src/storage/bbolt/check.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { buckets } from "../../src/storage/backend/bucket.ts";
import { metaKeys } from "../../src/storage/backend/schema.ts";
import { readWal, readValidSnapshots } from "../../src/storage/wal/wal-reader.ts";
import { walExists } from "../../src/storage/wal/segment.ts";
import { loadNewestSnapshot, snapshotDatabaseName } from "../../src/storage/snap/snap-files.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { dataDir } from "../world/machine.ts";
import { SimLog } from "../world/sim-log.ts";

const snapDir = join(dataDir, "member", "snap");
const walDir = join(dataDir, "member", "wal");
const databasePath = join(snapDir, "db");
const silent = new SimLog(() => 0, "fatal");

/** @returns the problems. Like a restart, it renames corrupt snapshot files, but it changes nothing else. */
export function checkDrive(drive: VirtualDrive): string[] {
  const disk = new VirtualDisk(drive, new VirtualClock(new Scheduler()));
  if (!disk.exists(databasePath) || !walExists(disk, walDir)) return []; // it crashed before bootstrap completed
  const database = openAndCheck(disk, databasePath);
  if (database.faults.length > 0) return database.faults.map((fault) => `database: ${fault}`);
  try {
    const snapshot = loadNewestSnapshot(disk, silent, snapDir, readValidSnapshots(disk, walDir, silent));
    const from = { index: snapshot?.metadata.index ?? 0, term: snapshot?.metadata.term ?? 0 };
    const { contents } = readWal(disk, walDir, from, silent);
    const last = contents.entries.at(-1)?.index ?? from.index;
    const isReceived = disk.exists(join(snapDir, snapshotDatabaseName(from.index)));
    if (database.consistentIndex > last) {
      return [`the database has applied entry ${database.consistentIndex}, but the WAL ends at ${last}`];
    }
    const { term = database.term } = contents.entries.find(({ index }) => index === database.consistentIndex) ?? {};
    if (term < database.term)
      return [`the WAL has an overwritten entry at ${database.consistentIndex}, the applied index`];
    if (database.consistentIndex < from.index && !isReceived) {
      return [`the database has applied entry ${database.consistentIndex}, but the WAL begins after ${from.index}`];
    }
    if (contents.hardState.commit > last)
      return [`commit ${contents.hardState.commit} is beyond the WAL's last entry ${last}`];
    return [];
  } catch (error) {
    return [`WAL: ${messageOf(error)}`];
  }
}

/** Checks a snapshot stream: a database file followed by its SHA-256. */
export function checkImage(bytes: Uint8Array): string[] {
  const drive = new VirtualDrive({ seed: 1 });
  const disk = new VirtualDisk(drive, new VirtualClock(new Scheduler()));
  disk.open("/image", "createNew").writeSync(bytes.subarray(0, bytes.length - 32), 0);
  return openAndCheck(disk, "/image").faults;
}

function openAndCheck(disk: VirtualDisk, path: string): { faults: string[]; consistentIndex: number; term: number } {
  try {
    const db = BoltDb.open(disk, path, { readOnly: true });
    try {
      return {
        faults: checkDatabase(db),
        consistentIndex: metaNumberOf(db, metaKeys.consistentIndex),
        term: metaNumberOf(db, metaKeys.term),
      };
    } finally {
      db.close();
    }
  } catch (error) {
    return { faults: [messageOf(error)], consistentIndex: 0, term: 0 };
  }
}

function metaNumberOf(db: BoltDb, key: Uint8Array): number {
  const tx = db.begin(false);
  try {
    const value = tx.bucket(buckets.meta.bytes)?.get(key);
    return value === undefined ? 0 : Number(Buffer.from(value).readBigUInt64BE());
  } finally {
    tx.rollback();
  }
}
