/**
 * Finds the newest state that the sources can produce. A database holds the state up to one Raft entry; the WAL of any
 * member can continue from there:
 *
 *     database of m1   ════════╡ 6000
 *     WAL of m1               5000 ──── 7000 ####          corrupt after that
 *     WAL of m2                     6500 ──────── 9000     its database is lost
 *     ► m1's database, m1's WAL up to 7000, m2's up to 9000
 *
 * By Raft's Log Matching property, two WALs can be joined at an entry with the same index and term. The best history ends
 * at the highest (term, index), as in an election, so it contains every committed entry of any source. Its tail is kept,
 * because it may have been acknowledged.
 */
import { type WalPosition, type SalvagedRun, termAt } from "../../storage/wal/salvage.ts";

/** The entries `(after, to]` of one stretch: a contiguous run of readable WAL entries. */
export interface HistoryStep {
  /** An index into the given list of stretches. */
  readonly stretch: number;
  readonly after: number;
  readonly to: number;
}

export interface History {
  readonly steps: readonly HistoryStep[];
  readonly end: WalPosition;
}

/** Negative if `a` is less up to date than `b`. */
export function comparePositions(a: WalPosition, b: WalPosition): number {
  return a.term === b.term ? a.index - b.index : a.term - b.term;
}

/** The most up-to-date history that continues from a database. */
export function historyFrom(base: WalPosition, stretches: readonly SalvagedRun[]): History {
  let history: History = { steps: [], end: base };
  for (;;) {
    const longer = stretches
      .map((_stretch, number) => extend(base, history, stretches, number))
      .filter((candidate) => candidate !== undefined)
      .reduce<History | undefined>(
        (best, next) => (best === undefined || comparePositions(next.end, best.end) > 0 ? next : best),
        undefined,
      );
    if (longer === undefined) return history;
    history = longer;
  }
}

/** Index up to which two histories of one cluster are equal. */
export function commonIndex(
  a: { readonly base: WalPosition; readonly history: History },
  b: { readonly base: WalPosition; readonly history: History },
  stretches: readonly SalvagedRun[],
): number {
  const low = Math.max(a.base.index, b.base.index);
  for (let index = Math.min(a.history.end.index, b.history.end.index); index > low; index--) {
    if (termIn(a.base, a.history, stretches, index) === termIn(b.base, b.history, stretches, index)) return index;
  }
  // Entries applied to a database are committed, so all histories agree on them.
  return Math.min(low, a.history.end.index, b.history.end.index);
}

/** Extends `history` by a stretch. Undefined if the stretch is not more up to date or shares no entry with it. */
function extend(
  base: WalPosition,
  { steps, end }: History,
  stretches: readonly SalvagedRun[],
  number: number,
): History | undefined {
  const stretch = stretches[number];
  const last = { index: stretch.last, term: termAt(stretch, stretch.last) ?? 0 };
  if (comparePositions(last, end) <= 0 || last.index <= base.index) return undefined;
  const lowest = Math.max(base.index, stretch.first);
  for (let index = Math.min(end.index, stretch.last); index >= lowest; index--) {
    const term = termIn(base, { steps, end }, stretches, index);
    // Databases from before 3.5 do not store the term.
    if (term !== termAt(stretch, index) && !(index === base.index && base.term === 0 && index > 0)) continue;
    const prefix = steps
      .filter(({ after }) => after < index)
      .map((step) => ({ ...step, to: Math.min(step.to, index) }));
    return { steps: [...prefix, { stretch: number, after: index, to: last.index }], end: last };
  }
  return undefined;
}

function termIn(
  base: WalPosition,
  { steps }: History,
  stretches: readonly SalvagedRun[],
  index: number,
): number | undefined {
  if (index === base.index) return base.term;
  const step = steps.find(({ after, to }) => index > after && index <= to);
  return step === undefined ? undefined : termAt(stretches[step.stretch], index);
}
