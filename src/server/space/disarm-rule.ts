/**
 * Decides when the NOSPACE alarm is disarmed. All members must stay well below their limits for some time. That time grows
 * if the alarm was raised again soon after it was last disarmed.
 *
 *     below 70 %                                  a minute
 *     below 90 %, and nothing is left to free     five minutes: the live data is that large, and writes may resume
 *
 * Pure: time is an argument.
 */
import { unreachableTimeoutMs, fileShare, type MemberSpace, shares } from "./member-space.ts";

const LOW_USAGE_MS = 60_000;
const SETTLED_MS = 300_000;
/** An alarm raised again within this time of being disarmed counts as a relapse. */
const RELAPSE_MS = 600_000;
/** The wait doubles with every relapse, up to sixteen times. */
const RELAPSES_MAX = 4;

export class DisarmRule {
  #relapses = 0;
  #disarmedMs: number | undefined;
  #isAlarmRaised = false;
  /** Since when all members have been below each of the two thresholds; undefined while they are not. */
  #lowSinceMs: number | undefined;
  #settledSinceMs: number | undefined;

  /** The number of consecutive relapses. */
  get relapses(): number {
    return this.#relapses;
  }

  /** Call it regularly. @param members - all members of the cluster. @returns whether the alarm is to be disarmed now. */
  shouldDisarm(nowMs: number, isAlarmRaised: boolean, members: readonly MemberSpace[]): boolean {
    if (isAlarmRaised && !this.#isAlarmRaised) this.#onRaised(nowMs);
    this.#isAlarmRaised = isAlarmRaised;
    if (!isAlarmRaised) return false;
    this.#lowSinceMs = areBelow(members, shares.disarm) ? (this.#lowSinceMs ?? nowMs) : undefined;
    const isSettled = areBelow(members, shares.compact) && members.every(hasNothingToFree);
    this.#settledSinceMs = isSettled ? (this.#settledSinceMs ?? nowMs) : undefined;
    const factor = 2 ** this.#relapses;
    return (
      nowMs - (this.#lowSinceMs ?? nowMs) >= LOW_USAGE_MS * factor ||
      nowMs - (this.#settledSinceMs ?? nowMs) >= SETTLED_MS * factor
    );
  }

  /** Call after disarming. An alarm seen later counts as a new alarm. */
  disarmed(nowMs: number): void {
    this.#disarmedMs = nowMs;
    this.#isAlarmRaised = false;
  }

  #onRaised(nowMs: number): void {
    const isRelapse = this.#disarmedMs !== undefined && nowMs - this.#disarmedMs < RELAPSE_MS;
    this.#relapses = isRelapse ? Math.min(this.#relapses + 1, RELAPSES_MAX) : 0;
    this.#lowSinceMs = undefined;
    this.#settledSinceMs = undefined;
  }
}

/** A member that does not report its size counts as full until it has been unreachable for a long time. */
function areBelow(members: readonly MemberSpace[], share: number): boolean {
  return members.every(({ space, silentMs }) =>
    space === undefined ? silentMs >= unreachableTimeoutMs : fileShare(space) < share,
  );
}

function hasNothingToFree({ space }: MemberSpace): boolean {
  return space === undefined || space.reclaim === "none";
}
