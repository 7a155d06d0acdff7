/** Minimizes a failing plan (less time, fewer faults and operations, fewer clients) while the same checker still fails. */
import type { Plan } from "../plan/plan.ts";
import type { SimulationResult } from "../run/simulation-result.ts";

const clientLists = [
  "clients",
  "watchers",
  "keepers",
  "libraryUsers",
  "errorProbes",
  "lateKeepers",
  "lockUsers",
  "candidates",
  "impatientWaiters",
  "pipeliners",
  "termProbes",
  "backlogWatchers",
] as const;

export interface Shrinking {
  readonly plan: Plan;
  readonly result: SimulationResult;
  readonly runs: number;
}

/** @param deadline - the `performance.now()` after which no run starts. */
export async function shrink(
  plan: Plan,
  result: SimulationResult,
  run: (plan: Plan) => Promise<SimulationResult>,
  deadline: number,
): Promise<Shrinking> {
  const failingChecker = result.violations[0]?.checker;
  let best: Shrinking = { plan, result, runs: 0 };
  let runs = 0;
  const attempt = async (candidate: Plan): Promise<boolean> => {
    if (performance.now() >= deadline) return false;
    runs += 1;
    const outcome = await run(candidate);
    if (!outcome.violations.some(({ checker }) => checker === failingChecker)) return false;
    best = { plan: candidate, result: outcome, runs };
    return true;
  };
  const untilFailure = Math.min(plan.durationMs, Math.ceil((result.failedAtMs ?? Infinity) / 500) * 500 + 500);
  for (const durationMs of [plan.durationMs / 8, plan.durationMs / 4, plan.durationMs / 2, untilFailure]) {
    if (durationMs >= plan.durationMs) continue;
    if (await attempt(until(best.plan, durationMs))) break;
  }
  for (let size = Math.ceil(best.plan.faults.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let start = 0; start < best.plan.faults.length;) {
      const { faults } = best.plan;
      const fewer = [...faults.slice(0, start), ...faults.slice(start + size)];
      if (!(await attempt({ ...best.plan, faults: fewer }))) start += size;
    }
  }
  for (let index = (plan.load?.operations.length ?? 0) - 1; index >= 0; index--) {
    const { load } = best.plan;
    const operations = load?.operations.filter((_, place) => place !== index) ?? [];
    await attempt({ ...best.plan, load: load && { ...load, operations } });
  }
  for (const list of clientLists) {
    for (let index = (best.plan[list]?.length ?? 0) - 1; index >= 0; index--) {
      await attempt({ ...best.plan, [list]: best.plan[list]?.filter((_, place) => place !== index) });
    }
  }
  return { ...best, runs };
}

function until(plan: Plan, durationMs: number): Plan {
  return { ...plan, durationMs, faults: plan.faults.filter(({ atMs }) => atMs <= durationMs) };
}
