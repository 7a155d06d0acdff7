/** Pure rules for when a member reclaims its free pages, and in which order members do so. */
import { fileShare, type MemberSpace, shares } from "./member-space.ts";

/** Minimum free fraction of the file that is worth reclaiming. */
export const WORTHWHILE_SHARE = 0.1;
const COOLDOWN_MIN_MS = 10_000;
/**
 * The pause after a copy, as a multiple of its duration. Copies take at most 5% of a member's time, or a third while
 * the alarm is raised.
 */
const COPY_COOLDOWN_FACTOR = 20;
const COPY_COOLDOWN_FACTOR_ALARM = 2;
/** The delay after a failure. It doubles with each further failure. */
const RETRY_MS = 60_000;
const RETRIES_DOUBLED_MAX = 5;
/**
 * While the alarm is raised, a copy may write this many times as much as moving would, because it also fills half-empty
 * pages.
 */
const COPY_FACTOR_MAX = 2;
/** Disk space that a copy needs beyond the data in use, for concurrent writes. */
const COPY_SPARE_BYTES = 32 << 20;

export interface ReclaimNeed {
  readonly nowMs: number;
  readonly size: number;
  readonly inUse: number;
  readonly limit: number;
  /** The space alarm is raised by any member. */
  readonly isAlarmRaised: boolean;
  /** Writes are rejected because of the file size, although they would fit in its free pages. */
  readonly isBlocking?: boolean;
  readonly last: LastReclamation | undefined;
}

export interface LastReclamation {
  readonly method: ReclaimMethod;
  readonly endedMs: number;
  readonly tookMs: number;
  /** Consecutive failures; 0 after a success. */
  readonly failures: number;
}

/**
 * `move`: relocates pages from the end of the file to free pages nearer the start, within the regular commits. `copy`:
 * defragments into a new file, which needs additional disk space.
 */
export type ReclaimMethod = "move" | "copy";

/** The cooldown before a member reclaims again. */
export function cooldownAfter(
  { method, tookMs, failures }: Omit<LastReclamation, "endedMs">,
  isAlarmRaised: boolean,
): number {
  if (failures > 0) return RETRY_MS * 2 ** Math.min(failures - 1, RETRIES_DOUBLED_MAX);
  const factor = isAlarmRaised ? COPY_COOLDOWN_FACTOR_ALARM : COPY_COOLDOWN_FACTOR;
  return method === "copy" ? Math.max(COOLDOWN_MIN_MS, tookMs * factor) : COOLDOWN_MIN_MS;
}

/** @param freeBytes - of the volume; undefined if unknown. */
export function fitsCopy(freeBytes: number | undefined, bytesToCopy: number): boolean {
  return freeBytes === undefined || freeBytes > bytesToCopy + COPY_SPARE_BYTES;
}

export interface ReclaimCosts {
  readonly isAlarmRaised: boolean;
  /** Moving stopped with much space unreclaimed, because a value at the end of the file fits in no free run of pages. */
  readonly isStuck: boolean;
  readonly hasSpaceForCopy: boolean;
  /** Bytes written by moving and by copying. */
  readonly bytesToMove: number;
  readonly bytesToCopy: number;
}

/**
 * Under traffic, prefers moving, which writes less and buffers no writes. While the alarm is raised, prefers copying
 * unless it costs much more, because it also fills half-empty pages.
 */
export function cheaperMethod(costs: ReclaimCosts): ReclaimMethod {
  const { isAlarmRaised, isStuck, hasSpaceForCopy, bytesToMove, bytesToCopy } = costs;
  if (!hasSpaceForCopy) return "move";
  return isStuck || (isAlarmRaised && bytesToCopy < bytesToMove * COPY_FACTOR_MAX) ? "copy" : "move";
}

export function shouldReclaim({
  nowMs,
  size,
  inUse,
  limit,
  isAlarmRaised,
  isBlocking = false,
  last,
}: ReclaimNeed): boolean {
  if (size < limit * (isAlarmRaised ? shares.disarm : shares.reclaim)) return false;
  if (!isBlocking && size - inUse < size * WORTHWHILE_SHARE) return false;
  return last === undefined || nowMs - last.endedMs >= cooldownAfter(last, isAlarmRaised || isBlocking);
}

/**
 * One member at a time, the fullest first, the leader last: it would slow down the whole cluster.
 *
 * @returns undefined if no member needs to reclaim, or if a member is already reclaiming.
 */
export function nextToReclaim(members: readonly MemberSpace[], leaderId: bigint): MemberSpace | undefined {
  if (members.some(({ space }) => space?.reclaim === "running")) return undefined;
  const candidates = members.filter(({ space }) => space?.reclaim === "wanted");
  const followers = candidates.filter(({ id }) => id !== leaderId);
  const shareOf = ({ space }: MemberSpace): number => (space === undefined ? 0 : fileShare(space));
  return (followers.length > 0 ? followers : candidates).reduce<MemberSpace | undefined>(
    (fullest, member) => (fullest === undefined || shareOf(member) > shareOf(fullest) ? member : fullest),
    undefined,
  );
}
