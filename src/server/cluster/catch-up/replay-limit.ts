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
  /** Whether it is slow but not stopped, and lacks no more entries than etcd's leader keeps. Its snapshot would be as slow. */
  readonly isKeptByEtcd: boolean;
  /** A lag that is never worth a snapshot, however small the database. */
  readonly shortLagBytes: number;
}

/** A lag must be cheaper than a snapshot, and clearly fit into the follower's quota. */
export function replayBytesMax(facts: ReplayFacts): number {
  const { database, quotaBytes, report, isReceiver, isKeptByEtcd, shortLagBytes } = facts;
  const limitBytes = report === undefined ? quotaBytes : (report.limit ?? Infinity);
  const freeBytes = limitBytes - Math.max(database.sizeNeeded, report?.inUse ?? 0);
  const mayBeLong = report !== undefined || isReceiver || isKeptByEtcd;
  const cheapBytes = Math.max(shortLagBytes, mayBeLong ? database.size : 0);
  return Math.min(cheapBytes, isKeptByEtcd ? freeBytes : freeBytes / growthPerByte);
}
