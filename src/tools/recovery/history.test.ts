import { describe, expect, test } from "vitest";
import type { SalvagedRun } from "../../storage/wal/salvage.ts";
import { commonIndex, historyFrom } from "./history.ts";

/** A run of WAL entries that starts at `first`, with one digit for each entry's term. */
function stretch(first: number, terms: string): SalvagedRun {
  const starts = terms
    .split("")
    .flatMap((term, at) => (terms[at - 1] === term ? [] : [{ index: first + at, term: Number(term) }]));
  return { first, last: first + terms.length - 1, terms: starts };
}

const at = (index: number, term: number) => ({ index, term });

describe("a history", () => {
  test("continues from a database through WALs that share an entry", () => {
    const logs = [stretch(3, "11122"), stretch(6, "2233")];
    const { steps, end } = historyFrom(at(5, 1), logs);
    expect(end).toEqual(at(9, 3));
    expect(steps).toEqual([
      { stretch: 0, after: 5, to: 7 },
      { stretch: 1, after: 7, to: 9 },
    ]);
  });

  test("keeps the tail that would win an election", () => {
    // The first WAL has a longer tail, written by a deposed leader.
    const logs = [stretch(0, "0111111"), stretch(0, "01112")];
    expect(historyFrom(at(2, 1), logs)).toEqual({ steps: [{ stretch: 1, after: 2, to: 4 }], end: at(4, 2) });
    const later = historyFrom(at(0, 0), logs);
    expect(later.end).toEqual(at(4, 2));
  });

  test("drops entries that a later term has overwritten", () => {
    // Only the first WAL reaches the database; the second one agrees with it up to 4.
    const logs = [stretch(2, "11111"), stretch(4, "122")];
    expect(historyFrom(at(2, 1), logs)).toEqual({
      steps: [
        { stretch: 0, after: 2, to: 4 },
        { stretch: 1, after: 4, to: 6 },
      ],
      end: at(6, 2),
    });
  });

  test("ends at the database if the WALs are older, start after a gap, or conflict with it", () => {
    expect(historyFrom(at(9, 2), [stretch(0, "01111")])).toEqual({ steps: [], end: at(9, 2) });
    expect(historyFrom(at(9, 2), [stretch(12, "222")])).toEqual({ steps: [], end: at(9, 2) });
    expect(historyFrom(at(9, 2), [stretch(8, "333")])).toEqual({ steps: [], end: at(9, 2) });
  });

  test("shares the entries before the first difference with another history", () => {
    const logs = [stretch(0, "0111111"), stretch(0, "01112")];
    const [base, early] = [at(0, 0), at(2, 1)];
    const old = { base: early, history: historyFrom(early, [logs[0]]) };
    const best = { base, history: historyFrom(base, [{ first: 0, last: -1, terms: [] }, logs[1]]) };
    expect(commonIndex(old, best, logs)).toBe(3);
  });
});
