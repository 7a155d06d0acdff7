/**
 * Limits the entries that a follower replays instead of receiving a snapshot.
 *
 * A follower applies a backlog faster than it runs the compactions among those entries, so its file may grow by the whole backlog.
 * At its quota, an upstream follower then raises NOSPACE for the cluster, and a quorate follower rejects its own clients' writes.
 */
import type { SpaceReport } from "../../../peer/space-handler.ts";
import type { Backend } from "../../../storage/backend/backend.ts";

/** Rows take up to twice their size in pages, and clients may write as much again before the follower has compacted. */
const growthPerByte = 4;

export interface ReplayFacts {
  /** The leader's database and quota. */
  readonly database: Pick<Backend, "size" | "sizeNeeded">;
  readonly quotaBytes: number;
  /** The follower's last report. Upstream members and learners have none. */
  readonly report: Pick<SpaceReport, "inUse" | "limit"> | undefined;
  /** Whether it has not caught up since its snapshot. Another snapshot would only bring another replay. */
  readonly isReceiver: boolean;
  /** A lag that is never worth a snapshot, however small the database. */
  readonly shortLagBytes: number;
}

/** A longer lag than a short one must be cheaper than a snapshot, and clearly fit into the follower's quota. */
export function replayBytesMax({ database, quotaBytes, report, isReceiver, shortLagBytes }: ReplayFacts): number {
  const limitBytes = report === undefined ? quotaBytes : (report.limit ?? Infinity);
  const freeBytes = limitBytes - Math.max(database.sizeNeeded, report?.inUse ?? 0);
  const longLagBytes = report !== undefined || isReceiver ? Math.min(database.size, freeBytes / growthPerByte) : 0;
  return Math.max(Math.min(shortLagBytes, freeBytes), longLagBytes);
}
