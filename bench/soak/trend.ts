/** Detects growth in a series of samples: a least-squares fit, with the standard error of the slope. */

export interface Point {
  /** The hours or operations since the start. */
  readonly at: number;
  readonly value: number;
}

export interface Trend {
  readonly mean: number;
  /** Growth per unit of `at`. */
  readonly slope: number;
  /** Standard error of the slope. */
  readonly error: number;
  /** The fitted growth from the first to the last sample. */
  readonly grown: number;
}

/** @param points - at least three. */
export function trendOf(points: readonly Point[]): Trend {
  const count = points.length;
  const meanAt = points.reduce((sum, { at }) => sum + at, 0) / count;
  const mean = points.reduce((sum, { value }) => sum + value, 0) / count;
  let sumOfSquares = 0;
  let sumOfProducts = 0;
  for (const { at, value } of points) {
    sumOfSquares += (at - meanAt) ** 2;
    sumOfProducts += (at - meanAt) * (value - mean);
  }
  const slope = sumOfProducts / sumOfSquares;
  let residuals = 0;
  for (const { at, value } of points) residuals += (value - mean - slope * (at - meanAt)) ** 2;
  const error = Math.sqrt(residuals / (count - 2) / sumOfSquares);
  return { mean, slope, error, grown: slope * (points[count - 1].at - points[0].at) };
}

export interface GrowthLimit {
  /** The largest acceptable growth per hour. */
  readonly perHour: number;
  /** Total growth up to this amount is ignored as noise or caches filling. */
  readonly atLeast: number;
}

/** Whether the slope exceeds the limit by more than three standard errors. */
export function growsBeyond({ slope, error, grown }: Trend, limit: GrowthLimit): boolean {
  return slope - 3 * error > limit.perHour && grown > limit.atLeast;
}
