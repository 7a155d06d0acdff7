/**
 * Checks that leases expire neither too early nor too late.
 *
 * A lease that was granted or renewed by a call that started at `t` lives at least until `t + TTL`. Clients cannot
 * observe the moment of expiry. But in the linearization the revocation precedes some operation that had returned by
 * `u`, so it happened before `u`. `u < t + TTL` is too early. A key that is still read long after both the TTL and the
 * last fault is too late.
 *
 * In the linearization an expiry can explain any "lease not found". Such a response before `t + TTL` is too early as
 * well.
 */
import { describeOperation } from "../history/describe.ts";
import {
  covers,
  leasesOf,
  type Operation,
  type Request,
  type Violation,
  type WatchEvent,
  type WatchRecord,
} from "../history/history.ts";
import { expiryClient, type Linearization } from "./linearizability.ts";

export interface LeaseRules {
  /** How much faster than the clients' clock a member's clock may run, such as 0.01. */
  readonly clockDrift: number;
  /** The time at which the last fault ended. */
  readonly quietSince: number;
  /** How long a key may remain after its TTL, counted from `quietSince` at the earliest. */
  readonly slackMs: number;
}

interface Lifetime {
  readonly ttlSeconds: number;
  /** The grants, then the successful renewals. */
  readonly renewals: { readonly call: number; readonly return: number; readonly ttlSeconds: number }[];
}

export function checkLeases(
  operations: readonly Operation[],
  watches: readonly WatchRecord[],
  linearization: Linearization,
  rules: LeaseRules,
): Violation[] {
  const lifetimes = lifetimesOf(operations);
  return [
    ...tooEarly(lifetimes, operations, linearization, firstSightings(watches), rules),
    ...falselyMissing(lifetimes, operations, rules),
    ...tooLate(lifetimes, operations, rules),
  ];
}

function lifetimesOf(operations: readonly Operation[]): Map<string, Lifetime> {
  const lifetimes = new Map<string, Lifetime>();
  for (const { request, outcome, call, return: end } of operations) {
    if (request.kind === "leaseGrant" && outcome.kind !== "failed") {
      const { ttlSeconds } = request;
      // A grant with an unknown outcome has no upper bound on its time, so it never counts as completed.
      const grant = { call, return: end ?? Infinity, ttlSeconds };
      const earlier = lifetimes.get(request.lease)?.renewals ?? [];
      lifetimes.set(request.lease, { ttlSeconds, renewals: [...earlier, grant] });
    }
  }
  for (const { request, outcome, call, return: end } of operations) {
    if (request.kind !== "leaseKeepAlive" || outcome.kind !== "ok") continue;
    const { result } = outcome;
    if (result.kind !== "leaseKeepAlive" || (result.ttlSeconds ?? 0) === 0) continue;
    lifetimes.get(request.lease)?.renewals.push({ call, return: end ?? Infinity, ttlSeconds: result.ttlSeconds ?? 0 });
  }
  return lifetimes;
}

/** When each revision was first seen by a watcher. */
function firstSightings(watches: readonly WatchRecord[]): Map<number, number> {
  const sightings = new Map<number, number>();
  for (const { messages } of watches) {
    for (const message of messages) {
      if (message.kind !== "events") continue;
      for (const { modRevision } of message.events) {
        sightings.set(modRevision, Math.min(message.at, sightings.get(modRevision) ?? Infinity));
      }
    }
  }
  return sightings;
}

function tooEarly(
  lifetimes: ReadonlyMap<string, Lifetime>,
  operations: readonly Operation[],
  { order }: Linearization,
  sightings: ReadonlyMap<number, number>,
  { clockDrift }: LeaseRules,
): Violation[] {
  const violations: Violation[] = [];
  // Scan backwards, tracking the earliest return time of all later operations: each earlier operation had happened by
  // then.
  let endedBy = Infinity;
  let witness: Operation | undefined;
  for (const { operation, revision, events } of order.toReversed()) {
    const { request, client, outcome } = operation;
    if (client !== expiryClient) {
      if (operation.return === null || outcome.kind !== "ok" || operation.return >= endedBy) continue;
      endedBy = operation.return;
      witness = operation;
      continue;
    }
    // The expiry of a lease without keys can be placed anywhere in the order, so its time is unknown.
    if (
      request.kind !== "leaseRevoke" ||
      events.length === 0 ||
      mayBeDeletedByClient(operations, request.lease, events)
    )
      continue;
    const seenBy = Math.min(endedBy, sightings.get(revision) ?? Infinity);
    const renewals = (lifetimes.get(request.lease)?.renewals ?? []).filter((renewal) => renewal.return < seenBy);
    const livesUntil = earliestExpiry(renewals, clockDrift);
    if (seenBy >= livesUntil) continue;
    violations.push({
      checker: "leases",
      message: `lease ${request.lease} had expired by ${seenBy.toFixed(1)}, but should live until ${livesUntil.toFixed(1)}`,
      details: [
        ...renewals
          .slice(-2)
          .map(
            ({ call, return: end, ttlSeconds }) =>
              `renewed for ${ttlSeconds} s in [${call.toFixed(1)}..${end.toFixed(1)}]`,
          ),
        ...events.map(({ key }) => `${key} was deleted at revision ${revision}`),
        ...(witness === undefined ? [] : [`a later operation: ${describeOperation(witness)}`]),
      ],
    });
  }
  return violations;
}

