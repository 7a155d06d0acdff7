/**
 * Checks mutual exclusion for the Lock and Election services:
 *
 * 1. A call succeeds only if its key was the oldest in the queue at some time during the call.
 * 2. That key stays until its client releases it or its lease ends. `leases.ts` checks that a lease does not end early.
 *
 * There is one exception to the second rule, which etcd has too: a deletion that was passed to Raft while its call was live
 * can be applied after the client has given up that call and acquired again.
 */
import type { Violation } from "../history/history.ts";
import { type Hold, type LockHistory, queueOf, type Waiter } from "../history/lock-history.ts";

export function checkLocks({ holds, waiters }: LockHistory): Violation[] {
  const violations = holds.flatMap((hold) => {
    const problem = problemOf(hold, waiters);
    if (problem === undefined) return [];
    const rival = holds.find((other) => overlaps(hold, other));
    const message = rival === undefined ? problem.message : `two clients hold one lock: ${problem.message}`;
    const details = [describeHold(hold), ...(rival === undefined ? [] : [describeHold(rival)]), ...problem.details];
    return [{ hasRival: rival !== undefined, violation: { checker: "locks", message, details } }];
  });
  return violations.sort((a, b) => Number(b.hasRival) - Number(a.hasRival)).map(({ violation }) => violation);
}

function problemOf(hold: Hold, waiters: readonly Waiter[]): Omit<Violation, "checker"> | undefined {
  const own = waiters.findLast(({ key, created }) => key === hold.key && created.revision <= hold.revision);
  const { revision = Infinity, at = Infinity, cause } = own?.deleted ?? {};
  if (own === undefined || revision <= hold.revision || at < hold.call) {
    return { message: "a client acquired without a key in the queue", details: own ? [describeWaiter(own)] : [] };
  }
  const older = waiters.find(
    ({ key, created, deleted }) =>
      queueOf(key) === queueOf(own.key) &&
      created.revision < own.created.revision &&
      (deleted === undefined || deleted.at > hold.return || deleted.revision > revision),
  );
  if (older !== undefined) {
    return { message: "a client acquired before an older waiter had left", details: [older, own].map(describeWaiter) };
  }
  if (cause !== "ended call" || at >= hold.release) return undefined;
  return { message: "a call that had ended deleted the holder's key", details: [describeWaiter(own)] };
}

function overlaps(a: Hold, b: Hold): boolean {
  return a.client !== b.client && queueOf(a.key) === queueOf(b.key) && a.return < b.release && b.return < a.release;
}

function describeHold({ client, key, revision, call, return: end, release }: Hold): string {
  const times = `[${call.toFixed(1)}..${end.toFixed(1)}]`;
  return `client ${client} ${times} acquired ${key} (revision ${revision}), and released it at ${release.toFixed(1)}`;
}

function describeWaiter({ key, created, deleted }: Waiter): string {
  const end = deleted && `deleted at revision ${deleted.revision} [${deleted.at.toFixed(1)}] (${deleted.cause})`;
  return `${key} was created at revision ${created.revision} [${created.at.toFixed(1)}], and ${end ?? "never deleted"}`;
}
