/**
 * The equivalent of one etcd goroutine for failpoints. Its steps run in order. A failpoint that sleeps before a step
 * blocks that step and all later ones, but nothing else in the process.
 *
 *     pass(a) ──► a runs immediately                 no failpoint sleeps
 *     pass(b) ──► b sleeps ... pass(c) waits ──► b runs ──► c runs ──► onUnblocked
 */
import type { FailpointName, FailpointSlots } from "./failpoints.ts";

interface Step {
  readonly point: FailpointName | undefined;
  readonly run: () => void;
}

export interface FailpointPathOptions {
  readonly points: FailpointSlots;
  /** Called when the last queued step has run. */
  readonly onUnblocked: () => void;
  /** Called when a delayed step throws. The steps queued after it are dropped. */
  readonly onError: (error: unknown) => void;
}

export class FailpointPath {
  readonly #options: FailpointPathOptions;
  readonly #waiting: Step[] = [];
  #isBlocked = false;

  constructor(options: FailpointPathOptions) {
    this.#options = options;
  }

  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /** @param point - evaluated when all earlier steps have run. If undefined, the step waits only for those steps. */
  pass(point: FailpointName | undefined, run: () => void): void {
    if (this.#isBlocked) {
      this.#waiting.push({ point, run });
      return;
    }
    const sleep = this.#evaluate(point);
    if (sleep === undefined) return run();
    this.#isBlocked = true;
    this.#resume(sleep, run).catch((error: unknown) => {
      this.#waiting.length = 0;
      this.#isBlocked = false;
      this.#options.onError(error);
    });
  }

  #evaluate(point: FailpointName | undefined): Promise<void> | undefined {
    return point === undefined ? undefined : this.#options.points[point]?.hold();
  }

  async #resume(sleep: Promise<void>, run: () => void): Promise<void> {
    await sleep;
    run();
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      await this.#evaluate(next.point);
      next.run();
    }
    this.#isBlocked = false;
    this.#options.onUnblocked();
  }
}
