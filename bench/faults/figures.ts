/** Computes one row of the fault table from a trial's observations. */
import type { Outcome } from "./load.ts";

interface Observations {
  readonly outcomes: readonly Outcome[];
  /** The index of the affected member. */
  readonly faulted: number;
  readonly elections: number;
  /** For each running member, the version of every key. Each key was put once. */
  readonly versions: readonly ReadonlyMap<string, number>[];
}

export type Figures = ReturnType<typeof figuresOf>;

export function figuresOf({ outcomes, faulted, elections, versions }: Observations) {
  const failed = outcomes.filter(({ error }) => error !== undefined);
  const acknowledged = outcomes.filter(({ isWrite, error }) => isWrite && error === undefined);
  const durations = outcomes.map(({ startMs, endMs }) => endMs - startMs);
  // Gaps count only while the load starts requests, and include an outage that lasts until its end.
  const [firstMs, lastMs] = [outcomes[0].startMs, outcomes.at(-1)!.startMs];
  const times = [firstMs, lastMs, ...acknowledged.map(({ endMs }) => Math.min(endMs, lastMs))].toSorted(
    (a, b) => a - b,
  );
  return {
    "ms between writes": Math.max(...times.slice(1).map((time, index) => time - times[index])),
    "failed at the faulted member": failed.filter(({ member }) => member === faulted).length,
    "failed at other members": failed.filter(({ member }) => member !== faulted).length,
    "ms for the slowest request": Math.max(...durations),
    "requests over 1 s": durations.filter((ms) => ms > 1_000).length,
    elections,
    "writes lost": acknowledged.filter(({ key }) => versions.some((stored) => !stored.has(key))).length,
    "applied twice": outcomes.filter(({ key }) => versions.some((stored) => (stored.get(key) ?? 0) > 1)).length,
  };
}
