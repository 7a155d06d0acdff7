/** Types and pure functions for the space usage of members. */
import type { SpaceReport } from "../../peer/space-handler.ts";

/** Thresholds, as fractions of the quota. */
export const shares = {
  /** The alarm may be disarmed when all members are below this fraction. */
  disarm: 0.7,
  /** Free pages are reclaimed above this fraction. */
  reclaim: 0.8,
  /** Compaction is needed above this fraction. */
  compact: 0.9,
} as const;

/** A member's space usage as the polling member sees it. */
export interface MemberSpace {
  readonly id: bigint;
  /**
   * `quorate`: a quorate member, which manages its own space. `upstream`: an upstream member, polled only while the
   * alarm is raised. `unreachable`: it has not responded yet.
   */
  readonly kind: "quorate" | "upstream" | "unreachable";
  /** Absent if it did not report. */
  readonly space?: SpaceReport | undefined;
  /** How long it has not responded. */
  readonly silentMs: number;
}

/**
 * A member that has not responded for this long no longer delays disarming. If it returns too full, it raises the alarm
 * again.
 */
export const unreachableTimeoutMs = 300_000;

/** The file size as a fraction of its limit; 0 without a limit. */
export function fileShare({ size, limit }: SpaceReport): number {
  return limit === undefined ? 0 : size / limit;
}

/** Like {@link fileShare}, but without free pages: the part that reclaiming cannot reduce. */
export function usedShare({ inUse, limit }: SpaceReport): number {
  return limit === undefined ? 0 : inUse / limit;
}

/**
 * The member that coordinates space management: the leader or, if that runs upstream etcd, the responding quorate
 * member with the lowest ID.
 *
 * @param members - all members, including the local member.
 */
export function coordinatorOf(members: readonly MemberSpace[], leaderId: bigint): bigint {
  if (members.find(({ id }) => id === leaderId)?.kind !== "upstream") return leaderId;
  const candidates = members.filter(({ kind, space }) => kind === "quorate" && space !== undefined).map(({ id }) => id);
  return candidates.reduce((lowest, id) => (id < lowest ? id : lowest), candidates[0] ?? leaderId);
}
