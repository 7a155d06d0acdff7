import { expect, test } from "vitest";
import { drawPlan } from "../plan/draw.ts";
import type { Plan } from "../plan/plan.ts";
import type { SimulationResult } from "../run/simulation-result.ts";
import { shrink } from "./shrink.ts";

const plan = drawPlan({ seed: 3, minutes: 2, members: 3 });
const culprits = [plan.faults[3], plan.faults[9]];

/** Fails if the plan has both culprits and at least one client. */
function outcomeOf({ faults, clients }: Plan, checker = "watch"): SimulationResult {
  const fails = culprits.every((culprit) => faults.includes(culprit)) && clients.length > 0;
  const violations = fails ? [{ checker, message: "", details: [] }] : [];
  return { violations, failedAtMs: undefined } as unknown as SimulationResult;
}

test("shrinking removes everything that the failure does not depend on", async () => {
  const { plan: short, runs } = await shrink(plan, outcomeOf(plan), (one) => Promise.resolve(outcomeOf(one)), Infinity);
  expect(short.faults).toEqual(culprits);
  expect(short.clients).toHaveLength(1);
  expect(short.watchers).toHaveLength(0);
  expect(runs).toBeLessThan(150);
});

test("shrinking ignores a different failure, and starts no run after the deadline", async () => {
  const other = await shrink(plan, outcomeOf(plan), (one) => Promise.resolve(outcomeOf(one, "lease")), Infinity);
  expect(other.plan).toEqual(plan);
  const late = await shrink(plan, outcomeOf(plan), (one) => Promise.resolve(outcomeOf(one)), 0);
  expect(late.runs).toBe(0);
});
