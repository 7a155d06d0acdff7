/** Turns the times and revisions that a user gives into a window of revisions. */
import { UncoveredTimeError } from "../history/covered-time.ts";
import type { Past } from "../history/past.ts";

/** The writes with `since < revision <= until`, which lead from the state at `since` to the state at `until`. */
export interface Window {
  readonly since: bigint;
  readonly until: bigint;
}

/** A revision, or a time in milliseconds since 1970. */
export type Bound = bigint | number;

export interface ResolvedWindow extends Window {
  /** One for each time that the backup does not cover. The last revision that is known to precede it takes its place. */
  readonly uncovered: readonly UncoveredTimeError[];
}

/** @param since - undefined is the start of the cluster's history. @param until - undefined is the newest revision. */
export async function resolveWindow(
  past: Past,
  bounds: { readonly since: Bound | undefined; readonly until: Bound | undefined },
): Promise<ResolvedWindow> {
  const uncovered: UncoveredTimeError[] = [];
  const revisionOf = async (bound: Bound, isStart = false): Promise<bigint> => {
    // The empty store has revision 1.
    if (typeof bound === "bigint") return bound > 0n ? bound : 1n;
    try {
      const revision = await past.revisionAt(bound);
      // A start includes the writes of its millisecond, so that a listed time selects its write, unless the backup begins there.
      return isStart ? await past.revisionAt(bound - 1).catch(() => revision) : revision;
    } catch (error) {
      if (!(error instanceof UncoveredTimeError) || error.before === undefined) throw error;
      uncovered.push(error);
      return error.before;
    }
  };
  const until = bounds.until === undefined ? await past.newest() : await revisionOf(bounds.until);
  const oldest = past.cluster?.oldest ?? 1n;
  const since = await revisionOf(bounds.since ?? (oldest <= until ? oldest : 1n), true);
  if (since > until) throw new Error(`the start, revision ${since}, is after the end, revision ${until}`);
  return { since, until, uncovered };
}
