/** Replays each saved plan in this folder. A plan failed once, and its file name states the cause. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { runPlan } from "../cli/run-seed.ts";
import { readPlan } from "../plan/plan-file.ts";

const names = readdirSync(import.meta.dirname).filter((name) => name.endsWith(".json"));

test.each(names)("the plan %s passes every checker", async (name) => {
  const { violations, isUndecided } = await runPlan(readPlan(join(import.meta.dirname, name)), undefined);
  expect(violations).toEqual([]);
  expect(isUndecided).toBe(false);
});
