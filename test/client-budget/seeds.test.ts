/** `QUORATE_BUDGET_SEEDS=FIRST-LAST` selects other seeds than those that the mutations need. */
import { expect, test } from "vitest";
import { everyNth } from "../support/counts.ts";
import { mutations } from "./mutations.ts";
import { drawPlan } from "./plan.ts";
import { runSeed } from "./run.ts";

function selectedSeeds(range: string | undefined): number[] {
  if (range === undefined) return everyNth(3, [...new Set(mutations.map(({ seed }) => seed))]);
  if (!/^\d+(-\d+)?$/.test(range)) throw new Error(`QUORATE_BUDGET_SEEDS must be SEED or FIRST-LAST, not ${range}`);
  const [first, last = first] = range.split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}

test.each(selectedSeeds(process.env["QUORATE_BUDGET_SEEDS"]))("seed %i keeps the guarantees", async (seed) => {
  expect(await runSeed(seed), JSON.stringify(drawPlan(seed))).toEqual([]);
});
