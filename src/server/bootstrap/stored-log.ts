/**
 * Finds the Raft snapshot at which a restart begins, and reads the WAL from there. The WAL's snapshot records decide;
 * `.snap` files only add the members as of a record, and may be missing or outdated: etcd 3.7 does not read them.
 */
import { unlessCorrupt } from "../../base/corruption.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { loadNewestSnapshot, newestSnapshotName } from "../../storage/snap/snap-files.ts";
import { type ReadWal, readValidSnapshots, readWal, type Skip, tryReadWal } from "../../storage/wal/wal-reader.ts";
import type { WalSnapshot } from "../../storage/wal/wal-snapshot.ts";
import type { Snapshot } from "../../wire/raft/types.ts";
import { BOOTSTRAP_TERM } from "../cluster/identity/log-history.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import { membersAt } from "./bootstrap-checks.ts";

export interface StoredLog {
  /** The snapshot at `read.from`; undefined if that is index 0 or has no usable file. */
  readonly snapshot: Snapshot | undefined;
  readonly read: ReadWal;
}

interface Location {
  readonly platform: { readonly disk: Disk };
  readonly log: Logger;
  readonly dirs: Pick<DataDir, "snapDir" | "walDir">;
}

/**
 * Normally the start is the newest snapshot file, and only the later segments are read, once. The whole WAL is searched
 * only if they do not match.
 *
 * @throws {CorruptionError}
 */
export function readStoredLog({ platform: { disk }, log, dirs }: Location, skip?: Skip): StoredLog {
  const { snapDir, walDir } = dirs;
  const load = (records: readonly WalSnapshot[]): Snapshot | undefined => {
    const loaded = loadNewestSnapshot(disk, log, snapDir, records);
    return unlessCorrupt(() => membersAt(loaded, snapDir)) === undefined ? undefined : loaded;
  };
  const named = newestSnapshotName(disk, snapDir);
  const afterNamed = named && tryReadWal(disk, walDir, named, skip);
  if (afterNamed !== undefined && isReplayable(afterNamed)) {
    const snapshot = load([afterNamed.from]);
    if (snapshot !== undefined || afterNamed.from.index === 0) return { snapshot, read: afterNamed };
  }
  const records = readValidSnapshots(disk, walDir, log);
  const snapshot = load(records);
  const from = snapshot?.metadata ?? { index: 0, term: 0 };
  const newest = records.at(-1) ?? from;
  if (newest.index <= from.index) return { snapshot, read: readWal(disk, walDir, from, log, skip) };
  const read = unlessCorrupt(() => readWal(disk, walDir, from, log, skip));
  if (read !== undefined && isReplayable(read)) return { snapshot, read };
  return { snapshot: undefined, read: readWal(disk, walDir, newest, log, skip) };
}

/** Whether the entries lead to every later snapshot. They do not if it came from a leader or a restore. */
function isReplayable(read: ReadWal): boolean {
  return read.snapshots
    .filter(({ index }) => index > read.from.index && index <= read.contents.hardState.commit)
    .every(({ index, term }) => term > BOOTSTRAP_TERM && termAt(read, index) === term);
}

/** Undefined if the index is outside the part of the WAL that was read. */
export function termAt({ from, contents: { skipped, entries } }: ReadWal, index: number): number | undefined {
  if (index <= from.index) return index === from.index ? from.term : undefined;
  const position = index - from.index - 1;
  return skipped.terms.at(position) ?? entries.at(position - skipped.terms.length)?.term;
}

/** Whether the WAL lacks the last applied entry, or has an uncommitted one of an earlier term in its place. */
export function isAheadOf(read: ReadWal, backend: Backend): boolean {
  const index = readConsistentIndex(backend);
  const term = termAt(read, index);
  return term === undefined || (index > read.contents.hardState.commit && readTerm(backend) > term);
}
