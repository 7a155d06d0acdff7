/**
 * Executes the steps from {@link nextStep}, and inspects the cluster again before each. It can be interrupted at any
 * point: another call resumes the replacement.
 */
import { messageOf } from "../base/errors.ts";
import { ClientError } from "../client/client-error.ts";
import type { Client } from "../client/tools/client.ts";
import { methods } from "../client/methods.ts";
import { formatId, isPublished } from "../membership/member.ts";
import { Code, reasons } from "../wire/errors.ts";
import {
  type ClusterAccess,
  type ClusterReport,
  inspectCluster,
  type MemberReport,
  pause,
  withClient,
} from "./cluster-health.ts";
import { LearnerProgress } from "./learner-progress.ts";
import {
  matchesNameOrId,
  type MemberHealth,
  nameOf,
  nextStep,
  planOf,
  type Replacement,
  type Step,
} from "./replacement.ts";
import { findCorruptVoters } from "./source-check.ts";

export interface ReplacementJob {
  readonly access: ClusterAccess;
  readonly replacement: Replacement;
  /** Prints a progress line for the operator. */
  readonly print: (line: string) => void;
  /** Only print the plan. */
  readonly isDryRun?: boolean;
  /** Called with the printed plan before the first change. Rejects to cancel the job. */
  readonly onPlan?: (plan: readonly PlannedStep[]) => Promise<void>;
  /** The caller starts the new member, so the job ends once the learner has been added. */
  readonly isStartedByCaller?: boolean;
  /** Members that the caller has found corrupt. Default: the voters are compared before the first change. */
  readonly corruptIds?: readonly bigint[];
  /** How long the new member may take to start, and to catch up; undefined means no limit. */
  readonly waitTimeoutMs?: number | undefined;
}

export interface PlannedStep {
  readonly kind: Step["kind"];
  readonly description: string;
}

/** The replacement cannot continue. The completed steps remain in effect, and are safe. */
export class ReplacementError extends Error {
  override readonly name = "ReplacementError";
}

/** A member became unavailable during a membership change, which may or may not have been applied. */
class UnknownOutcome extends Error {
  override readonly name = "UnknownOutcome";
}

/** Rejections of a step that another client, or a member with auto-join, has just performed. */
const concurrentChanges = [reasons.memberNotFound, reasons.peerUrlExists, reasons.memberNotLearner];

/** Limit on consecutive unknown outcomes, and on consecutive polls at which the next step is unsafe. */
const retriesMax = 10;
/** Members reject membership changes until they have been connected to each other for five seconds. */
const unhealthyMsMax = 20_000;
const pollMs = 1_000;
/** The interval between progress lines. */
const progressMs = 10_000;

/** Rejects with a {@link ReplacementError} that gives the reason. */
export async function replaceMember(job: ReplacementJob): Promise<void> {
  const { print } = job;
  let { replacement } = job;
  let access = job.access;
  let isAnnounced = false;
  let retries = 0;
  let { corruptIds } = job;
  for (;;) {
    let cluster = await (isAnnounced ? inspectWithRetry(access) : inspect(access));
    // The initial endpoint may belong to the member that is being removed.
    access = { ...access, endpoints: endpointsOf(job.access, cluster) };
    if (!isAnnounced) {
      // Decided once, so that the new learner is never removed because it misses a request.
      replacement = { ...replacement, lostLearnerId: findLostLearner(cluster, replacement)?.id };
      const plan = announce(cluster, { ...job, replacement });
      await job.onPlan?.(plan);
      if (plan.length === 0 || job.isDryRun === true) return;
      if (job.onPlan !== undefined) {
        // The operator may have taken long to confirm, and a missing member may have returned.
        cluster = await inspect(access);
        const now = announce(cluster, { ...job, replacement, print: () => undefined });
        const removals = (steps: readonly PlannedStep[]) => steps.filter(({ kind }) => kind === "remove");
        if (JSON.stringify(removals(now)) !== JSON.stringify(removals(plan))) {
          throw new ReplacementError("the cluster has changed since the plan was made; run the command again");
        }
      }
    }
    isAnnounced = true;
    corruptIds ??= await checkSources(cluster, { ...job, access });
    const step = transferFromCorrupt(cluster, corruptIds) ?? nextStep(cluster, replacement, true);
    if (step.kind === "refused") {
      // The plan was feasible at the start, so a member may just have missed one poll.
      if (++retries > retriesMax) throw new ReplacementError(step.reason);
      await pause(access.clock, pollMs);
      continue;
    }
    if (step.kind === "start" && job.isStartedByCaller === true) return;
    if (step.kind === "done") return print(`Done: ${replacement.name} is a voting member.`);
    try {
      await perform(step, cluster, { ...job, access });
      retries = 0;
    } catch (error) {
      const isOutdated = concurrentChanges.some(({ message }) => isReason(error, message));
      if (!(error instanceof UnknownOutcome) && !isOutdated) throw error;
      if (++retries > retriesMax) throw new ReplacementError(messageOf(error), { cause: error });
      await pause(access.clock, pollMs);
    }
  }
}

