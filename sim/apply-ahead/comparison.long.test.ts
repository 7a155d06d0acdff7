import { expect, test } from "vitest";
import { compareWithWaiting } from "./comparison.ts";
import { drawSlowDiskPlan } from "./plan.ts";

const first = Number(process.env["QUORATE_SEED"] ?? 0) * 1_000 + 1;
const count = Number(process.env["QUORATE_RUNS"] ?? 60);
const seeds = Array.from({ length: count }, (_, run) => first + run);

test.each(seeds)("applying ahead is no worse than waiting on a slow disk (seed %i)", async (seed) => {
  const plan = drawSlowDiskPlan(seed);
  expect((await compareWithWaiting(plan)).problems, JSON.stringify(plan)).toEqual([]);
});
