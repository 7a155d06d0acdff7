/**
 * Does what {@link nextStep} says, one step after the other, and looks at the cluster anew before each. It may end at any
 * moment: whoever calls it again goes on.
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
  lookAtCluster,
  type MemberReport,
  pause,
  withMembers,
} from "./cluster-health.ts";
import { LearnerProgress } from "./learner-progress.ts";
import { isCalled, type MemberHealth, nameOf, nextStep, planOf, type Replacement, type Step } from "./replacement.ts";
import { findCorruptVoters } from "./source-check.ts";

export interface ReplacementJob {
  readonly access: ClusterAccess;
  readonly wish: Replacement;
  /** Gets a line for people. */
  readonly say: (line: string) => void;
  /** Only say what would be done. */
  readonly isTrial?: boolean;
  /** The caller starts the new member: the job is done when the cluster awaits it. */
  readonly isStartedByCaller?: boolean;
  /** Members that the caller has found corrupt. Default: the voters are compared before the first change. */
  readonly corruptIds?: readonly bigint[];
  /** How long the new member may take to be started, and to catch up; undefined: for ever. */
  readonly patienceMs?: number | undefined;
}

/** The replacement cannot go on; what is done so far stays, and harms nothing. */
export class ReplacementError extends Error {
  override readonly name = "ReplacementError";
}

/** A member went away while it was asked for a change: only a look at the cluster tells whether that was done. */
class UnknownOutcome extends Error {
  override readonly name = "UnknownOutcome";
}

/** In a row: of changes whose outcome is unknown, and of looks at which the cluster is not fit for the next step. */
const setbacksMax = 10;
/** Members refuse changes until they have been connected to each other for five seconds. */
const refusedMsMax = 20_000;
const lookMs = 1_000;
/** Between two lines about something that takes long. */
const progressMs = 10_000;

/** @throws {ReplacementError} by rejection, with the reason. */
export async function replaceMember(job: ReplacementJob): Promise<void> {
  const { say } = job;
  let { wish } = job;
  let access = job.access;
  let isAnnounced = false;
  let setbacks = 0;
  let { corruptIds } = job;
  for (;;) {
    const cluster = await (isAnnounced ? lookPatiently(access) : look(access));
    // The member that was asked first may be the one that goes.
    access = { ...access, endpoints: endpointsOf(job.access, cluster) };
    if (!isAnnounced) {
      // Decided once, so that the new learner is never removed because it misses a request.
      wish = { ...wish, lostLearnerId: findLostLearner(cluster, wish)?.id };
      if (!announce(cluster, { ...job, wish })) return;
    }
    isAnnounced = true;
    corruptIds ??= await checkSources(cluster, { ...job, access });
    const step = transferFromCorrupt(cluster, corruptIds) ?? nextStep(cluster, wish, true);
    if (step.kind === "refused") {
      // What was fit at the beginning may have missed one look.
      if (++setbacks > setbacksMax) throw new ReplacementError(step.reason);
      await pause(access.clock, lookMs);
      continue;
    }
    if (step.kind === "start" && job.isStartedByCaller === true) return;
    if (step.kind === "done") return say(`Done: ${wish.name} is a voting member.`);
    try {
      await perform(step, cluster, { ...job, access });
      setbacks = 0;
    } catch (error) {
      if (!(error instanceof UnknownOutcome)) throw error;
      if (++setbacks > setbacksMax) throw new ReplacementError(error.message, { cause: error });
      await pause(access.clock, lookMs);
    }
  }
}

/** A learner that has started cannot start again with an empty directory, so it needs a new ID. */
function findLostLearner({ members }: ClusterReport, { old, peerUrls }: Replacement): MemberReport | undefined {
  const member = members.find((each) => each.peerUrls.some((url) => peerUrls.includes(url)));
  if (member === undefined || old === undefined || !isCalled(member, old)) return undefined;
  return member.isLearner && isPublished(member) && member.status === undefined ? member : undefined;
}

