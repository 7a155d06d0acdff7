/**
 * The costliest unit and integration tests run fewer iterations, unless `QUORATE_FULL=1` is set. CI sets it, and so
 * does vitest.config.ts for every other suite.
 */
const isFull = process.env["QUORATE_FULL"] === "1";

/** Selects a count, a size, a stride or a list of cases. The test must still be able to fail with `quick`. */
export function fullOr<T>(full: T, quick: T): T {
  return isFull ? full : quick;
}

/** Every `stride`th case from the first, or all cases in a full run. For variants of one behavior. */
export function everyNth<const T>(stride: number, cases: readonly T[]): T[] {
  return cases.filter((_, index) => isFull || index % stride === 0);
}