/** A learner that has started cannot start again with an empty directory, so it needs a new ID. */
function findLostLearner({ members }: ClusterReport, { old, peerUrls }: Replacement): MemberReport | undefined {
  const member = members.find((each) => each.peerUrls.some((url) => peerUrls.includes(url)));
  if (member === undefined || old === undefined || !matchesNameOrId(member, old)) return undefined;
  return member.isLearner && isPublished(member) && member.status === undefined ? member : undefined;
}

/** A new member copies the leader's database. @returns the members that must not be its source. */
async function checkSources({ members }: ClusterReport, { access, print }: ReplacementJob): Promise<readonly bigint[]> {
  try {
    const corruptIds = await findCorruptVoters(access);
    for (const member of members) {
      if (corruptIds.includes(member.id))
        print(`Warning: the data of ${nameOf(member)} differs from the majority's; it will not be copied.`);
    }
    return corruptIds;
  } catch (cause) {
    throw new ReplacementError(messageOf(cause), { cause });
  }
}

function transferFromCorrupt({ members, leaderId }: ClusterReport, corruptIds: readonly bigint[]): Step | undefined {
  const from = members.find(({ id }) => id === leaderId && corruptIds.includes(id));
  const to = members.find(({ id, isUp, isLearner }) => isUp && !isLearner && !corruptIds.includes(id));
  return from === undefined || to === undefined ? undefined : { kind: "moveLeader", from, to };
}

async function inspect(access: ClusterAccess): Promise<ClusterReport> {
  try {
    return await inspectCluster(access);
  } catch (cause) {
    throw new ReplacementError(`no member at ${access.endpoints.join(",")} responds: ${messageOf(cause)}`, { cause });
  }
}

/** Retries, because the network between this machine and the cluster may fail briefly. */
async function inspectWithRetry(access: ClusterAccess): Promise<ClusterReport> {
  for (let tries = 1; ; tries++) {
    try {
      return await inspect(access);
    } catch (error) {
      if (tries > retriesMax) throw error;
    }
    await pause(access.clock, pollMs);
  }
}

function endpointsOf({ endpoints }: ClusterAccess, { members }: ClusterReport): readonly string[] {
  const known = members.filter(({ isUp, isLearner }) => isUp && !isLearner).flatMap(({ clientUrls }) => clientUrls);
  return known.length === 0 ? endpoints : known;
}

/** Prints the plan. @throws {ReplacementError} if any step would be rejected. */
function announce(cluster: ClusterReport, { replacement, print }: ReplacementJob): PlannedStep[] {
  const plan = planOf(cluster, replacement);
  if ("refused" in plan) throw new ReplacementError(plan.refused);
  if (plan.length === 0) print(`Nothing to do: ${replacement.name} is a voting member.`);
  const steps = plan.map((step) => ({ kind: step.kind, description: describe(step, replacement) }));
  for (const [position, { description }] of steps.entries()) print(`${position + 1}. ${description}`);
  return steps;
}

