/** Selects which short operations are timed. Two clock reads would cost each of them 1% or more. */
import type { Clock } from "../../platform/clock.ts";

/** Timed one by one before sampling begins, so that a quiet member shows each. */
const exactCount = 1_000;
/** Then one in so many, which counts for all of them. */
const sampleSize = 32;

export class Sampler {
  #count = 0;

  /** @returns when the operation began, on the monotonic clock; -1 when this one is not timed. */
  begin(clock: Clock): number {
    const isTimed = this.#count < exactCount || this.#count % sampleSize === 0;
    this.#count++;
    return isTimed ? clock.monotonic() : -1;
  }

  /** How many operations one that is timed now stands for. */
  get weight(): number {
    return this.#count <= exactCount ? 1 : sampleSize;
  }
}
