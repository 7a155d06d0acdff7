/** Runs a sample of the named cases. `QUORATE_BUDGET_SEEDS=FIRST-LAST` selects other seeds, and `QUORATE_BUDGET_MIB` their budget. */
import { everyNth } from "../support/counts.ts";
import { expectedFailures, largeCases, mutatedCases, testCases } from "./cases.ts";
import { smallestBudgetMiB } from "./plan.ts";
import type { Case } from "./run.ts";

function selectedCases(range: string | undefined, budgetMiB: number): Case[] {
  if (range === undefined) {
    const named = [...mutatedCases, ...largeCases, ...expectedFailures];
    return everyNth(
      3,
      named.filter((_, index) => index % 2 === 0),
    );
  }
  if (!/^\d+(-\d+)?$/.test(range)) throw new Error(`QUORATE_BUDGET_SEEDS must be SEED or FIRST-LAST, not ${range}`);
  if (!(budgetMiB >= smallestBudgetMiB)) throw new Error(`QUORATE_BUDGET_MIB must be at least ${smallestBudgetMiB}`);
  const [first, last = first] = range.split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => ({ seed: first + index, budgetMiB }));
}

const { QUORATE_BUDGET_SEEDS: range, QUORATE_BUDGET_MIB: budgetMiB = smallestBudgetMiB } = process.env;
testCases(selectedCases(range, Number(budgetMiB)));
