import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { runPlan } from "../cli/run-seed.ts";
import { drawPlan } from "../plan/draw.ts";
import { describeFault } from "../plan/plan.ts";

test("a short run with faults has no violations, and a second run has the same trace", async () => {
  const plan = drawPlan({ seed: 6, minutes: 0.1, members: 3 });
  let acknowledgedPuts = 0;
  const first = await runPlan(plan, undefined, {
    onHistory({ operations }) {
      acknowledgedPuts = operations.filter(
        ({ request, outcome }) => request.kind === "put" && outcome.kind === "ok",
      ).length;
    },
  });
  expect(first.violations).toEqual([]);
  expect(first.operations).toBeGreaterThan(30);
  expect(acknowledgedPuts).toBeGreaterThan(0);
  expect(first.watchMessages).toBeGreaterThan(0);
  expect(first.eventLog.join("\n")).toContain(describeFault(plan.faults[0]));
  const second = await runPlan(plan, undefined);
  expect(second.traceHash).toBe(first.traceHash);
}, 120_000);

test("a mutation is caught by a plan that passes without it", async () => {
  const plan = drawPlan({ seed: 1, minutes: fullOr(0.2, 0.1), members: 3, faults: ["compareHashes"] });
  const { violations } = await runPlan(plan, "apply-twice");
  expect(violations).not.toEqual([]);
  expect((await runPlan(plan, undefined)).violations).toEqual([]);
}, 120_000);