function describe(step: Step, { name, peerUrls }: Replacement): string {
  switch (step.kind) {
    case "remove":
      if (step.successor !== undefined)
        return `remove ${nameOf(step.member)} once ${name} has been caught up for ten seconds`;
      return `remove ${nameOf(step.member)}${step.member.isUp ? "" : ", which is missing"}`;
    case "add":
      return `add ${name} at ${peerUrls.join(",")} as a learner`;
    case "start":
      return `wait until ${name} is started`;
    case "promote":
      return `promote ${name} once it has been caught up for ten seconds`;
    case "moveLeader":
      return `transfer leadership from ${nameOf(step.from)} to ${nameOf(step.to)}`;
  }
}

function perform(step: Step, cluster: ClusterReport, job: ReplacementJob): Promise<void> {
  switch (step.kind) {
    case "remove":
      return remove(step, cluster, job);
    case "add":
      return add(job);
    case "start":
      return waitUntilStarted(step.member, cluster, job);
    case "promote":
      return promote(step.member, job);
    case "moveLeader":
      return moveLeader(step.from, step.to, cluster, job);
  }
}

async function remove(
  { member, successor }: Extract<Step, { kind: "remove" }>,
  cluster: ClusterReport,
  job: ReplacementJob,
): Promise<void> {
  if (successor !== undefined && !(await waitUntilCaughtUp(successor, job))) return;
  // Send the request to another member: the removed member would stop before it responds.
  const others = { ...cluster, members: cluster.members.filter(({ id }) => id !== member.id) };
  const access = { ...job.access, endpoints: endpointsOf(job.access, others) };
  await sendChange({ ...job, access }, (client, timeoutMs) =>
    client.call(methods.memberRemove, { ID: member.id }, { timeoutMs }),
  );
  job.print(`Removed ${nameOf(member)} (${formatId(member.id)}). Its data directory can no longer be used.`);
}

async function add(job: ReplacementJob): Promise<void> {
  const { name, peerUrls } = job.replacement;
  const fields = { peerURLs: [...peerUrls], isLearner: true };
  const { member } = await sendChange(job, (client, timeoutMs) =>
    client.call(methods.memberAdd, fields, { timeoutMs }),
  );
  job.print(`Added ${name} (${formatId(member?.ID ?? 0n)}) as a learner.`);
}

async function waitUntilStarted({ id }: MemberHealth, cluster: ClusterReport, job: ReplacementJob): Promise<void> {
  const { access, replacement, print } = job;
  const others = cluster.members.filter((member) => member.isUp && member.id !== id);
  const peerUrls = others.flatMap((member) => member.peerUrls.slice(0, 1));
  const files = peerUrls.some((url) => url.startsWith("https:")) ? " and the same certificate flags as its peers" : "";
  print(`Start it now on its machine, with an empty data directory${files}:`);
  print(`  etcd --join ${peerUrls.join(",")} --name ${replacement.name}`);
  const reportProgress = progressReporter(job);
  for (;;) {
    const member = (await inspectWithRetry(access)).members.find((found) => found.id === id);
    if (member === undefined) return;
    if (member.isUp) return print(`${replacement.name} has started.`);
    reportProgress(
      member.name === ""
        ? `${replacement.name} has not been started yet`
        : `${replacement.name} does not respond at ${member.clientUrls.join(",") || "any client URL"}`,
    );
    await pause(access.clock, pollMs);
  }
}

async function promote(member: MemberHealth, job: ReplacementJob): Promise<void> {
  if (await waitUntilCaughtUp(member, job, () => tryPromote(member.id, job)))
    job.print(`Promoted ${job.replacement.name}.`);
}

/**
 * Waits until a learner has been caught up for long enough and `isDone` returns true.
 *
 * @returns false if it is not a learner anymore: another client may have promoted or removed it.
 */
