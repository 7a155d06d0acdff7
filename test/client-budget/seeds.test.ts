/** Runs a sample of the named cases. `QUORATE_BUDGET_SEEDS=FIRST-LAST` selects other seeds, and `QUORATE_BUDGET_MIB` their budget. */
import { everyNth } from "../support/counts.ts";
import { failingCases, largeCases, mutatedCases, testDrawnCases, testNamedCases } from "./cases.ts";
import { smallestBudgetMiB } from "./plan.ts";
import type { Case } from "./run.ts";

function sampledCases(): Case[] {
  const named = [...mutatedCases, ...largeCases, ...failingCases];
  return everyNth(
    3,
    named.filter((_, index) => index % 2 === 0),
  );
}

function selectedCases(range: string, budgetMiB: number): Case[] {
  if (!/^\d+(-\d+)?$/.test(range)) throw new Error(`QUORATE_BUDGET_SEEDS must be SEED or FIRST-LAST, not ${range}`);
  if (!(budgetMiB >= smallestBudgetMiB)) throw new Error(`QUORATE_BUDGET_MIB must be at least ${smallestBudgetMiB}`);
  const [first, last = first] = range.split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => ({ seed: first + index, budgetMiB }));
}

const { QUORATE_BUDGET_SEEDS: range, QUORATE_BUDGET_MIB: budgetMiB = smallestBudgetMiB } = process.env;
if (range === undefined) testNamedCases(sampledCases());
else testDrawnCases(selectedCases(range, Number(budgetMiB)));
