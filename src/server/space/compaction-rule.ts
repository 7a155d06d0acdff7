/** Whether the keeper of the cluster compacts now, and up to where. Pure. */
import type { AutoCompaction } from "../contract/config.ts";
import { shares } from "./member-space.ts";

/** Fraction of the limit at which ordinary writes are, or are about to be, rejected. */
const FULL_SHARE = 0.97;
/** A compaction, and the commits that free its pages, take some seconds on a busy member. */
const MINUTES_LEFT_MIN = 1;

export interface CompactionNeed {
  /** The space alarm is raised, or writes are rejected because of history. */
  readonly isArmed: boolean;
  /** What the fullest member has in use, history included, as a share of its limit. */
  readonly usedShare: number;
  /** Until the quota is reached at the present speed; undefined when that is not known. */
  readonly minutesLeft: number | undefined;
  /** There has been no compaction for twice the usual interval. */
  readonly isOverdue: boolean;
  readonly compactRevision: number;
  readonly currentRevision: number;
  /** What any member knows to be older than the history that stays; 0: nothing. */
  readonly oldRevision: number;
  readonly autoCompaction: AutoCompaction;
}

/** @returns the revision to compact; undefined when there is no need, or nothing to gain. */
export function revisionToCompact(need: CompactionNeed): number | undefined {
  const { usedShare, isOverdue, minutesLeft = Infinity, autoCompaction } = need;
  const isFull = usedShare >= FULL_SHARE || (usedShare >= shares.calm && minutesLeft < MINUTES_LEFT_MIN);
  if (!need.isArmed && !isFull && !(usedShare >= shares.compact && isOverdue)) return undefined;
  const wanted = autoCompaction.mode === "revision" ? autoCompaction.retentionRevisions : 0;
  const revision = Math.min(need.oldRevision, need.currentRevision - wanted);
  return revision > Math.max(need.compactRevision, 1) ? revision : undefined;
}

/** History that is left alone: what the settings of regular compaction ask for is never cut short. */
export function historyToKeepMs(historyMs: number, autoCompaction: AutoCompaction): number {
  return autoCompaction.mode === "periodic" ? Math.max(historyMs, autoCompaction.retentionMs) : historyMs;
}
