/**
 * Replaces the database of a stopped member with one downloaded from a peer. The WAL, identity and vote are kept:
 *
 *     WAL      1 ──── snapshot ──────────────── index of the database ──────── last
 *                                               └ becomes a Raft snapshot ┘ later entries are applied at startup
 *
 * The files end up as after a snapshot from the leader, so any etcd can start from them, even after a crash midway.
 */
import { join } from "node:path";
import { emptyBytes } from "../../base/bytes.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import { formatId } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { markers } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import { snapshotDatabaseName } from "../../storage/snap/snap-files.ts";
import type { WalSnapshot } from "../../storage/wal/wal-snapshot.ts";
import { Wal } from "../../storage/wal/wal.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { createConfState, type Entry } from "../../wire/raft/types.ts";
import { LogHistory } from "../cluster/identity/log-history.ts";
import type { MemberConfig } from "../contract/config.ts";
import { MismatchedDataError } from "../contract/start-error.ts";
import { WalMetrics } from "../contract/wal-metrics.ts";
import { memoryStorage } from "./bootstrap.ts";
import { isWalInDataDirRoot } from "./data-dir.ts";
import { historyFromDatabase, saveForced } from "./force-new-cluster.ts";
import { readStoredLog } from "./stored-log.ts";

export interface Adoption {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  /** The new database file, in the same directory as the current database. */
  readonly received: string;
  /** The path to which the old database is moved. */
  readonly quarantinePath: string;
  /** Rejects if the source of the database does not share this log. Nothing is changed then. */
  readonly checkLog?: (log: LogHistory) => Promise<void>;
}

/**
 * @throws {CorruptionError} the WAL or the received database is corrupt.
 * @throws {MismatchedDataError} the database cannot be used for this member. Nothing is changed then.
 */
export async function adoptDatabase(adoption: Adoption): Promise<{ index: number }> {
  const { config, platform, log, received, quarantinePath, checkLog } = adoption;
  const { disk, clock, failpoints = failpointsOff } = platform;
  const snapDir = join(config.dataDir, "member", "snap");
  const walDir = config.walDir ?? join(config.dataDir, "member", "wal");
  const { snapshot, read } = readStoredLog({ platform, log, dirs: { snapDir, walDir } });
  const { from } = read;
  const options = {
    clock,
    log,
    noSync: config.unsafeNoFsync,
    observer: new WalMetrics(),
    failpoints,
    isLocked: isWalInDataDirRoot(config),
  };
  const { wal, metadata, hardState, entries } = await Wal.open(disk, walDir, from, options, read);
  try {
    const start =
      from.index === 0 ? undefined : { data: emptyBytes, metadata: { ...from, confState: createConfState() } };
    await checkLog?.(new LogHistory(memoryStorage(start, hardState, entries), { index: 0, term: 0 }));
    const backend = await Backend.open(disk, clock, log, received, { readOnly: true });
    const stored = { snapshot, hardState, entries };
    let history;
    try {
      const membership = Membership.open(backend, config.maxLearners);
      requireMember(membership, Metadata.decode(metadata).NodeID);
      const at = { index: readConsistentIndex(backend), term: readTerm(backend) };
      history = historyFromDatabase({ ...stored, entries: sharedEntries(entries, from, at) }, { backend, membership });
    } finally {
      await backend.close();
    }
    const { index } = history.snapshot.metadata;
    disk.rename(received, join(snapDir, snapshotDatabaseName(index)));
    await saveForced({ disk, snapDir, wal }, stored, { ...history, added: history.entries });
    const path = join(snapDir, "db");
    if (disk.exists(path)) disk.rename(path, quarantinePath);
    await disk.syncDirectory(snapDir);
    // A dispute concerned the old database.
    new MemberFiles(disk, join(config.dataDir, "member")).clear(markers.disputed);
    return { index };
  } finally {
    await wal.close();
  }
}

function requireMember(membership: Membership, memberId: bigint): void {
  if (membership.member(memberId) !== undefined) return;
  const reason = membership.isRemoved(memberId)
    ? "it has been removed from the cluster"
    : "it is not a member of the cluster";
  throw new MismatchedDataError(`the leader's database cannot be used for member ${formatId(memberId)}: ${reason}`);
}

/**
 * Uncommitted entries may differ from the leader's. If the entry at the database's index matches, so do all before it,
 * and the later entries may stay.
 */
function sharedEntries(entries: readonly Entry[], from: WalSnapshot, at: WalSnapshot): readonly Entry[] {
  if (at.index < from.index) {
    throw new MismatchedDataError(
      `the leader's database is at index ${at.index}, and this member's WAL begins after index ${from.index}: ` +
        "try again later",
    );
  }
  const term = at.index === from.index ? from.term : entries.find(({ index }) => index === at.index)?.term;
  return term === at.term ? entries : [];
}
