/**
 * Repairs a WAL in which an earlier version overwrote the start of a segment (see overwritten-wal-reader.ts), before
 * anything else reads it. The overwritten entries are in the database; later entries are read in the order of writing:
 *
 *     database   ─────────────── its index │
 *     WAL        ####  misplaced records    │ later entries, HardState
 *     new        a Raft snapshot ───────────┘ and the same entries, in a new segment
 *
 * The files end up as after a snapshot from the leader, so any etcd can start from them. The member keeps its identity,
 * term and vote. If anything is missing, nothing is changed and startup rejects the WAL as corrupt.
 */
import { join } from "node:path";
import { CorruptionError } from "../../base/corruption.ts";
import { messageOf } from "../../base/errors.ts";
import { formatId } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { loadNewestSnapshot, newestSnapshotName, saveSnapshot } from "../../storage/snap/snap-files.ts";
import { tryReadWal } from "../../storage/wal/wal-reader.ts";
import { resetWal, quarantineSegmentsBefore } from "../../storage/wal/reset.ts";
import { hasRecordsAfter, overwrittenSegments, readOverwrittenWal } from "../../storage/wal/overwritten-wal-reader.ts";
import type { SegmentName } from "../../storage/wal/segment.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import type { DataDir } from "../contract/bootstrapped.ts";
import type { MemberConfig } from "../contract/config.ts";
import { applyChanges, membersAt } from "./bootstrap-checks.ts";
import { historyFromDatabase, type History } from "./force-new-cluster.ts";
import { recoverIdentity } from "./lost-identity.ts";

interface Repair {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly dirs: DataDir;
}

/** A no-op if the WAL is valid or corrupt in another way. */
export async function repairOverwrittenWal(repair: Repair): Promise<void> {
  const { platform, log, dirs } = repair;
  const { disk, clock } = platform;
  if (!dirs.hasBackend || overwrittenSegments(disk, dirs.walDir).length === 0) return;
  try {
    const backend = await Backend.open(disk, clock, log, dirs.backendPath);
    try {
      await repairWal(repair, backend);
    } finally {
      await backend.close();
    }
  } catch (error) {
    // Startup itself reports a corrupt database.
    if (!(error instanceof CorruptionError) && !(error instanceof CannotRepairError)) throw error;
    log.error("the WAL was overwritten by an earlier version and cannot be repaired", { reason: error.message });
  }
}

class CannotRepairError extends Error {
  override readonly name = "CannotRepairError";
}

async function repairWal(repair: Repair, backend: Backend): Promise<void> {
  const { platform, log, dirs } = repair;
  const { disk } = platform;
  const overwritten = overwrittenSegments(disk, dirs.walDir);
  const intact = findIntactSegments(repair);
  // A newer database from the leader is waiting to be installed at this start. The next start completes the repair.
  if (intact !== undefined && readConsistentIndex(backend) < intact.snapshotIndex) return;
  const first = intact?.first ?? (await rewriteWal(repair, backend));
  const quarantined = await quarantineSegmentsBefore(disk, dirs.walDir, first, overwritten);
  log.warn(
    "repaired a WAL that an earlier version had partly overwritten; nothing is lost, and the old files may be removed",
    { "set-aside": quarantined },
  );
}

interface IntactSegments {
  readonly first: SegmentName;
  readonly snapshotIndex: number;
}

/**
 * The segments needed to start from the newest snapshot, if they are intact: the corruption is older, or a repair was
 * interrupted.
 */
function findIntactSegments({ platform: { disk }, log, dirs }: Repair): IntactSegments | undefined {
  const newest = newestSnapshotName(disk, dirs.snapDir);
  if (newest === undefined || newest.index === 0) return undefined;
  const tail = tryReadWal(disk, dirs.walDir, newest)?.tail;
  if (tail === undefined || hasRecordsAfter(disk, tail.path, tail.offset)) return undefined;
  if (loadNewestSnapshot(disk, log, dirs.snapDir, [newest]) === undefined) return undefined;
  return { first: tail.segments[0], snapshotIndex: newest.index };
}

async function rewriteWal({ config, platform, log, dirs }: Repair, backend: Backend): Promise<SegmentName> {
  const { disk } = platform;
  const index = readConsistentIndex(backend);
  const found = index === 0 ? undefined : readOverwrittenWal(disk, dirs.walDir, index);
  if (found === undefined || found.hardState.term < readTerm(backend)) {
    throw new CannotRepairError(`the database ends at index ${index}, and some of the entries after it are lost`);
  }
  const membership = Membership.open(backend, config.maxLearners);
  const history = historyFromDatabase({ ...found, snapshot: undefined }, { backend, membership });
  const { snapshot, entries, hardState } = history;
  const metadata = found.metadata ?? (await metadataOf(config, platform, history));
  await saveSnapshot(disk, dirs.snapDir, snapshot);
  const segment = await resetWal(disk, dirs.walDir, { metadata, snapshot: snapshot.metadata, entries, hardState });
  const { NodeID, ClusterID } = Metadata.decode(metadata);
  log.info("restarted the WAL from a snapshot of the database", {
    path: join(dirs.walDir, segment.name),
    "snapshot-index": index,
    "last-index": entries.at(-1)?.index ?? index,
    "local-member-id": formatId(NodeID),
    "cluster-id": formatId(ClusterID),
  });
  return segment;
}

async function metadataOf(
  config: MemberConfig,
  platform: Platform,
  { snapshot, entries }: History,
): Promise<Uint8Array> {
  const members = membersAt(snapshot, config.dataDir);
  applyChanges(members, entries, config.maxLearners);
  try {
    const { memberId, clusterId } = await recoverIdentity(config, platform, members);
    return Metadata.encode({ NodeID: memberId, ClusterID: clusterId }).finish();
  } catch (error) {
    throw new CannotRepairError(`it no longer contains its member ID; ${messageOf(error)}`, { cause: error });
  }
}
