/**
 * The violations that the checker is known to report, by their signature: the history of the run must show the cause, and the cause must
 * account for the whole delay. docs/operations/memory.md states the effects.
 */
import { checkPeriodMs, stallMs } from "../../src/client-budget/holder.ts";
import { tickMs } from "./client.ts";
import * as guarantees from "./guarantees.ts";
import type { CallRecord, History, Violation } from "./history.ts";
import { frameBytes } from "./link.ts";
import { bytesOf, type Group } from "./plan.ts";
import { sizes } from "./requests.ts";
import type { Case } from "./run.ts";

export interface ExpectedFailure {
  readonly reason: string;
  /** Each must show this failure and no other, so the entry cannot outlive its bug. */
  readonly examples: readonly Case[];
  readonly violation: RegExp;
  explains(call: CallRecord, history: History): boolean;
}

const proxiedRenewal = /^progress: a proxied client's renewal took over \d+ ms$/;
const pausedUpload = /^eviction: a paused client's (medium|large) (put|txn) failed$/;
/** A deadlocked connection's requests are refused after this time without an admission. */
const refusalDelayMs = 2 * stallMs;
/** The connection window at the smallest budget is 2 MiB, of which the member may return the last quarter later. */
const connectionWindowBytes = 1.5 * 2 ** 20;

