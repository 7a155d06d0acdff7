/** Reduces a failing plan: first the setup, then the steps, then the fields of the remaining requests. */
import { isList, isMessage, type Message, type Value, without } from "./message.ts";
import type { Difference, Plan, Step } from "./plan.ts";
import { runPlan } from "./run.ts";

export interface Failure {
  readonly plan: Plan;
  readonly difference: Difference;
}

/** Without these fields a request could block, cost the quorum, lock out root or make a response depend on timing. */
const requiredFields = /^(Cluster|Lock|Election)\/|^KV\/Compact|^Auth\/User(Add|ChangePassword)/;

/** Every attempt starts new processes. Returns the smallest plan that showed the same kind of difference in time. */
export async function shrink(failure: Failure, seconds: number): Promise<Failure> {
  const deadline = performance.now() + seconds * 1000;
  const hasTime = (): boolean => performance.now() < deadline;
  let best = truncated(failure);
  const attempt = async (change: Partial<Plan>): Promise<boolean> => {
    if (!hasTime()) return false;
    const plan = { ...best.plan, ...change };
    const difference = (await runPlan(plan)).find(({ kind }) => kind === failure.difference.kind);
    if (difference !== undefined) best = truncated({ plan, difference });
    return difference !== undefined;
  };
  const keeping = async (keeps: (step: Step, at: number) => boolean): Promise<boolean> => {
    const steps = best.plan.steps.filter(keeps);
    return steps.length < best.plan.steps.length && attempt({ steps });
  };

  await keeping((_, at) => at === best.plan.steps.length - 1);
  await keeping((step, at) => at === best.difference.step || ("call" in step && step.call.startsWith("Auth")));
  for (const group of ["replace", "restart", "check", "watch"]) await keeping((step) => !(group in step));
  for (const option of ["concurrent", "tls", "snapshots", "smallQuota", "smallCache", "jwt"] as const) {
    if (best.plan.setup[option] === true) await attempt({ setup: { ...best.plan.setup, [option]: false } });
  }
  for (const group of [/^Auth/, /^(Cluster|Lock|Election)/, /^Maintenance/, /^Lease/, /^KV\/(Txn|Range|Delete)/]) {
    await keeping((step, at) => at === best.difference.step || !("call" in step && group.test(step.call)));
  }
  for (
    let size = Math.ceil(best.plan.steps.length / 2);
    size > 0 && hasTime();
    size = size > 1 ? Math.ceil(size / 2) : 0
  ) {
    for (let end = best.plan.steps.length; end > 0; end -= size) {
      await keeping((_, at) => at < end - size || at >= end);
    }
  }
  for (let at = best.plan.steps.length - 1; at >= 0; at--) {
    for (let choice = 0; at < best.plan.steps.length && hasTime();) {
      const step = simplerSteps(best.plan.steps[at]).at(choice);
      if (step === undefined) break;
      if (!(await attempt({ steps: best.plan.steps.with(at, step) }))) choice++;
    }
  }
  return best;
}

function truncated({ plan, difference }: Failure): Failure {
  return { plan: { ...plan, steps: plan.steps.slice(0, difference.step + 1) }, difference };
}

function simplerSteps(step: Step): Step[] {
  if ("watch" in step) return simpler(step.watch).map((watch) => ({ ...step, watch: watch as Message[] }));
  if (!("call" in step) || requiredFields.test(step.call)) return [];
  return simpler(step.request).map((request) => ({ ...step, request: request as Message }));
}

/** The value with one field or item removed, outermost first. */
function simpler(value: Value | undefined): Value[] {
  if (isList(value)) {
    const changed = value.flatMap((item, at) => simpler(item).map((other) => value.with(at, other)));
    return [...value.map((_, at) => value.toSpliced(at, 1)), ...changed];
  }
  if (!isMessage(value)) return [];
  const fields = Object.keys(value);
  const changed = fields.flatMap((field) => simpler(value[field]).map((other) => ({ ...value, [field]: other })));
  return [...fields.map((field) => without(value, field)), ...changed];
}
