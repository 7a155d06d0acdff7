import { expect, test } from "vitest";
import { HeatMinute } from "../../wire/gen/quoratepb/statistics.ts";
import { mergeHeat } from "./heat-map.ts";

function minute(number: number, total: number, prefixes: Record<string, number>): HeatMinute {
  return HeatMinute.fromPartial({
    start: number * 60_000,
    total: { requests: total },
    prefixes: Object.entries(prefixes).map(([prefix, requests]) => ({
      prefix: Buffer.from(prefix),
      totals: { requests },
    })),
  });
}

test("members are added up by minute, with gaps filled and a row for the remainder", () => {
  const reported = [minute(100, 5, { "/a/": 4 }), minute(102, 9, { "/b/": 9 }), minute(100, 2, { "/a/": 2 })];
  // The first is from a member whose clock is wrong.
  const { minutes, rows } = mergeHeat([minute(0, 1, { "/old/": 1 }), ...reported]);
  expect([minutes.length, minutes.at(-1)]).toEqual([60, 102 * 60_000]);
  expect(rows.map(({ prefix, requests }) => [prefix?.text, ...requests.slice(-3)])).toEqual([
    ["/b/", 0, 0, 9],
    ["/a/", 6, 0, 0],
    [undefined, 1, 0, 0],
  ]);
});
