/** Counts the key-value and lease requests that took a second or more. The list of slow calls keeps too few for a rate. */
import { Recent } from "./recent.ts";

export const overdueMs = 1_000;
const secondsMax = 3_600;

export class OverdueRequests {
  /** Only the seconds that had any. */
  readonly #seconds = new Recent<{ readonly second: number; count: number }>(secondsMax);
  #last = { second: -Infinity, count: 0 };

  add(monotonicMs: number): void {
    const second = Math.floor(monotonicMs / 1000);
    if (second !== this.#last.second) this.#seconds.add((this.#last = { second, count: 0 }));
    this.#last.count++;
  }

  since(monotonicMs: number): number {
    const first = Math.floor(monotonicMs / 1000);
    return this.#seconds.list().reduce((total, { second, count }) => (second >= first ? total + count : total), 0);
  }
}
