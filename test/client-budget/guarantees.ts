/** What docs/decisions/0019-client-budget.md promises to the clients of a plan. */
import { frameBytes } from "./link.ts";
import { bytesOf, type Group, type Plan } from "./plan.ts";
import type { Operation, Size } from "./requests.ts";

const MiB = 1 << 20;
export const ceilingBytes = ({ budgetBytes }: Plan): number => budgetBytes + Math.min(budgetBytes / 2, 16 * MiB);
/** Below this, the budget has room for every connection, and nothing is evicted. */
export const roomBytes = ({ budgetBytes }: Plan): number => (5 / 8) * budgetBytes;
/** Above this, a paused client may lose what it holds without a grant. */
export const criticalBytes = ({ budgetBytes }: Plan): number => (7 / 8) * budgetBytes;
export const stepBytes = ({ budgetBytes }: Plan): number => Math.min(budgetBytes / 8, 16 * MiB);
/** For a call that waits only for its own transfer. */
export const immediateMs = 200;
/** For how long slow clients hold up a queue, for each step that they take. */
export const stepMs = 500;
/** For a call that waits while the budget has room. */
const promptMs = 2000;
/** A stalled call is evicted after this long. */
export const callStallMs = 10_000;

export const neverResumes = ({ kind }: Group): boolean => kind === "frozen" || kind === "abandoning";
const isStopped = ({ kind }: Group): boolean => kind === "frozen" || kind === "paused";
const totalBytes = (groups: readonly Group[]): number => groups.reduce((sum, group) => sum + bytesOf(group), 0);

/** Its proxy delivers none of a client's requests until the member accepts all of them. */
export const needsAllAtOnce = ({ kind, operation, callsEach }: Group): boolean =>
  kind === "proxied" && operation === "put" && callsEach > 1;

export const uploads = ({ operation }: Group): boolean => operation === "put" || operation === "txn";
/** Spread over many connections, each request sends one frame before its window shrinks. */
const firstWindowBytes = (group: Group): number =>
  uploads(group) && group.clients > 3 ? group.clients * group.callsEach * frameBytes : 0;

export function mayFail(plan: Plan, group: Group): boolean {
  if (needsAllAtOnce(group))
    return totalBytes(plan.groups) > plan.budgetBytes + Math.min(0.2 * plan.budgetBytes, 8 * MiB);
  return neverResumes(group) || (group.kind === "paused" && group.operation === "watch");
}

/** While there is room, a queue grants a step this often, to one connection after the other. */
export const quickStepMs = 200;
const turnsMs = (plan: Plan, groups: readonly Group[]): number => (quickStepMs * totalBytes(groups)) / stepBytes(plan);

/** Once these clients run, each call takes a tick per window, as over a distance. */
const readsInRoundTrips = ({ kind, operation, size, clients, conduct }: Group): boolean =>
  (kind === "fast" || kind === "proxied" || (kind === "paused" && conduct.pause!.untilMs < 10_000)) &&
  operation !== "put" &&
  size === "large" &&
  clients * (conduct.proxy?.connections ?? 1) > 3 &&
  conduct.receiveWindow === 65_535;

/** These calls end so soon that they may take many steps without ever filling the budget. */
const endsWithinSteps = (group: Group): boolean =>
  group.kind === "distant" ||
  (group.kind === "slow" && ["get", "stream"].includes(group.operation) && group.size === "medium") ||
  readsInRoundTrips(group);

/** The budget has room for five steps. */
export const fillMs = 5 * stepMs;

export function withRoomMs(plan: Plan): number {
  return fillMs + turnsMs(plan, plan.groups.filter(endsWithinSteps));
}

/** The response needs no grant, or has left it for a socket buffer. */
export const holdsWithoutGrant = ({ operation, size, conduct }: Group): boolean =>
  size === "small" || (size === "medium" && operation !== "put" && conduct.receiveWindow > 65_535);

/** Behind a proxy, a renewal follows its client's large requests, until these are admitted or refused. */
export function renewalMs(plan: Plan, group: Group): number {
  if (group.kind !== "proxied" || group.operation !== "put") return promptMs;
  const others = plan.groups.filter((other) => other !== group);
  return 5000 + (mayFail(plan, group) ? turnsMs(plan, others) : 0);
}

/** Stalled watchers are evicted early, and responses stop below the level at which events do. */
const leavesRoomForEvents = ({ budgetBytes }: Plan, group: Group): boolean =>
  group.operation === "get" ||
  (group.operation === "watch" && neverResumes(group) && bytesOf(group) < 1.2 * budgetBytes);

/** With one step of grants, they reach the level at which every request waits. */
export const fillsWithFirstWindows = (plan: Plan, group: Group): boolean =>
  isStopped(group) && firstWindowBytes(group) >= (3 / 4) * plan.budgetBytes - stepBytes(plan);

/** The longest that a call of another client may take, whatever the budget holds. */
export function bystanderMs(plan: Plan, operation: Operation, size: Size): number {
  const { groups } = plan;
  if (size === "small") return immediateMs;
  if (operation === "watch")
    return groups.every((group) => leavesRoomForEvents(plan, group)) ? promptMs + 1000 : Infinity;
  const competes = (group: Group): boolean =>
    group.operation === "txn"
      ? operation !== "stream"
      : group.operation === operation && (group.size === size || operation === "stream");
  if (!groups.some(competes)) return immediateMs;
  // Neither stopped processes nor a few connections fill the budget with grants.
  const [group] = groups;
  return groups.length === 1 &&
    (isStopped(group) || (group.clients <= (group.operation === "get" ? 3 : 1) && group.kind !== "proxied"))
    ? promptMs +
        turnsMs(plan, groups.filter(readsInRoundTrips)) +
        (fillsWithFirstWindows(plan, group) ? callStallMs : 0)
    : Infinity;
}