function earliestExpiry(renewals: Lifetime["renewals"], clockDrift: number): number {
  return Math.max(...renewals.map(({ call, ttlSeconds }) => call + ttlSeconds * 1000 * (1 - clockDrift)));
}

/** Responses that report a lease as missing although it was granted, not revoked, and within its TTL. */
function falselyMissing(
  lifetimes: ReadonlyMap<string, Lifetime>,
  operations: readonly Operation[],
  { clockDrift }: LeaseRules,
): Violation[] {
  const revocations = operations.filter(
    ({ request, outcome }) => request.kind === "leaseRevoke" && outcome.kind !== "failed",
  );
  return operations.filter(reportsMissingLease).flatMap((operation) => {
    const end = operation.return ?? Infinity;
    const isAlive = (lease: string): boolean => {
      if (revocations.some(({ request, call }) => call <= end && leasesOf(request).includes(lease))) return false;
      const renewals = (lifetimes.get(lease)?.renewals ?? []).filter((renewal) => renewal.return <= operation.call);
      return end < earliestExpiry(renewals, clockDrift);
    };
    if (!leasesOf(operation.request).every(isAlive)) return [];
    const message = "a lease is reported as not found before its TTL has elapsed";
    return [{ checker: "leases", message, details: [describeOperation(operation)] }];
  });
}

function reportsMissingLease({ outcome }: Operation): boolean {
  if (outcome.kind === "failed") return outcome.reason === "leaseNotFound";
  return outcome.kind === "ok" && outcome.result.kind === "leaseKeepAlive" && outcome.result.ttlSeconds === 0;
}

/** Whether a client's request, possibly with an unknown outcome, may have deleted the keys. */
function mayBeDeletedByClient(operations: readonly Operation[], lease: string, events: readonly WatchEvent[]): boolean {
  return operations.some(({ request, outcome }) => {
    if (outcome.kind === "failed") return false;
    if (request.kind === "leaseRevoke") return request.lease === lease;
    return outcome.kind === "unknown" && events.some(({ key }) => mayDelete(request, key));
  });
}

function mayDelete(request: Request, key: string): boolean {
  if (request.kind === "txn") return [...request.success, ...request.failure].some((inner) => mayDelete(inner, key));
  return request.kind === "delete" && covers(request, key);
}

function tooLate(
  lifetimes: ReadonlyMap<string, Lifetime>,
  operations: readonly Operation[],
  { quietSince, slackMs }: LeaseRules,
): Violation[] {
  const violations: Violation[] = [];
  const reported = new Set<string>();
  for (const operation of operations) {
    const { request, outcome, call } = operation;
    if (request.kind !== "range" || outcome.kind !== "ok" || outcome.result.kind !== "range") continue;
    if (request.revision || request.isSerializable === true) continue;
    for (const { lease, key } of outcome.result.pairs) {
      const lifetime = lifetimes.get(lease);
      if (lifetime === undefined || reported.has(lease)) continue;
      const renewed = Math.max(
        quietSince,
        ...lifetime.renewals.map(({ call: started, return: end }) => (end === Infinity ? started : end)),
      );
      const expiredBy = renewed + lifetime.ttlSeconds * 1000 + slackMs;
      if (call <= expiredBy) continue;
      reported.add(lease);
      violations.push({
        checker: "leases",
        message: `${key} still exists, although its lease ${lease} of ${lifetime.ttlSeconds} s should have expired by ${expiredBy.toFixed(1)}`,
        details: [describeOperation(operation)],
      });
    }
  }
  return violations;
}
