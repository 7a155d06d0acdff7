/** The applied index of this member, and the callers that wait for it to advance. */
import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import type { ConfState } from "../../wire/raft/types.ts";

const WAIT_MS_MAX = 1_000;

/** A position in the Raft log and the configuration at that position. */
export interface AppliedPosition {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

interface Waiter {
  readonly index: number;
  readonly timer: Timer;
  readonly resolve: () => void;
  readonly reject: (error: EtcdError) => void;
}

export class Applied {
  readonly #clock: Clock;
  readonly #waiters = new Set<Waiter>();
  #index: number;
  #term: number;
  #confState: ConfState;

  constructor(clock: Clock, { index, term, confState }: AppliedPosition) {
    this.#clock = clock;
    this.#index = index;
    this.#term = term;
    this.#confState = confState;
  }

  get index(): number {
    return this.#index;
  }

  /** Term of the entry at {@link index}. */
  get term(): number {
    return this.#term;
  }

  /** The Raft configuration as of {@link index}. */
  get confState(): ConfState {
    return this.#confState;
  }

  /** Records that the next entry has been applied. */
  moveTo(index: number, term: number): void {
    this.#index = index;
    this.#term = term;
  }

  setConfState(confState: ConfState): void {
    this.#confState = confState;
  }

  /** Resets the position after a snapshot has replaced the state machine. */
  resetToSnapshot({ index, term, confState }: AppliedPosition): void {
    assert(index > this.#index, "a snapshot advances the applied index");
    this.#index = index;
    this.#term = term;
    this.#confState = confState;
  }

  /**
   * Resolves when the entry at `index` is applied.
   * @throws {EtcdError} `timeoutWaitAppliedIndex` after one second, or `stopped`.
   */
  until(index: number): Promise<void> {
    if (this.#index >= index) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(() => {
        this.#waiters.delete(waiter);
        reject(new EtcdError("timeoutWaitAppliedIndex"));
      }, WAIT_MS_MAX);
      const waiter = { index, timer, resolve, reject };
      this.#waiters.add(waiter);
    });
  }

  /** Resolves the waiters whose entry is applied. Call it after the Raft core has been notified of the apply. */
  release(): void {
    for (const waiter of this.#waiters) {
      if (waiter.index > this.#index) continue;
      this.#waiters.delete(waiter);
      waiter.timer.cancel();
      waiter.resolve();
    }
  }

  failAll(reason: ReasonName): void {
    for (const { timer, reject } of this.#waiters) {
      timer.cancel();
      reject(new EtcdError(reason));
    }
    this.#waiters.clear();
  }
}
