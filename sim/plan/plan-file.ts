/** Plans as JSON files. Unlike a seed, a saved plan stays valid when the generator changes. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Plan } from "./plan.ts";

export function readPlan(file: string): Plan {
  return JSON.parse(readFileSync(file, "utf8")) as Plan;
}

/** Writes the plan to the working directory. @returns the file name. */
export function saveFailingPlan(plan: Plan): string {
  const file = `sim-failure-${plan.seed}.json`;
  writeFileSync(file, JSON.stringify(plan, null, 1));
  return file;
}
