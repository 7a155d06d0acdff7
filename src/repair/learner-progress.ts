/** Tracks whether a learner is caught up: at each poll, it has applied what the leader had at the previous poll. */

/** How long a learner must stay caught up before its promotion. */
export const caughtUpMs = 10_000;

export interface Indexes {
  /** The learner's applied index. */
  readonly applied: number;
  /** The leader's last index. */
  readonly leader: number;
}

export class LearnerProgress {
  #leaderBefore: number | undefined;
  #sinceMs: number | undefined;
  #lag: number | undefined;

  /**
   * Records one poll.
   *
   * @param indexes - undefined if the learner or the leader did not respond.
   * @returns whether the learner has been caught up for {@link caughtUpMs}.
   */
  record(indexes: Indexes | undefined, nowMs: number): boolean {
    const { applied = -1, leader } = indexes ?? {};
    const target = this.#leaderBefore ?? leader ?? 0;
    this.#lag = leader === undefined ? undefined : Math.max(0, target - applied);
    if (applied >= target) this.#sinceMs ??= nowMs;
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
