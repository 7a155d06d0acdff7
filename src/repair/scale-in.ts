/** Executes the steps of {@link planScaleIn}, and inspects the cluster again before each. */
import { messageOf } from "../base/errors.ts";
import { ClientError } from "../client/client-error.ts";
import { methods } from "../client/methods.ts";
import { formatId } from "../membership/member.ts";
import { sleep } from "../platform/sleep.ts";
import { Code, reasons } from "../wire/errors.ts";
import { type ClusterAccess, type ClusterReport, inspectCluster, withClient } from "./cluster-health.ts";
import { MissingMembers } from "./missing-members.ts";
import type { PlannedStep } from "./replace-member.ts";
import { type MemberHealth, nameOf } from "./replacement.ts";
import { planScaleIn, type ScaleInStep } from "./scale-in-plan.ts";
import { findCorruptVoters } from "./source-check.ts";

export interface ScaleInJob {
  readonly access: ClusterAccess;
  /** The number of members that remain. */
  readonly replicas: number;
  /** Prints a progress line for the operator. */
  readonly print: (line: string) => void;
  readonly isDryRun: boolean;
  /** Called with the printed plan before the first change. Rejects to cancel the job. */
  readonly onPlan: (plan: readonly PlannedStep[]) => Promise<void>;
}

/** The scale-in cannot continue. The completed steps remain in effect, and are safe. */
export class ScaleInError extends Error {
  override readonly name = "ScaleInError";
}

/** Members reject a removal until they have been connected to each other for five seconds. */
const stalledMsMax = 30_000;
const pollMs = 500;

/** Rejects with a {@link ScaleInError} that gives the reason. */
export async function scaleIn(job: ScaleInJob): Promise<void> {
  const { replicas, print } = job;
  const initialAccess = { ...job.access, missing: new MissingMembers(job.access) };
  const { steps, access } = await prepare({ ...job, access: initialAccess }).catch((cause: unknown) => {
    throw new ScaleInError(messageOf(cause), { cause });
  });
  const planned = steps.map((step) => ({ kind: step.kind, description: describe(step) }));
  for (const [position, { description }] of planned.entries()) print(`${position + 1}. ${description}`);
  await job.onPlan(planned);
  if (steps.length === 0) return print(`Nothing to do: no member has an ordinal of ${replicas} or more.`);
  if (job.isDryRun) return;

  const { clock } = access;
  let deadlineMs = clock.monotonic() + stalledMsMax;
  for (;;) {
    try {
      const step = await performNextStep({ ...job, access });
      if (step === undefined) return print(`Done. Now lower the StatefulSet's replicas to ${replicas}.`);
      if (step.kind === "remove") deadlineMs = clock.monotonic() + stalledMsMax;
    } catch (cause) {
      if (!isTransient(cause) || clock.monotonic() >= deadlineMs) throw new ScaleInError(messageOf(cause), { cause });
      await sleep(clock, pollMs);
    }
  }
}

/** @returns the plan, and access through the remaining members only: a removed member stops before it responds. */
async function prepare(job: ScaleInJob) {
  const { cluster, plan, corruptIds } = await firstPlan(job);
  if ("refused" in plan) throw new ScaleInError(plan.refused);
  const corrupt = plan.remaining.find(({ id }) => corruptIds.includes(id));
  if (corrupt !== undefined) {
    throw new ScaleInError(`the data of ${nameOf(corrupt)} differs from the majority's; repair it first`);
  }
  const endpoints = plan.remaining.flatMap((member) => clientUrlsOf(member, cluster));
  return { steps: plan.steps, access: { ...job.access, endpoints } };
}

/** Plans, and compares the voters. Waits for a paused member or an election as long as a later step would. */
async function firstPlan({ access, replicas, print }: ScaleInJob) {
  const { clock } = access;
  const deadlineMs = clock.monotonic() + stalledMsMax;
  for (let attempt = 1; ; attempt++) {
    try {
      const cluster = await inspectCluster(access);
      const plan = planScaleIn(cluster, replicas);
      if ("refused" in plan && plan.isTransient === true) throw new ScaleInError(plan.refused);
      const hasSteps = "steps" in plan && plan.steps.length > 0;
      const corruptIds = hasSteps ? await findCorruptVoters(access, { verdict: "optional", print }) : [];
      return { cluster, plan, corruptIds };
    } catch (error) {
      if (!isTransient(error) || clock.monotonic() >= deadlineMs) throw error;
      if (attempt === 1) print(`Retrying for up to ${stalledMsMax / 1000}s: ${messageOf(error)}`);
    }
    await sleep(clock, pollMs);
  }
}

/** @returns the step, or undefined if none was left. */
async function performNextStep({ access, replicas, print }: ScaleInJob): Promise<ScaleInStep | undefined> {
  const { endpoints, timeoutMs } = access;
  const cluster = await inspectCluster(access);
  const plan = planScaleIn(cluster, replicas);
  if ("refused" in plan) throw new ScaleInError(plan.refused);
  const step = plan.steps.at(0);
  if (step?.kind === "moveLeader") {
    await withClient(access, clientUrlsOf(step.from, cluster), (client) =>
      client.call(methods.moveLeader, { targetID: step.to.id }, { timeoutMs }),
    );
    print(`${nameOf(step.to)} is now the leader.`);
  } else if (step !== undefined) {
    const { member } = step;
    await withClient(access, endpoints, (client) =>
      client.call(methods.memberRemove, { ID: member.id }, { timeoutMs }),
    );
    print(`Removed ${nameOf(member)} (${formatId(member.id)}).`);
  }
  return step;
}

/** The first plan was feasible, so a later one may be refused only because a member missed one poll. */
function isTransient(error: unknown): boolean {
  if (error instanceof ScaleInError) return true;
  // `connect` and the comparison wrap the errors of their calls.
  if (!(error instanceof ClientError)) return error instanceof Error && isTransient(error.cause);
  if (error.code === Code.Unavailable || error.code === Code.DeadlineExceeded) return true;
  return [reasons.unhealthy, reasons.notLeader, reasons.memberNotFound, reasons.timeoutLeaderTransfer].some(
    ({ message }) => message === error.description,
  );
}

function clientUrlsOf({ id }: MemberHealth, { members }: ClusterReport): readonly string[] {
  return members.find((member) => member.id === id)?.clientUrls ?? [];
}

function describe(step: ScaleInStep): string {
  if (step.kind === "moveLeader") return `transfer leadership from ${nameOf(step.from)} to ${nameOf(step.to)}`;
  return `remove ${nameOf(step.member)}${step.member.isUp ? "" : ", which is missing"}`;
}
