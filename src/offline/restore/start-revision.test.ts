import * as fc from "fast-check";
import { expect, test } from "vitest";
import { startRevision } from "./start-revision.ts";

const nowMs = Date.UTC(2027, 0, 1);

test("no restore reuses a revision, whichever earlier state its sources hold", () => {
  const life = fc.record({
    durationMs: fc.oneof(fc.integer({ min: 1, max: 1_000 }), fc.integer({ min: 1, max: 30 * 86_400_000 })),
    writesPerSecond: fc.integer({ min: 0, max: 99_000 }),
    source: fc.nat(),
  });
  const restores = fc.property(fc.nat(), fc.array(life, { maxLength: 20 }), (first, lives) => {
    const backups = [first];
    let [timeMs, seen] = [nowMs, first + 1_000_000_000];
    for (const { durationMs, writesPerSecond, source } of lives) {
      const start = startRevision(backups[source % backups.length], timeMs);
      expect(start).toBeGreaterThan(seen);
      seen = start + Math.floor((durationMs * writesPerSecond) / 1000);
      timeMs += durationMs;
      backups.push(start, seen);
    }
  });
  return fc.assert(restores, { numRuns: 300 });
});

test.each([
  ["a clock at 1970", 500, 1_000],
  ["a clock in 2020", 500, Date.UTC(2020, 0, 1)],
  ["a clock that is behind an earlier restore", startRevision(500, nowMs), nowMs - 86_400_000],
  ["a clock in 9999", 500, Date.UTC(9999, 0, 1)],
  ["an earlier restore with a huge bump", 2 ** 52, nowMs],
])("with %s, a restore exceeds its sources, and one a minute later exceeds that", (_, highest, timeMs) => {
  const [first, second] = [startRevision(highest, timeMs), startRevision(highest, timeMs + 60_000)];
  expect(first).toBeGreaterThan(highest + 1_000_000_000);
  expect(second).toBeGreaterThanOrEqual(first + 60_000);
  expect(second).toBeLessThan(highest + 2 ** 50);
});

test("a restore after a clock was corrected exceeds the restore with the slow clock", () => {
  for (const slowMs of [0, Date.UTC(2025, 11, 31), nowMs - 60_000])
    expect(startRevision(500, nowMs)).toBeGreaterThan(startRevision(500, slowMs));
});

test("every clock gives a safe integer above the sources", () => {
  const highest = fc.oneof(
    fc.nat(),
    fc.nat().map((below) => Number.MAX_SAFE_INTEGER - 1 - below),
  );
  const anyClock = fc.property(highest, fc.double({ min: -8.64e15, max: 8.64e15, noNaN: true }), (revision, timeMs) => {
    const start = startRevision(revision, timeMs);
    expect(Number.isSafeInteger(start) && start > revision).toBe(true);
  });
  return fc.assert(anyClock);
});