/** A new member copies the leader's database. @returns the members that must not be its source. */
async function checkSources({ members }: ClusterReport, { access, say }: ReplacementJob): Promise<readonly bigint[]> {
  try {
    const corruptIds = await findCorruptVoters(access);
    for (const member of members) {
      if (corruptIds.includes(member.id))
        say(`Warning: the data of ${nameOf(member)} differs from the majority's; it will not be copied.`);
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

async function look(access: ClusterAccess): Promise<ClusterReport> {
  try {
    return await lookAtCluster(access);
  } catch (cause) {
    throw new ReplacementError(`no member at ${access.endpoints.join(",")} responds: ${messageOf(cause)}`, { cause });
  }
}

/** The network between this machine and the cluster may fail for a moment. */
async function lookPatiently(access: ClusterAccess): Promise<ClusterReport> {
  for (let tries = 1; ; tries++) {
    try {
      return await look(access);
    } catch (error) {
      if (tries > setbacksMax) throw error;
    }
    await pause(access.clock, lookMs);
  }
}

function endpointsOf({ endpoints }: ClusterAccess, { members }: ClusterReport): readonly string[] {
  const known = members.filter(({ isUp, isLearner }) => isUp && !isLearner).flatMap(({ clientUrls }) => clientUrls);
  return known.length === 0 ? endpoints : known;
}

/** Says the whole plan. @returns whether there is something to do. @throws {ReplacementError} when a step will be refused. */
function announce(cluster: ClusterReport, { wish, say, isTrial }: ReplacementJob): boolean {
  const plan = planOf(cluster, wish);
  if ("refused" in plan) throw new ReplacementError(plan.refused);
  if (plan.length === 0) {
    say(`Nothing to do: ${wish.name} is a voting member.`);
    return false;
  }
  for (const [position, step] of plan.entries()) say(`${position + 1}. ${describe(step, wish)}`);
  return isTrial !== true;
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
      return untilStarted(step.member, cluster, job);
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
  if (successor !== undefined && !(await keepsUp(successor, job))) return;
  // It would not live to answer.
  const others = { ...cluster, members: cluster.members.filter(({ id }) => id !== member.id) };
  const access = { ...job.access, endpoints: endpointsOf(job.access, others) };
  await change({ ...job, access }, (client, timeoutMs) =>
    client.call(methods.memberRemove, { ID: member.id }, { timeoutMs }),
  );
  job.say(`Removed ${nameOf(member)} (${formatId(member.id)}). Its data directory can no longer be used.`);
}

async function add(job: ReplacementJob): Promise<void> {
  const { name, peerUrls } = job.wish;
  const fields = { peerURLs: [...peerUrls], isLearner: true };
  const { member } = await change(job, (client, timeoutMs) => client.call(methods.memberAdd, fields, { timeoutMs }));
  job.say(`Added ${name} (${formatId(member?.ID ?? 0n)}) as a learner.`);
}

async function untilStarted({ id }: MemberHealth, cluster: ClusterReport, job: ReplacementJob): Promise<void> {
  const { access, wish, say } = job;
  const others = cluster.members.filter((member) => member.isUp && member.id !== id);
  const peerUrls = others.flatMap((member) => member.peerUrls.slice(0, 1));
  const files = peerUrls.some((url) => url.startsWith("https:")) ? " and the same certificate flags as its peers" : "";
  say(`Start it now on its machine, with an empty data directory${files}:`);
  say(`  etcd --join ${peerUrls.join(",")} --name ${wish.name}`);
  const wait = waiting(job);
  for (;;) {
    const member = (await lookPatiently(access)).members.find((found) => found.id === id);
    if (member === undefined) return;
    if (member.isUp) return say(`${wish.name} has started.`);
    wait(
      member.name === ""
        ? `${wish.name} has not been started yet`
        : `${wish.name} does not respond at ${member.clientUrls.join(",") || "any client URL"}`,
    );
    await pause(access.clock, lookMs);
  }
}

async function promote(member: MemberHealth, job: ReplacementJob): Promise<void> {
  if (await keepsUp(member, job, () => isPromoted(member.id, job))) job.say(`Promoted ${job.wish.name}.`);
}

/**
 * Waits until a learner has kept up for long enough, and `isDone`.
 *
 * @returns false when it is a learner no more: somebody else may have promoted or removed it.
 */
async function keepsUp(
  { id }: MemberHealth,
  job: ReplacementJob,
  isDone: () => Promise<boolean> = () => Promise.resolve(true),
): Promise<boolean> {
  const { access, wish } = job;
  const wait = waiting(job);
  const keepingUp = new LearnerProgress();
  for (;;) {
    const { members, leaderId } = await lookPatiently(access);
    const learner = members.find((member) => member.id === id);
    if (learner?.isLearner !== true) return false;
    const indexes = indexesOf(
      learner,
      members.find((member) => member.id === leaderId),
    );
    const now = access.clock.monotonic();
    if (keepingUp.sees(indexes, now) && (await isDone())) return true;
    wait(indexes === undefined ? `${wish.name} does not respond` : `${wish.name} ${keepingUp.describe(now)}`);
    await pause(access.clock, lookMs);
  }
}

function indexesOf(learner: MemberReport, leader: MemberReport | undefined) {
  if (learner.status === undefined || leader?.status === undefined) return undefined;
  return { applied: Number(learner.status.raftAppliedIndex), leader: Number(leader.status.raftIndex) };
}

/** The leader has the last word on whether it is ready. */
async function isPromoted(id: bigint, job: ReplacementJob): Promise<boolean> {
  try {
    await change(job, (client, timeoutMs) => client.call(methods.memberPromote, { ID: id }, { timeoutMs }));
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
  { access, say }: ReplacementJob,
): Promise<void> {
  const urls = members.find(({ id }) => id === from.id)?.clientUrls ?? [];
  try {
    const { timeoutMs } = access;
    await withMembers(access, urls, (client) => client.call(methods.moveLeader, { targetID: to.id }, { timeoutMs }));
    say(`${nameOf(to)} leads.`);
  } catch (error) {
    // Another one leads already: the next look shows it.
    if (isReason(error, reasons.notLeader.message)) return;
    if (isUnavailable(error)) throw new UnknownOutcome(messageOf(error), { cause: error });
    throw new ReplacementError(messageOf(error), { cause: error });
  }
}

/**
 * Asks again while members say that they have not been connected for long enough.
 *
 * @throws {ReplacementError} the cluster refuses. @throws {UnknownOutcome}
 */
async function change<T>(
  { access }: ReplacementJob,
  action: (client: Client, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { clock, endpoints, timeoutMs } = access;
  const deadlineMs = clock.monotonic() + refusedMsMax;
  for (;;) {
    try {
      return await withMembers(access, endpoints, (client) => action(client, timeoutMs));
    } catch (cause) {
      const isEarly = isReason(cause, reasons.unhealthy.message);
      if (!isEarly && isUnavailable(cause)) throw new UnknownOutcome(messageOf(cause), { cause });
      if (!isEarly || clock.monotonic() >= deadlineMs) throw new ReplacementError(messageOf(cause), { cause });
    }
    await pause(clock, lookMs);
  }
}

function isUnavailable(error: unknown): boolean {
  return error instanceof ClientError && (error.code === Code.Unavailable || error.code === Code.DeadlineExceeded);
}

function isReason(error: unknown, message: string): boolean {
  if (error instanceof ReplacementError) return isReason(error.cause, message);
  return error instanceof ClientError && error.description === message;
}

/** Says what is waited for, now and then. @throws {ReplacementError} when patience ends. */
function waiting({ access: { clock }, say, patienceMs = Infinity }: ReplacementJob): (state: string) => void {
  const startMs = clock.monotonic();
  let saidMs = startMs;
  return (state) => {
    const now = clock.monotonic();
    if (now - startMs >= patienceMs) throw new ReplacementError(`${state}; run the same command again to resume`);
    if (now - saidMs < progressMs) return;
    saidMs = now;
    say(`  ${state}`);
  };
}
