import { expect, test } from "vitest";
import { slowSyncs } from "./slow-disk.ts";

test.each([
  { first: 0, betweenMs: 5 },
  { first: 1, betweenMs: 1_500 },
])("a disk recovers from overlapping faults when fault $first ends first", ({ first, betweenMs }) => {
  const times = { syncMs: 1 };
  const ends = [slowSyncs(times, 1_500), slowSyncs(times, 5)];
  expect(times.syncMs).toBe(5);
  ends[first]();
  expect(times.syncMs).toBe(betweenMs);
  ends[1 - first]();
  expect(times.syncMs).toBe(1);
});
