/**
 * Mends a log that an earlier version has overwritten at the beginning of a segment (see overwritten-wal-reader.ts), before anything else
 * reads it. What was overwritten is in the database; what lies behind that is read in the order in which it was written:
 *
 *     database   ─────────────── its index │
 *     log        ####  pieces, out of place │ entries behind it, hard state
 *     new        a raft snapshot ───────────┘ and the same entries, in a segment of their own
 *
 * It is on disk what a snapshot leaves that a leader sent, so that any etcd starts on it. The member stays who it is, with its term
 * and its vote. Where anything is missing nothing is changed, and the start refuses the log as every damaged one.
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
import { behindDatabase, type History } from "./force-new-cluster.ts";
import { lostIdentity } from "./lost-identity.ts";

interface Mending {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly dirs: DataDir;
}

/** Does nothing to a log that is sound, or damaged in another way. */
export async function repairOverwrittenWal(mending: Mending): Promise<void> {
  const { platform, log, dirs } = mending;
  const { disk, clock } = platform;
  if (!dirs.hasBackend || overwrittenSegments(disk, dirs.walDir).length === 0) return;
  try {
    const backend = await Backend.open(disk, clock, log, dirs.backendPath);
    try {
      await mend(mending, backend);
    } finally {
      await backend.close();
    }
  } catch (error) {
    // A damaged database is told of by the start itself.
    if (!(error instanceof CorruptionError) && !(error instanceof CannotMendError)) throw error;
    log.error("the log was overwritten by an earlier version, and cannot be mended", { reason: error.message });
  }
}

class CannotMendError extends Error {
  override readonly name = "CannotMendError";
}

async function mend(mending: Mending, backend: Backend): Promise<void> {
  const { platform, log, dirs } = mending;
  const { disk } = platform;
  const damaged = overwrittenSegments(disk, dirs.walDir);
  const whole = wholePart(mending);
  // A leader has sent a newer database, which the start takes into use. The next one finds the rest.
  if (whole !== undefined && readConsistentIndex(backend) < whole.snapshotIndex) return;
  const first = whole?.first ?? (await writeAnew(mending, backend));
  const aside = await quarantineSegmentsBefore(disk, dirs.walDir, first, damaged);
  log.warn(
    "an earlier version had overwritten a part of the log; it is mended and nothing is lost. The old files may be removed",
    { "set-aside": aside },
  );
}

interface WholePart {
  readonly first: SegmentName;
  readonly snapshotIndex: number;
}

/** What a start from the newest snapshot needs, where that is whole: the damage is older, or a mending was interrupted. */
function wholePart({ platform: { disk }, log, dirs }: Mending): WholePart | undefined {
  const newest = newestSnapshotName(disk, dirs.snapDir);
  if (newest === undefined || newest.index === 0) return undefined;
  const tail = tryReadWal(disk, dirs.walDir, newest)?.tail;
  if (tail === undefined || hasRecordsAfter(disk, tail.path, tail.offset)) return undefined;
  if (loadNewestSnapshot(disk, log, dirs.snapDir, [newest]) === undefined) return undefined;
  return { first: tail.segments[0], snapshotIndex: newest.index };
}

async function writeAnew({ config, platform, log, dirs }: Mending, backend: Backend): Promise<SegmentName> {
  const { disk } = platform;
  const index = readConsistentIndex(backend);
  const found = index === 0 ? undefined : readOverwrittenWal(disk, dirs.walDir, index);
  if (found === undefined || found.hardState.term < readTerm(backend)) {
    throw new CannotMendError(`the database goes up to index ${index}, and of the entries behind it some are lost`);
  }
  const membership = Membership.open(backend, config.maxLearners);
  const history = behindDatabase({ ...found, snapshot: undefined }, { backend, membership });
  const { snapshot, entries, hardState } = history;
  const metadata = found.metadata ?? (await metadataOf(config, platform, history));
  await saveSnapshot(disk, dirs.snapDir, snapshot);
  const segment = await resetWal(disk, dirs.walDir, { metadata, snapshot: snapshot.metadata, entries, hardState });
  const { NodeID, ClusterID } = Metadata.decode(metadata);
  log.info("the log begins anew behind a snapshot of the database", {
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
    const { memberId, clusterId } = await lostIdentity(config, platform, members);
    return Metadata.encode({ NodeID: memberId, ClusterID: clusterId }).finish();
  } catch (error) {
    throw new CannotMendError(`it does not say any more whose it is; ${messageOf(error)}`, { cause: error });
  }
}
