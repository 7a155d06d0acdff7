/** The times of a window's writes, and their distribution for a chart. */

export interface WriteCounts {
  /** Time if the time of any write is known. Writes without one are then left out. */
  readonly axis: "time" | "revision";
  /** Consecutive, and of equal width. Empty without writes. */
  readonly buckets: readonly WriteBucket[];
}

export interface WriteBucket {
  /** Milliseconds since 1970, or revisions. `end` is exclusive. */
  readonly start: number;
  readonly end: number;
  readonly writes: number;
  /** The window that selects its writes; undefined without writes. */
  readonly since: number | undefined;
  readonly until: number | undefined;
}

export class RevisionTimes {
  readonly #revisions: readonly number[];
  /** NaN if unknown. */
  readonly #timesMs: Float64Array;

  /** @param revisions - ascending. */
  constructor(revisions: readonly number[]) {
    this.#revisions = revisions;
    this.#timesMs = new Float64Array(revisions.length).fill(NaN);
  }

  async load(timeOf: (revision: number) => Promise<number | undefined>): Promise<void> {
    for (const [at, revision] of this.#revisions.entries()) this.#timesMs[at] = (await timeOf(revision)) ?? NaN;
  }

  readonly timeOf = (revision: number): number | undefined => {
    let [low, high] = [0, this.#revisions.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#revisions[middle] < revision) low = middle + 1;
      else high = middle;
    }
    return this.#revisions[low] === revision && !Number.isNaN(this.#timesMs[low]) ? this.#timesMs[low] : undefined;
  };
}

/** @param revisions - one for each write, in any order. */
export function countWrites(revisions: readonly number[], times: RevisionTimes, bucketsMax: number): WriteCounts {
  const axis = revisions.some((revision) => times.timeOf(revision) !== undefined) ? "time" : "revision";
  const positions = revisions.map((revision) => (axis === "time" ? (times.timeOf(revision) ?? NaN) : revision));
  const first = positions.reduce((low, each) => (each < low ? each : low), Infinity);
  const last = positions.reduce((high, each) => (each > high ? each : high), -Infinity);
  if (first > last) return { axis, buckets: [] };
  const width = Math.ceil((last + 1 - first) / bucketsMax);
  const buckets = Array.from({ length: Math.floor((last - first) / width) + 1 }, (_, at) => ({
    start: first + at * width,
    end: first + (at + 1) * width,
    writes: 0,
    since: undefined as number | undefined,
    until: undefined as number | undefined,
  }));
  for (const [at, revision] of revisions.entries()) {
    if (Number.isNaN(positions[at])) continue;
    const bucket = buckets[Math.floor((positions[at] - first) / width)];
    bucket.writes++;
    bucket.since = Math.min(bucket.since ?? Infinity, revision - 1);
    bucket.until = Math.max(bucket.until ?? 0, revision);
  }
  return { axis, buckets };
}
