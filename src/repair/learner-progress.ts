/** Tracks whether a learner is caught up: at each poll, it has applied what the leader had at the previous poll. */

/** How long a learner must stay caught up before its promotion. */
export const caughtUpMs = 10_000;

export interface Indexes {
  /** What the learner has applied. */
  readonly applied: number;
  /** The end of the leader's log. */
  readonly leader: number;
}

export class LearnerProgress {
  #leaderBefore: number | undefined;
  #sinceMs: number | undefined;
  #lag: number | undefined;

  /**
   * @param indexes - undefined when one of the two did not respond. @returns whether it has been caught up for long
   *   enough.
   */
  sees(indexes: Indexes | undefined, nowMs: number): boolean {
    const { applied = -1, leader } = indexes ?? {};
    const wanted = this.#leaderBefore ?? leader ?? 0;
    this.#lag = leader === undefined ? undefined : Math.max(0, wanted - applied);
    if (applied >= wanted) this.#sinceMs ??= nowMs;
    else this.#sinceMs = undefined;
    this.#leaderBefore = leader ?? this.#leaderBefore;
    return this.#sinceMs !== undefined && nowMs - this.#sinceMs >= caughtUpMs;
  }

  /** A status text to print after the member's name. */
  describe(nowMs: number): string {
    if (this.#sinceMs !== undefined) return `has been caught up for ${Math.floor((nowMs - this.#sinceMs) / 1000)}s`;
    return `is ${this.#lag} entries behind`;
  }
}
