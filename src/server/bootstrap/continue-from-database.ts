/**
 * Saves a Raft snapshot of the database if the stored log does not lead to it:
 *
 *     the WAL begins at a snapshot without a file   nothing is lost; the database has the members
 *     the database is ahead of the WAL              the WAL is an older copy; see peer-confirmation.ts
 *
 * The files end up as after a snapshot from the leader. etcd instead keeps the short WAL and skips whichever entries
 * get the indexes that the database has applied.
 */
import { formatId } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readStorageVersion } from "../../storage/backend/schema.ts";
import type { ReadWal, Skip } from "../../storage/wal/wal-reader.ts";
import { Wal, type WalOptions } from "../../storage/wal/wal.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { NONE } from "../../wire/raft/types.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import type { MemberConfig } from "../contract/config.ts";
import { MismatchedDataError } from "../contract/start-error.ts";
import { historyFromDatabase, saveForced } from "./force-new-cluster.ts";
import { confirmWithPeers } from "./peer-confirmation.ts";
import { isAheadOf, type StoredLog, termAt } from "./stored-log.ts";
import { checkV2Entries, v2WriteOf } from "./v2-wal-check.ts";

interface OpenMember {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly dirs: DataDir;
  readonly backend: Backend;
  readonly membership: Membership;
}

/**
 * @returns whether it saved a snapshot, after which the log must be read again.
 * @throws {MismatchedDataError} if the peers cannot replace what the WAL has lost. Nothing is changed then.
 */
export async function continueFromDatabase(
  member: OpenMember,
  { snapshot: file, read }: StoredLog,
  options: WalOptions,
): Promise<boolean> {
  const { config, platform, log, dirs, backend } = member;
  const index = readConsistentIndex(backend);
  const isAhead = isAheadOf(read, backend);
  if (!isAhead && (file !== undefined || read.from.index === 0)) return false;
  // checkLog rejects a WAL that lacks committed entries.
  if (termAt(read, read.contents.hardState.commit) === undefined) return false;
  const peerTerm = isAhead ? await requirePeers(member, read) : 0;
  const mayHaveV2Writes = readStorageVersion(backend) === undefined;
  const skip: Skip = { through: Infinity, keeps: (entry) => mayHaveV2Writes && v2WriteOf(entry) !== undefined };
  const { wal, hardState, skipped } = await Wal.open(platform.disk, dirs.walDir, read.from, { ...options, skip });
  try {
    checkV2Entries(skipped.kept, { log, skips: config.skipsV2KeysCheck });
    const before = { snapshot: file, hardState, entries: [] };
    const history = historyFromDatabase(before, member, isAhead ? undefined : termAt(read, index));
    // A leader never resends entries that were acknowledged in its term, so that term must end.
    const term = Math.max(history.hardState.term, peerTerm) + 1;
    const next = isAhead ? { ...history.hardState, term, vote: NONE } : history.hardState;
    const files = { disk: platform.disk, snapDir: dirs.snapDir, wal };
    await saveForced(files, before, { ...history, hardState: next, added: [] });
  } finally {
    await wal.close();
  }
  log.info("saved a Raft snapshot of the database to continue from", { "snapshot-index": index });
  return true;
}

/** @returns the highest term that a peer reported. */
async function requirePeers(member: OpenMember, { contents }: ReadWal): Promise<number> {
  const { dirs, backend, membership } = member;
  const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(contents.metadata);
  const result =
    membership.member(memberId) === undefined
      ? { obstacle: `the database does not list member ${formatId(memberId)}, which owns the WAL` }
      : await confirmWithPeers({ ...member, memberId, clusterId });
  if ("term" in result) return result.term;
  throw new MismatchedDataError(
    `${dirs.backendPath} has applied entries up to ${readConsistentIndex(backend)}, but the WAL in ${dirs.walDir} ` +
      `lacks that entry: they are from different points in time, and ${result.obstacle}; restore both from one backup, replace ` +
      "the member or, if nothing else is left of the cluster, start once with --force-new-cluster",
  );
}
