/** A virtual clock that starts at 0 and advances only when the test steps it. */
import { setImmediate } from "node:timers/promises";
import { VirtualClock } from "../../src/platform/virtual/clock.ts";
import { Scheduler } from "../../src/platform/virtual/scheduler.ts";

export class ManualClock extends VirtualClock {
  constructor() {
    super(new Scheduler(), 0);
  }

  /** Number of scheduled timers and `nextIteration` callbacks. */
  get pendingTimers(): number {
    return this.scheduler.pendingCount;
  }

  /** Advances time and runs the callbacks that become due. Promise reactions run only after it returns. */
  advance(ms: number): void {
    const untilMs = this.scheduler.nowMs + ms;
    while (this.scheduler.stepUntil(untilMs));
  }

  /** Like {@link advance}, but drains the microtask queue first and after every callback. */
  async advanceAsync(ms: number): Promise<void> {
    const untilMs = this.scheduler.nowMs + ms;
    do await setImmediate();
    while (this.scheduler.stepUntil(untilMs));
  }

  /** Runs every callback and promise reaction that is due without advancing time. */
  settle(): Promise<void> {
    return this.advanceAsync(0);
  }
}
