/** Selects which short operations are timed. Two clock reads would cost each of them 1% or more. */
import type { Clock } from "../../platform/clock.ts";

/** The first operations are all timed, so that the metrics of a quiet member are exact. */
const exactCount = 1_000;
/** After that, one operation in this many is timed, with a matching weight. */
const sampleSize = 32;

export class Sampler {
  #count = 0;

  /** @returns the monotonic start time, or -1 if this operation is not timed. */
  begin(clock: Clock): number {
    const isTimed = this.#count < exactCount || this.#count % sampleSize === 0;
    this.#count++;
    return isTimed ? clock.monotonic() : -1;
  }

  /** The number of operations that the current sample represents. */
  get weight(): number {
    return this.#count <= exactCount ? 1 : sampleSize;
  }
}
