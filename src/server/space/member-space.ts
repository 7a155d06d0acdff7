/** What is known of a member's space. Pure. */
import type { SpaceReport } from "../../peer/space-handler.ts";

/** Shares of the quota at which something is done. */
export const shares = {
  /** All below it: the alarm may end. */
  calm: 0.7,
  /** Free pages are reclaimed above this fraction. */
  reclaim: 0.8,
  /** Compaction is needed above this fraction. */
  compact: 0.9,
} as const;

/** A member as another one sees it. */
export interface KnownMember {
  readonly id: bigint;
  /**
   * `ours`: a quorate member, which manages its own space. `go`: an upstream member, polled only while the alarm is
   * raised. `away`: it does not respond.
   */
  readonly kind: "ours" | "go" | "away";
  /** Absent if it did not report. */
  readonly space?: SpaceReport | undefined;
  /** How long it has not responded. */
  readonly silentMs: number;
}

/**
 * A member that does not respond for this long is not waited for: when it comes back too full, it raises the alarm
 * again.
 */
export const awayMs = 300_000;

/** File size as a share of what it may become; 0 without a limit. */
export function fileShare({ size, limit }: SpaceReport): number {
  return limit === undefined ? 0 : size / limit;
}

/** As {@link fileShare}, without free pages: what reclaiming cannot help. */
export function usedShare({ inUse, limit }: SpaceReport): number {
  return limit === undefined ? 0 : inUse / limit;
}

/**
 * The member that coordinates space management: the leader or, if that runs upstream etcd, the responding quorate
 * member with the lowest ID.
 *
 * @param members - all, the asking one included.
 */
export function keeperOf(members: readonly KnownMember[], leaderId: bigint): bigint {
  if (members.find(({ id }) => id === leaderId)?.kind !== "go") return leaderId;
  const ours = members.filter(({ kind, space }) => kind === "ours" && space !== undefined).map(({ id }) => id);
  return ours.reduce((lowest, id) => (id < lowest ? id : lowest), ours[0] ?? leaderId);
}
