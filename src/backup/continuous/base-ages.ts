/**
 * How old bases are. The wall clock may jump, so the monotonic clock measures the age of each base that appeared while
 * this process watched. For older bases, a time stamp counts only as far as the base interval makes it plausible.
 */
import type { Clock } from "../../platform/clock.ts";
import type { Base } from "../repository/keys.ts";

export class BaseAges {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #startedMs: number;
  /** When each base was first listed. Undefined until the first listing; a base of that listing has no entry. */
  #seenMs: Map<string, number | undefined> | undefined;

  constructor(clock: Clock, baseIntervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = baseIntervalMs;
    this.#startedMs = clock.monotonic();
  }

  observe(bases: readonly Base[]): void {
    const known = this.#seenMs;
    const nowMs = this.#clock.monotonic();
    this.#seenMs = new Map(
      bases.map(({ key }) => [key, known === undefined || known.has(key) ? known?.get(key) : nowMs]),
    );
  }

  /** For the schedule, where too high an age only causes an early base. */
  estimate(base: Base): number {
    return this.#measured(base) ?? Math.max(this.#uptimeMs, this.#clock.now() - base.timeMs);
  }

  /** For retention, where too high an age deletes backups. @param bases - in the order of their history. */
  lowerBounds(bases: readonly Base[]): number[] {
    const ages: number[] = [];
    let next = { timeMs: this.#clock.now(), ageMs: 0 };
    for (const base of bases.toReversed()) {
      const measured = this.#measured(base);
      const stepMs = Math.min(Math.max(0, next.timeMs - base.timeMs), this.#intervalMs);
      next = { timeMs: base.timeMs, ageMs: measured ?? Math.max(next.ageMs + stepMs, this.#uptimeMs) };
      // One of the steps may be a jump of the clock.
      const stamped = Math.min(next.ageMs - this.#intervalMs, this.#clock.now() - base.timeMs);
      ages.push(measured ?? Math.max(stamped, this.#uptimeMs));
    }
    return ages.reverse();
  }

  get #uptimeMs(): number {
    return this.#clock.monotonic() - this.#startedMs;
  }

  #measured({ key }: Base): number | undefined {
    const seenMs = this.#seenMs?.get(key);
    return seenMs === undefined ? undefined : this.#clock.monotonic() - seenMs;
  }
}
