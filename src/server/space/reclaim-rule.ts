/** Pure rules for when a member reclaims its free pages, and in which order members do so. */
import { fileShare, type KnownMember, shares } from "./member-space.ts";

/** Minimum free fraction of the file that is worth reclaiming. */
export const WORTHWHILE_SHARE = 0.1;
const REST_MIN_MS = 10_000;
/**
 * The pause after a copy, as a multiple of its duration. Copies take at most 5% of a member's time, or a third while
 * the alarm is raised.
 */
const COPY_REST_FACTOR = 20;
const COPY_REST_FACTOR_ARMED = 2;
/** After a failure; it doubles with each one more. */
const RETRY_MS = 60_000;
const RETRIES_DOUBLED_MAX = 5;
/**
 * While the alarm is raised, a copy may write this many times as much as moving would, because it also fills half-empty
 * pages.
 */
const COPY_FACTOR_MAX = 2;

export interface ReclaimNeed {
  readonly nowMs: number;
  readonly size: number;
  readonly inUse: number;
  readonly limit: number;
  /** The space alarm is raised by any member. */
  readonly isArmed: boolean;
  /** The size of the file rejects writes for which its free pages have space. */
  readonly isBlocking?: boolean;
  readonly last: LastReclamation | undefined;
}

export interface LastReclamation {
  readonly way: ReclaimWay;
  readonly endedMs: number;
  readonly tookMs: number;
  /** In a row; 0 when it succeeded. */
  readonly failures: number;
}

/**
 * `move`: pages from the end of the file to gaps nearer the front, in the commits that run anyway. `copy`: everything
 * into a new, dense file, which needs additional disk space.
 */
export type ReclaimWay = "move" | "copy";

/** How long a member leaves its file alone. */
export function restAfter({ way, tookMs, failures }: Omit<LastReclamation, "endedMs">, isArmed: boolean): number {
  if (failures > 0) return RETRY_MS * 2 ** Math.min(failures - 1, RETRIES_DOUBLED_MAX);
  const factor = isArmed ? COPY_REST_FACTOR_ARMED : COPY_REST_FACTOR;
  return way === "copy" ? Math.max(REST_MIN_MS, tookMs * factor) : REST_MIN_MS;
}

export interface ReclaimCosts {
  readonly isArmed: boolean;
  /** Moving has ended with much left to gain: at the end of the file lies a value that fits into no gap. */
  readonly isStuck: boolean;
  readonly hasRoomForCopy: boolean;
  /** Bytes written by moving and by copying. */
  readonly bytesToMove: number;
  readonly bytesToCopy: number;
}

/**
 * Under traffic, prefers moving, which writes less and buffers no writes. While the alarm is raised, prefers copying
 * unless it costs much more, because it also fills half-empty pages.
 */
export function cheaperWay(costs: ReclaimCosts): ReclaimWay {
  const { isArmed, isStuck, hasRoomForCopy, bytesToMove, bytesToCopy } = costs;
  if (!hasRoomForCopy) return "move";
  return isStuck || (isArmed && bytesToCopy < bytesToMove * COPY_FACTOR_MAX) ? "copy" : "move";
}

export function wantsToReclaim({ nowMs, size, inUse, limit, isArmed, isBlocking = false, last }: ReclaimNeed): boolean {
  if (size < limit * (isArmed ? shares.calm : shares.reclaim)) return false;
  if (!isBlocking && size - inUse < size * WORTHWHILE_SHARE) return false;
  return last === undefined || nowMs - last.endedMs >= restAfter(last, isArmed || isBlocking);
}

/**
 * One member at a time, the fullest first, the leader last: it would slow down the whole cluster.
 *
 * @returns undefined if no member wants to reclaim or one is already doing so.
 */
export function nextToReclaim(members: readonly KnownMember[], leaderId: bigint): KnownMember | undefined {
  if (members.some(({ space }) => space?.reclaim === "running")) return undefined;
  const wanting = members.filter(({ space }) => space?.reclaim === "wanted");
  const followers = wanting.filter(({ id }) => id !== leaderId);
  const shareOf = ({ space }: KnownMember): number => (space === undefined ? 0 : fileShare(space));
  return (followers.length > 0 ? followers : wanting).reduce<KnownMember | undefined>(
    (fullest, member) => (fullest === undefined || shareOf(member) > shareOf(fullest) ? member : fullest),
    undefined,
  );
}
