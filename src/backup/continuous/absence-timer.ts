/**
 * Measures how long a member may have missed the cluster's writes: it was paused, had no leader, or lagged.
 * A ReadIndex ends the absence, because the member has then applied everything that was committed before it.
 */
import type { SourceMember } from "./source.ts";

/** Neither a tick nor a ReadIndex of a working member takes this long. */
const promptMsMax = 2_000;
/** Neither silence nor progress shows that a member is up to date, so it asks this often. */
const probeIntervalMs = 10_000;

export class AbsenceTimer {
  readonly #member: SourceMember;
  /** Monotonic times. The first is undefined while the member is up to date. */
  #sinceMs: number | undefined;
  #tickedMs: number;
  #confirmedMs: number;
  #isAsking = false;
  #hasJoined = false;

  constructor(member: SourceMember) {
    this.#member = member;
    this.#sinceMs = this.#tickedMs = this.#confirmedMs = member.platform.clock.monotonic();
  }

  get absentMs(): number {
    return this.#member.platform.clock.monotonic() - (this.#sinceMs ?? this.#tickedMs);
  }

  /** Whether the entries that the member applies now may have been committed long ago. */
  get isCatchingUp(): boolean {
    return (!this.#hasJoined || this.absentMs > promptMsMax) && !this.#member.seesEveryCommit;
  }

  tick(): void {
    const { receivesCommits, platform } = this.#member;
    const nowMs = platform.clock.monotonic();
    const isInDoubt = !receivesCommits || this.absentMs > promptMsMax || nowMs - this.#confirmedMs > probeIntervalMs;
    if (isInDoubt) this.#sinceMs ??= this.#tickedMs;
    this.#tickedMs = nowMs;
    if (this.#sinceMs === undefined || this.#isAsking || !receivesCommits) return;
    if (this.#member.seesEveryCommit) return this.#confirm(nowMs);
    this.#isAsking = true;
    void this.#member
      .catchUp()
      .then(() => this.#confirm(nowMs))
      .catch(() => undefined)
      .finally(() => (this.#isAsking = false));
  }

  /** The member has everything that was committed by `atMs`. */
  #confirm(atMs: number): void {
    this.#hasJoined = true;
    this.#confirmedMs = atMs;
    this.#sinceMs = this.#member.platform.clock.monotonic() - atMs > promptMsMax ? atMs : undefined;
  }
}