export const expectedFailures: readonly ExpectedFailure[] = [
  {
    reason: "a put waits for one turn of each other connection in its queue",
    examples: [{ seed: 118 }, { seed: 82 }, { seed: 7310763 }, { seed: 19420038 }],
    violation: /^progress: the bystander's (medium|large) put (waited while the budget had room|took over \d+ ms)$/,
    explains(call, { plan, calls }) {
      const ahead = calls.filter(
        (other) => queueOf(other) === queueOf(call) && isBetween(other.admittedMs, call.startMs, call.admittedMs),
      );
      const turns = [...new Map(ahead.map((other) => [other.link, other])).values()];
      const turnsMs =
        sum(turns.map(({ group, request }) => stepMsOf(group) * request.body.length)) / guarantees.stepBytes(plan);
      const tookMs = call.endMs - call.startMs;
      return call.withRoomMs <= guarantees.fillMs + turnsMs && tookMs < call.withinMs + turnsMs;
    },
  },
  {
    reason: "a proxied renewal follows its client's puts, which wait while slow clients' writes fill the budget",
    examples: [{ seed: 39 }, { seed: 16558178 }],
    violation: proxiedRenewal,
    explains(call, history) {
      const slow = history.calls.filter(({ group }) => group?.kind === "slow" && guarantees.uploads(group));
      return isHeldByProxy(call, history, (ms) => {
        const holding = slow.filter(({ admittedMs, endMs }) => isBetween(ms, admittedMs, endMs));
        const heldBytes = sum(holding.map(({ request }) => request.body.length + request.responseBytes));
        return heldBytes >= guarantees.roomBytes(history.plan) / 2;
      });
    },
  },
  {
    reason: "a proxy spreads an overload over its connections, so a renewal waits until stalled calls are evicted",
    examples: [{ seed: 442 }, { seed: 19420276 }, { seed: 7311012 }],
    violation: proxiedRenewal,
    explains(call, history) {
      const { callStallMs, mayFail } = guarantees;
      const isSpread = (group: Group | undefined): boolean =>
        group !== undefined && (group.conduct.proxy?.connections ?? 1) > 1 && mayFail(history.plan, group);
      const last = history.evictions.findLast(
        ({ atMs, stalledMs, call: evicted }) =>
          stalledMs >= callStallMs && atMs <= call.sentMs && (isSpread(call.group) || isSpread(evicted?.group)),
      );
      return (
        last !== undefined && isHeldByProxy(call, history, (ms) => isBetween(ms, last.atMs - callStallMs, last.atMs))
      );
    },
  },
  {
    // An earlier eviction would break the third guarantee.
    reason: "a proxied renewal follows its client's puts, which wait until abandoned writes are evicted",
    examples: [{ seed: 20484324 }],
    violation: proxiedRenewal,
    explains(call, history) {
      const { callStallMs, neverResumes, uploads } = guarantees;
      const stopped = history.plan.groups.filter(neverResumes);
      const areWrites = stopped.every((group) => group.kind === "abandoning" && uploads(group));
      if (!areWrites || sum(stopped.map(bytesOf)) < guarantees.roomBytes(history.plan)) return false;
      const last = history.evictions.findLast(
        ({ atMs, stalledMs, call: evicted }) =>
          evicted === undefined && stalledMs >= callStallMs && atMs <= call.sentMs,
      );
      return (
        last !== undefined && isHeldByProxy(call, history, (ms) => isBetween(ms, last.atMs - callStallMs, last.atMs))
      );
    },
  },
  {
    reason: "a renewal waits for the refusal of its client's overload, which each admission of a proxied put postpones",
    examples: [{ seed: 19420347 }, { seed: 16558482 }],
    violation: proxiedRenewal,
    explains(call, history) {
      const proxied = history.calls.filter((other) => other.group?.kind === "proxied" && queueOf(other) > 0);
      const isEndedByRefusal = proxied.some(
        ({ group, stream, endMs }) =>
          group === call.group && stream.outcome === "refused" && isBetween(endMs, call.startMs, call.sentMs),
      );
      const isPostponed = (ms: number): boolean =>
        proxied.some(({ admittedMs }) => isBetween(ms, admittedMs, admittedMs + refusalDelayMs));
      return isEndedByRefusal && isHeldByProxy(call, history, isPostponed);
    },
  },
  {
    reason: "a distant renewal follows its client's requests, which get one connection window per round trip",
    examples: [{ seed: 7310600 }, { seed: 30012586 }],
    violation: /^progress: a distant client's renewal took over \d+ ms$/,
    explains(call, { calls }) {
      const { roundTripMs } = call.group!.conduct;
      // The client sends one frame of each unfinished request first.
      const ahead = calls.filter(
        ({ link, startMs, sentMs }) => link === call.link && isBetween(call.startMs, startMs, sentMs),
      );
      const windows = Math.ceil(
        sum(ahead.map(({ request }) => Math.min(request.body.length, frameBytes))) / connectionWindowBytes,
      );
      return isAnsweredImmediately(call) && call.sentMs - call.startMs <= windows * (roundTripMs + tickMs);
    },
  },
  {
    // The guarantees permit this. The checker allows each step only the time of a slow client.
    reason: "each step of unread large responses holds up their queue for a second",
    examples: [{ seed: 16558346 }],
    violation: /^progress: a slow client's large get waited while the budget had room$/,
    explains: (call, { plan }) =>
      plan.groups.some(
        ({ kind, operation, size }) => kind === "abandoning" && operation === "get" && size === "large",
      ) && call.withRoomMs <= (guarantees.fillMs / guarantees.stepMs) * stallMs,
  },
  {
    reason: "the responses in the socket buffers of stopped clients fill the budget, so a get waits for their eviction",
    examples: [{ seed: 19420806 }],
    violation: /^progress: the bystander's medium get took over \d+ ms$/,
    explains(call, { plan, withoutRoomMs }) {
      const [group] = plan.groups;
      const { pause } = group.conduct;
      const isBuffered = group.operation === "get" && group.size === "medium" && guarantees.holdsWithoutGrant(group);
      if (pause?.isProcess !== true || !isBuffered || group.clients * sizes.medium < guarantees.roomBytes(plan))
        return false;
      const untilMs = Math.min(call.endMs, pause.untilMs, pause.fromMs + guarantees.callStallMs);
      const ticks = withoutRoomMs.filter((ms) => isBetween(ms, call.startMs, untilMs));
      return call.endMs - call.startMs <= call.withinMs + ticks.length * tickMs;
    },
  },
  {
    // The guarantees permit this. The checker is stricter, because paused clients must not fill the budget with grants.
    reason: "the first windows of paused clients fill the budget, so their requests are evicted after the timeout",
    examples: [{ seed: 19420773 }],
    violation: pausedUpload,
    explains: (call, { plan, evictions }) =>
      guarantees.fillsWithFirstWindows(plan, call.group!) &&
      evictions.some(
        ({ atMs, stalledMs, call: evicted }) =>
          evicted === call && stalledMs >= guarantees.callStallMs && atMs < call.group!.conduct.pause!.untilMs,
      ),
  },
  {
    // Neither its response to the PING nor its grant resets its stall time.
    reason: "a request is evicted for a long pause that has just ended, before it could use its grant",
    examples: [{ seed: 7310057 }],
    violation: pausedUpload,
    explains: (call, { evictions }) =>
      evictions.some(({ atMs, stalledMs, call: evicted }) => {
        const { untilMs } = call.group!.conduct.pause!;
        const hasJustResumed = isBetween(atMs, untilMs, untilMs + 2 * checkPeriodMs);
        return evicted === call && stalledMs >= guarantees.callStallMs && hasJustResumed && call.admittedMs >= untilMs;
      }),
  },
  {
    reason:
      "a direct client has the address of a deadlocked proxy, so its puts are admitted without room and evicted at the ceiling",
    examples: [{ seed: 424, hasOneHost: true }],
    violation: /^eviction: a slow client's (medium|large) put failed$/,
    explains: (call, { plan, hasOneHost, evictions, withoutRoomMs }) =>
      hasOneHost &&
      withoutRoomMs.includes(call.admittedMs) &&
      evictions.some(({ usedBytes, call: evicted }) => evicted === call && usedBytes > guarantees.ceilingBytes(plan)),
  },
];