async function waitUntilCaughtUp(
  { id }: MemberHealth,
  job: ReplacementJob,
  isDone: () => Promise<boolean> = () => Promise.resolve(true),
): Promise<boolean> {
  const { access, replacement } = job;
  const reportProgress = progressReporter(job);
  const progress = new LearnerProgress();
  for (;;) {
    const { members, leaderId } = await inspectWithRetry(access);
    const learner = members.find((member) => member.id === id);
    if (learner?.isLearner !== true) return false;
    const indexes = indexesOf(
      learner,
      members.find((member) => member.id === leaderId),
    );
    const now = access.clock.monotonic();
    if (progress.record(indexes, now) && (await isDone())) return true;
    reportProgress(
      indexes === undefined ? `${replacement.name} does not respond` : `${replacement.name} ${progress.describe(now)}`,
    );
    await pause(access.clock, pollMs);
  }
}

function indexesOf(learner: MemberReport, leader: MemberReport | undefined) {
  if (learner.status === undefined || leader?.status === undefined) return undefined;
  return { applied: Number(learner.status.raftAppliedIndex), leader: Number(leader.status.raftIndex) };
}

/** Requests the promotion. False if the leader does not consider the learner ready. */
async function tryPromote(id: bigint, job: ReplacementJob): Promise<boolean> {
  try {
    await sendChange(job, (client, timeoutMs) => client.call(methods.memberPromote, { ID: id }, { timeoutMs }));
    return true;
  } catch (error) {
    if (isReason(error, reasons.learnerNotReady.message)) return false;
    throw error;
  }
}

async function moveLeader(
  from: MemberHealth,
  to: MemberHealth,
  { members }: ClusterReport,
  { access, print }: ReplacementJob,
): Promise<void> {
  const urls = members.find(({ id }) => id === from.id)?.clientUrls ?? [];
  try {
    const { timeoutMs } = access;
    await withClient(access, urls, (client) => client.call(methods.moveLeader, { targetID: to.id }, { timeoutMs }));
    print(`${nameOf(to)} is now the leader.`);
  } catch (error) {
    // Leadership has already moved, as the next poll will show.
    if (isReason(error, reasons.notLeader.message)) return;
    if (isUnavailable(error)) throw new UnknownOutcome(messageOf(error), { cause: error });
    throw new ReplacementError(messageOf(error), { cause: error });
  }
}

/**
 * Sends a membership change, and retries while the members have not been connected for long enough.
 *
 * @throws {ReplacementError} if the cluster rejects it.
 * @throws {UnknownOutcome}
 */
async function sendChange<T>(
  { access }: ReplacementJob,
  action: (client: Client, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { clock, endpoints, timeoutMs } = access;
  const deadlineMs = clock.monotonic() + unhealthyMsMax;
  for (;;) {
    try {
      return await withClient(access, endpoints, (client) => action(client, timeoutMs));
    } catch (cause) {
      const isEarly = isReason(cause, reasons.unhealthy.message);
      if (!isEarly && isUnavailable(cause)) throw new UnknownOutcome(messageOf(cause), { cause });
      if (!isEarly || clock.monotonic() >= deadlineMs) throw new ReplacementError(messageOf(cause), { cause });
    }
    await pause(clock, pollMs);
  }
}

function isUnavailable(error: unknown): boolean {
  return error instanceof ClientError && (error.code === Code.Unavailable || error.code === Code.DeadlineExceeded);
}

function isReason(error: unknown, message: string): boolean {
  if (error instanceof ReplacementError) return isReason(error.cause, message);
  return error instanceof ClientError && error.description === message;
}

/**
 * Returns a function that periodically prints the state being waited for, and throws a {@link ReplacementError} after
 * the timeout.
 */
function progressReporter({
  access: { clock },
  print,
  waitTimeoutMs = Infinity,
}: ReplacementJob): (state: string) => void {
  const startMs = clock.monotonic();
  let printedMs = startMs;
  return (state) => {
    const now = clock.monotonic();
    if (now - startMs >= waitTimeoutMs) throw new ReplacementError(`${state}; run the same command again to resume`);
    if (now - printedMs < progressMs) return;
    printedMs = now;
    print(`  ${state}`);
  };
}
