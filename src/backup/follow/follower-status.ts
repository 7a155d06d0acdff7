/** The follower's metrics and health. They outlast its uploaders; without one, there is no base and the lag grows. */
import type { Clock } from "../../platform/clock.ts";
import type { ContinuousBackupCounters } from "../../server/contract/backup-counters.ts";
import { zeroCounters } from "../continuous/context.ts";
import type { SourceMember } from "../continuous/source.ts";

/** A standby learns of uploads only when its lag would justify a takeover, which takes up to nine intervals. */
const healthyLag = { baseMs: 5_000, intervals: 10 };

export class FollowerStatus implements ContinuousBackupCounters {
  readonly totals = zeroCounters();
  /** Why the member cannot be followed now. */
  failure: string | undefined;
  readonly #clock: Clock;
  readonly #lagMsMax: number;
  #backup: ContinuousBackupCounters | undefined;
  #member: Pick<SourceMember, "receivesCommits" | "suspicion"> | undefined;
  /** Monotonic. The backup was complete then, as far as the last uploader knew. */
  #completeMs: number;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#lagMsMax = healthyLag.baseMs + healthyLag.intervals * intervalMs;
    this.#completeMs = clock.monotonic();
  }

  attach(backup: ContinuousBackupCounters, member: Pick<SourceMember, "receivesCommits" | "suspicion">): void {
    this.#backup = backup;
    this.#member = member;
  }

  detach(): void {
    this.#completeMs = this.#clock.monotonic() - this.lagMs;
    this.#backup = this.#member = undefined;
  }

  /** Why the cluster's latest writes may not be restorable; undefined if they are. */
  get unhealthyReason(): string | undefined {
    const { failure, problems, lagMs } = this;
    if (failure !== undefined) return `cannot follow the member: ${failure}`;
    if (this.isUnencryptedRefused)
      return "the repository is encrypted, but the follower has no age recipients: give it --recipients-file";
    if (this.#member?.receivesCommits === false)
      return "the member has no leader, or the follower has not caught up with it";
    if (this.#member?.suspicion !== undefined) return `the member may be corrupt: ${this.#member.suspicion}`;
    if (problems.length > 0) return `the backup has a problem: ${problems.join(", ")}`;
    return lagMs > this.#lagMsMax ? `the repository lags by ${Math.round(lagMs / 1000)} s` : undefined;
  }

  get isUploader(): boolean {
    return this.#backup?.isUploader ?? false;
  }

  get isUnencryptedRefused(): boolean {
    return this.#backup?.isUnencryptedRefused ?? false;
  }

  get lagMs(): number {
    return this.#backup?.lagMs ?? this.#clock.monotonic() - this.#completeMs;
  }

  get window(): ContinuousBackupCounters["window"] {
    return this.#backup?.window;
  }

  get problems(): ContinuousBackupCounters["problems"] {
    return this.#backup?.problems ?? ["no-base"];
  }

  get judged(): ContinuousBackupCounters["judged"] {
    return this.#backup?.judged ?? { verdict: undefined, good: undefined };
  }

  get lastBaseAt(): number {
    return this.#backup?.lastBaseAt ?? 0;
  }

  get verification(): ContinuousBackupCounters["verification"] {
    return this.#backup?.verification ?? { attemptedMs: 0, succeededMs: 0 };
  }

  get isVerificationPostponed(): boolean {
    return this.#backup?.isVerificationPostponed ?? false;
  }
}
