/** Runs a plan on new server processes and returns the differences. */
import { SmallCache } from "../small-cache/small-cache.ts";
import { Deployment, type Instrumented } from "./deployment.ts";
import { MixedRun } from "./mixed-run.ts";
import { PairRun } from "./pair-run.ts";
import type { Difference, Plan } from "./plan.ts";

let built: SmallCache | undefined;

/** The program for plans with `smallCache`. It has the misses of the last such plan. */
export const smallCache = (): SmallCache => (built ??= new SmallCache(16 << 10));

export async function runPlan(plan: Plan, instrumented?: Instrumented): Promise<Difference[]> {
  const small = plan.setup.smallCache === true ? smallCache() : undefined;
  small?.reset();
  const deployment = new Deployment(plan.setup, small ?? instrumented);
  let run: PairRun | MixedRun | undefined;
  let failure: Difference | undefined;
  try {
    await deployment.start();
    run = plan.setup.mode === "pair" ? new PairRun(plan, deployment) : new MixedRun(plan, deployment);
    await run.run();
  } catch (error) {
    const kind = error instanceof Error ? error.message.split("\n")[0] : String(error);
    const logs = deployment.members.map(({ label, process }) => `${label}:\n${process?.lines.slice(-5).join("\n")}`);
    failure = { kind, step: run?.position ?? 0, detail: [reasonOf(error), ...logs].join("\n") };
  } finally {
    await deployment.close();
  }
  const differences = [...(run?.differences ?? []), ...(failure === undefined ? [] : [failure])];
  // A crash explains whatever was seen after it.
  const crashed = deployment.members.find(({ crash }) => crash !== undefined);
  if (crashed === undefined) return differences;
  return [
    { kind: `${crashed.program} crashed`, step: run?.position ?? 0, detail: `${crashed.label} ${crashed.crash}` },
  ];
}

export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : `${error.message}: ${reasonOf(error.cause)}`;
}
