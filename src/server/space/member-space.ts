/** What is known of a member's space. Pure. */
import type { SpaceReport } from "../../peer/space-handler.ts";

/** Shares of the quota at which something is done. */
export const shares = {
  /** All below it: the alarm may end. */
  calm: 0.7,
  /** From here on free pages go back to the file system. */
  reclaim: 0.8,
  /** From here on somebody has to compact. */
  compact: 0.9,
} as const;

/** A member as another one sees it. */
export interface KnownMember {
  readonly id: bigint;
  /** `ours` looks after its space; `go` does not, and is asked only while the alarm is raised; `away` does not answer. */
  readonly kind: "ours" | "go" | "away";
  /** Absent when it does not tell. */
  readonly space?: SpaceReport | undefined;
  /** Of an answer that did not come: for how long. */
  readonly silentMs: number;
}

/** A member that does not answer for this long is not waited for: when it comes back too full, it raises the alarm again. */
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
 * Who looks after the cluster: the leader, or when that is Go's etcd the member of ours with the lowest id that answers.
 *
 * @param members - all, the asking one included.
 */
export function keeperOf(members: readonly KnownMember[], leaderId: bigint): bigint {
  if (members.find(({ id }) => id === leaderId)?.kind !== "go") return leaderId;
  const ours = members.filter(({ kind, space }) => kind === "ours" && space !== undefined).map(({ id }) => id);
  return ours.reduce((lowest, id) => (id < lowest ? id : lowest), ours[0] ?? leaderId);
}
