/** Runs one seed, and returns a summary that can be sent between processes. */
import type { Mutation } from "../mutations/mutation.ts";
import { mutations, type MutationName } from "../mutations/mutations.ts";
import { drawLoadPlan, isLoadSeed } from "../plan/draw-load.ts";
import { drawPlan } from "../plan/draw.ts";
import type { Plan } from "../plan/plan.ts";
import type { SimulationOptions, SimulationResult } from "../run/simulation-result.ts";
import { simulate } from "../run/simulation.ts";

export interface Task {
  readonly seed: number;
  readonly minutes: number;
  readonly members: number | undefined;
  readonly mutation: MutationName | undefined;
  /** Every plan has members that apply ahead. */
  readonly applyAhead?: true | undefined;
  /** Every plan has a steady load instead of faults. */
  readonly load?: true | undefined;
}

export interface Summary extends Task {
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly operations: number;
  readonly unknown: number;
  readonly boots: number;
  readonly isUndecided: boolean;
  readonly uncrossed: SimulationResult["uncrossed"];
  /** Each violation as `checker: message`. */
  readonly violations: readonly string[];
}

export function planOf({ seed, minutes, members, mutation, applyAhead, load }: Task): Plan {
  const definition: Mutation | undefined = mutation === undefined ? undefined : mutations[mutation];
  const hasLoad = definition === undefined ? isLoadSeed(seed) : definition.load !== undefined;
  if (load ?? hasLoad) return drawLoadPlan({ seed, minutes, members, applyAhead, ...definition?.load });
  // Most mutations are detectable only in a cluster that tolerates a failed member.
  const hinted = definition === undefined ? undefined : (definition.hints?.members ?? (seed % 4 === 0 ? 5 : 3));
  return drawPlan({
    backup: definition && false,
    scarceMemory: definition && false,
    failovers: definition && [],
    locks: definition && false,
    ordering: definition && false,
    old: definition && false,
    applyAhead: applyAhead ?? (definition && false),
    ...definition?.hints,
    seed,
    minutes,
    members: members ?? hinted,
  });
}

export async function runPlan(
  plan: Plan,
  mutation: MutationName | undefined,
  options: SimulationOptions = {},
): Promise<SimulationResult> {
  const definition: Mutation | undefined = mutation === undefined ? undefined : mutations[mutation];
  const undo = definition?.install();
  try {
    return await simulate(plan, { disabledInvariant: definition?.disabledInvariant, ...options });
  } finally {
    undo?.();
  }
}

export async function runTask(task: Task): Promise<Summary> {
  const { traceHash, virtualMs, operations, unknown, boots, isUndecided, uncrossed, violations } = await runPlan(
    planOf(task),
    task.mutation,
  );
  const found = violations.map(({ checker, message }) => `${checker}: ${message}`);
  return { ...task, traceHash, virtualMs, operations, unknown, boots, isUndecided, uncrossed, violations: found };
}