export function expectedFailureOf({ text, call }: Violation, history: History): ExpectedFailure | undefined {
  if (call === undefined) return undefined;
  return expectedFailures.find((entry) => entry.violation.test(text) && entry.explains(call, history));
}

/** @returns the texts of the violations that no entry explains. */
export function unexpectedIn(history: History): string[] {
  const unexpected = history.violations.filter((violation) => expectedFailureOf(violation, history) === undefined);
  return [...new Set(unexpected.map(({ text }) => text))];
}

/** Whether a renewal was late only in its proxy, and only by the times without room at which `isCause` holds. */
function isHeldByProxy(call: CallRecord, { withoutRoomMs }: History, isCause: (ms: number) => boolean): boolean {
  const ticks = withoutRoomMs.filter((ms) => isBetween(ms, call.startMs, call.sentMs) && isCause(ms));
  return isAnsweredImmediately(call) && call.endMs - call.startMs <= call.withinMs + ticks.length * tickMs;
}

function isAnsweredImmediately({ group, sentMs, endMs }: CallRecord): boolean {
  return endMs - sentMs <= guarantees.immediateMs + group!.conduct.roundTripMs;
}

/** 0 for a request that needs no grant, and otherwise its queue: 1 for medium and 2 for large requests. */
function queueOf({ request: { body } }: CallRecord): number {
  return [sizes.small * 2, sizes.medium * 2, Infinity].findIndex((bytes) => body.length < bytes);
}

/** For how long a step of this group's requests holds up their queue. */
function stepMsOf(group: Group | undefined): number {
  if (group === undefined) return 0;
  if (group.kind === "slow" || guarantees.needsAllAtOnce(group)) return guarantees.stepMs;
  return Math.max(guarantees.quickStepMs, group.conduct.roundTripMs);
}

function isBetween(ms: number, fromMs: number, toMs: number): boolean {
  return fromMs <= ms && ms <= toMs && ms < Infinity;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
