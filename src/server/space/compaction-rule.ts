/** The pure rules for which history a member may discard, whether the coordinator compacts now, and to which revision. */
import type { SpaceReport } from "../../peer/space-handler.ts";
import type { AutoCompaction, MemberConfig } from "../contract/config.ts";
import { shares } from "./member-space.ts";

/** Fraction of the limit at which ordinary writes are, or are about to be, rejected. */
const FULL_SHARE = 0.97;
/** A compaction, and the commits that free its pages, take some seconds on a busy member. */
const MINUTES_LEFT_MIN = 1;

/** What a member may compact to free space. `old`: revisions older than the retention. `all`: recent revisions too, as a last resort. */
export type CompactableHistory = "none" | "old" | "all";

/** Kubernetes expects compactions. In any other store, only the operator can allow the loss of history. */
export function compactableHistory(
  { space, autoCompaction }: Pick<MemberConfig, "space" | "autoCompaction">,
  isKubernetes: boolean,
): CompactableHistory {
  if (space.compacts === false) return "none";
  if (autoCompaction.mode !== "off") return "old";
  if (space.compacts === true || isKubernetes) return "all";
  return space.isHistoryExplicit ? "old" : "none";
}

export interface CompactionNeed {
  /** The space alarm is raised, or writes are rejected because of history. */
  readonly isAlarmRaised: boolean;
  /** The bytes in use on the fullest member, history included, as a fraction of its limit. */
  readonly usedShare: number;
  /** Minutes until the quota is reached at the current growth rate; undefined if unknown. */
  readonly minutesLeft: number | undefined;
  /** There has been no compaction for twice the usual interval. */
  readonly isOverdue: boolean;
  readonly compactRevision: number;
  readonly currentRevision: number;
  /** The newest revision that any member knows to be older than the retention period; 0 if there is none. */
  readonly oldRevision: number;
  readonly autoCompaction: AutoCompaction;
}

/** @returns the revision to compact to; undefined if no compaction is needed or it would free nothing. */
export function revisionToCompact(need: CompactionNeed): number | undefined {
  const { usedShare, isOverdue, minutesLeft = Infinity } = need;
  const isFull = usedShare >= FULL_SHARE || (usedShare >= shares.disarm && minutesLeft < MINUTES_LEFT_MIN);
  if (!need.isAlarmRaised && !isFull && !(usedShare >= shares.compact && isOverdue)) return undefined;
  return compactableRevision(need);
}

/** The newest revision that the retention allows compacting to; undefined if that would free nothing. */
export function compactableRevision(
  need: Pick<CompactionNeed, "oldRevision" | "currentRevision" | "compactRevision" | "autoCompaction">,
): number | undefined {
  const { autoCompaction } = need;
  const retainedRevisions = autoCompaction.mode === "revision" ? autoCompaction.retentionRevisions : 0;
  const revision = Math.min(need.oldRevision, need.currentRevision - retainedRevisions);
  return revision > Math.max(need.compactRevision, 1) ? revision : undefined;
}

/** A peer may have run for longer than this member, but its revision counts only if it retains at least as much. */
export function oldRevisionOf(reports: readonly SpaceReport[], retentionMs: number): number {
  return Math.max(0, ...reports.map((report) => ((report.retentionMs ?? 0) >= retentionMs ? report.oldRevision : 0)));
}

/** The retention period of such a compaction. It is never shorter than the configured auto-compaction retention. */
export function historyToKeepMs(historyMs: number, autoCompaction: AutoCompaction): number {
  return autoCompaction.mode === "periodic" ? Math.max(historyMs, autoCompaction.retentionMs) : historyMs;
}
