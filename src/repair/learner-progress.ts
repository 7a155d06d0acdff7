/** Whether a learner keeps up with the leader: at each look it has what the leader had at the look before. */

/** How long it must have kept up to get a vote. */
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
  #behind: number | undefined;

  /** @param indexes - undefined when one of the two did not answer. @returns whether it has kept up for long enough. */
  sees(indexes: Indexes | undefined, nowMs: number): boolean {
    const { applied = -1, leader } = indexes ?? {};
    const wanted = this.#leaderBefore ?? leader ?? 0;
    this.#behind = leader === undefined ? undefined : Math.max(0, wanted - applied);
    if (applied >= wanted) this.#sinceMs ??= nowMs;
    else this.#sinceMs = undefined;
    this.#leaderBefore = leader ?? this.#leaderBefore;
    return this.#sinceMs !== undefined && nowMs - this.#sinceMs >= caughtUpMs;
  }

  /** For people, behind a name. */
  describe(nowMs: number): string {
    if (this.#sinceMs !== undefined) return `has been caught up for ${Math.floor((nowMs - this.#sinceMs) / 1000)}s`;
    return `is ${this.#behind} entries behind`;
  }
}
