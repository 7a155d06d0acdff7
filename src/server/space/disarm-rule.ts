/**
 * When the space alarm ends. All members have to be well below their limits for a while; how long, and how far, depends on
 * whether it was raised again soon after it had ended the last time.
 *
 *     below 70 %                                  a minute
 *     below 90 %, and nothing is left to free     five minutes: live data is that large, and writes may go on
 *
 * Pure: time is an argument.
 */
import { awayMs, fileShare, type KnownMember, shares } from "./member-space.ts";

const CALM_MS = 60_000;
const SETTLED_MS = 300_000;
/** An alarm raised again within this time of being disarmed counts as a relapse. */
const RELAPSE_MS = 600_000;
/** The wait doubles with every relapse, up to sixteen times. */
const RELAPSES_MAX = 4;

export class DisarmRule {
  #relapses = 0;
  #disarmedMs: number | undefined;
  #isArmed = false;
  /** Since when all were below the two marks; undefined when they are not. */
  #calmSinceMs: number | undefined;
  #settledSinceMs: number | undefined;

  /** How often in a row the alarm came back soon after it had ended. */
  get relapses(): number {
    return this.#relapses;
  }

  /** Call it regularly. @param members - all members of the cluster. @returns whether the alarm is to be disarmed now. */
  isOver(nowMs: number, isArmed: boolean, members: readonly KnownMember[]): boolean {
    if (isArmed && !this.#isArmed) this.#armed(nowMs);
    this.#isArmed = isArmed;
    if (!isArmed) return false;
    this.#calmSinceMs = areBelow(members, shares.calm) ? (this.#calmSinceMs ?? nowMs) : undefined;
    const isSettled = areBelow(members, shares.compact) && members.every(hasNothingToFree);
    this.#settledSinceMs = isSettled ? (this.#settledSinceMs ?? nowMs) : undefined;
    const factor = 2 ** this.#relapses;
    return (
      nowMs - (this.#calmSinceMs ?? nowMs) >= CALM_MS * factor ||
      nowMs - (this.#settledSinceMs ?? nowMs) >= SETTLED_MS * factor
    );
  }

  /** It was done: an alarm that is seen from now on is a new one. */
  disarmed(nowMs: number): void {
    this.#disarmedMs = nowMs;
    this.#isArmed = false;
  }

  #armed(nowMs: number): void {
    const isRelapse = this.#disarmedMs !== undefined && nowMs - this.#disarmedMs < RELAPSE_MS;
    this.#relapses = isRelapse ? Math.min(this.#relapses + 1, RELAPSES_MAX) : 0;
    this.#calmSinceMs = undefined;
    this.#settledSinceMs = undefined;
  }
}

/** A member that does not report its size counts as full until it has been unreachable for a long time. */
function areBelow(members: readonly KnownMember[], share: number): boolean {
  return members.every(({ space, silentMs }) => (space === undefined ? silentMs >= awayMs : fileShare(space) < share));
}

function hasNothingToFree({ space }: KnownMember): boolean {
  return space === undefined || space.reclaim === "none";
}
