/** Consecutive failures of the backup loop: their backoff, and a log line at most once a minute. */
import { InvariantError } from "../../base/assert.ts";
import { backoffMs } from "../../base/backoff.ts";
import { PlainDataError } from "../repository/encryption.ts";
import { type BackupContext, reportProblem } from "./context.ts";
import type { LagTracker } from "./lag-tracker.ts";

const retryMs = { first: 200, max: 5_000 };
const repeatedErrorMs = 60_000;

export class UploadFailures {
  readonly #context: BackupContext;
  readonly #lag: LagTracker;
  #inARow = 0;
  /** Monotonic times. */
  #retryAtMs = 0;
  #loggedMs = -Infinity;

  constructor(context: BackupContext, lag: LagTracker) {
    this.#context = context;
    this.#lag = lag;
  }

  get isFailing(): boolean {
    return this.#inARow > 0;
  }

  get isBackingOff(): boolean {
    return this.#context.member.platform.clock.monotonic() < this.#retryAtMs;
  }

  succeeded(): void {
    if (this.#inARow === 0) return;
    this.#inARow = 0;
    this.#loggedMs = -Infinity;
    this.#context.log.info("changes reach the backup repository again");
  }

  failed(error: unknown): void {
    if (error instanceof InvariantError) throw error;
    // The guard has reported a refusal, and the member leaves its timeline next.
    if (this.#context.signal.aborted || error instanceof PlainDataError) return;
    const nowMs = this.#context.member.platform.clock.monotonic();
    this.#context.counters.failures.changes++;
    this.#retryAtMs = nowMs + backoffMs(retryMs, this.#inARow++);
    if (nowMs - this.#loggedMs < repeatedErrorMs) return;
    this.#loggedMs = nowMs;
    reportProblem(this.#context, "failed to upload changes to the backup repository; retrying", {
      error,
      "lag-seconds": Math.round(this.#lag.lagMs / 1000),
    });
  }
}
