/** What docs/decisions/0019-client-budget.md promises to the clients of a plan. */
import { frameBytes } from "./link.ts";
import { budgetBytes, bytesOf, type Group } from "./plan.ts";
import type { Operation, Size } from "./requests.ts";

export const ceilingBytes = 1.5 * budgetBytes;
/** Below this, the budget has room for every connection, and nothing is evicted. */
export const roomBytes = (5 / 8) * budgetBytes;
/** Above this, a paused client may lose what it holds without a grant. */
export const criticalBytes = (7 / 8) * budgetBytes;
/** For a call that waits only for its own transfer. */
export const immediateMs = 200;
/** For how long slow clients hold up a queue, for each eighth of the budget that they take. */
const stepMs = 500;
/** For a call that waits while the budget has room. */
const promptMs = 2000;
/** A stalled call is evicted after this long. */
const callStallMs = 10_000;

export const neverResumes = ({ kind }: Group): boolean => kind === "frozen" || kind === "abandoning";
const isStopped = ({ kind }: Group): boolean => kind === "frozen" || kind === "paused";
const totalBytes = (plan: readonly Group[]): number => plan.reduce((sum, group) => sum + bytesOf(group), 0);

/** Its proxy delivers none of a client's requests until the member accepts all of them. */
export const needsAllAtOnce = ({ kind, operation, callsEach }: Group): boolean =>
  kind === "proxied" && operation === "put" && callsEach > 1;

const uploads = ({ operation }: Group): boolean => operation === "put" || operation === "txn";
/** Spread over many connections, each request sends one frame before its window shrinks. */
const firstWindowBytes = (plan: readonly Group[]): number =>
  plan
    .filter((group) => uploads(group) && group.clients > 3)
    .reduce((sum, { clients, callsEach }) => sum + clients * callsEach * frameBytes, 0);

export function mayFail(plan: readonly Group[], group: Group): boolean {
  if (needsAllAtOnce(group)) return totalBytes(plan) > 1.2 * budgetBytes;
  // These reach the ceiling if they arrive while a deadlock is being resolved.
  if (uploads(group) && plan.some(needsAllAtOnce) && firstWindowBytes(plan) > budgetBytes) return true;
  return neverResumes(group) || (group.kind === "paused" && group.operation === "watch");
}

/** While there is room, a queue grants an eighth of the budget every 0.2 s, to one connection after the other. */
const turnsMs = (groups: readonly Group[]): number => (200 * totalBytes(groups)) / (budgetBytes / 8);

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

export function withRoomMs(plan: readonly Group[]): number {
  return 5 * stepMs + turnsMs(plan.filter(endsWithinSteps));
}

/** The response needs no grant, or has left it for a socket buffer. */
export const holdsWithoutGrant = ({ operation, size, conduct }: Group): boolean =>
  size === "small" || (size === "medium" && operation !== "put" && conduct.receiveWindow > 65_535);

/** Behind a proxy, a renewal follows its client's large requests, which wait for those of other clients. */
export function renewalMs(plan: readonly Group[], group: Group): number {
  if (group.kind !== "proxied" || group.operation !== "put") return promptMs;
  // Only evictions end an overload that is spread over several connections.
  if (mayFail(plan, group) && group.conduct.proxy?.connections !== 1) return Infinity;
  const others = plan.filter((other) => other !== group);
  if (others.some(uploads)) return Infinity;
  return 5000 + (mayFail(plan, group) ? turnsMs(others) : 0);
}

/** Stalled watchers are evicted early, and responses stop below the level at which events do. */
const leavesRoomForEvents = (group: Group): boolean =>
  group.operation === "get" ||
  (group.operation === "watch" && neverResumes(group) && bytesOf(group) < 1.2 * budgetBytes);

/** With one step of grants, they reach the level at which every request waits. */
const fillsWithFirstWindows = (group: Group): boolean =>
  isStopped(group) && firstWindowBytes([group]) >= (3 / 4 - 1 / 8) * budgetBytes;

/** The longest that a call of another client may take, whatever the budget holds. */
export function bystanderMs(plan: readonly Group[], operation: Operation, size: Size): number {
  if (size === "small") return immediateMs;
  if (operation === "watch") return plan.every(leavesRoomForEvents) ? promptMs + 1000 : Infinity;
  const competes = (group: Group): boolean =>
    group.operation === "txn"
      ? operation !== "stream"
      : group.operation === operation && (group.size === size || operation === "stream");
  if (!plan.some(competes)) return immediateMs;
  // Neither stopped processes nor a few connections fill the budget with grants.
  const [group] = plan;
  return plan.length === 1 &&
    (isStopped(group) || (group.clients <= (group.operation === "get" ? 3 : 1) && group.kind !== "proxied"))
    ? promptMs + turnsMs(plan.filter(readsInRoundTrips)) + (fillsWithFirstWindows(group) ? callStallMs : 0)
    : Infinity;
}
