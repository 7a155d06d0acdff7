/** The random distributions that plans are drawn from. */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";

export function pick<T>(random: SeededRandom, values: readonly T[]): T {
  return values[random.below(values.length)];
}

export function exponentialDelay(random: SeededRandom, meanMs: number): number {
  return -Math.log(1 - random.float()) * meanMs;
}
