/**
 * Checks that a failed Lock or Campaign call leaves no key once its member has a quorum again. A key may stay only if
 *
 * - a call with that key succeeded at its member, whether or not the response arrived;
 * - the member of such a call has stopped or installed a snapshot since, so that a successful retry cannot be ruled out;
 * - such a call has not failed at its member yet, because the reset of its client was lost. Real TCP keep-alive would end it after 30 s.
 */
import type { Violation } from "../history/history.ts";
import type { LockCall, Waiter } from "../history/lock-history.ts";

/** @param waiters - after the cluster has been healthy for a while. */
export function checkAbandonedKeys(calls: readonly LockCall[], waiters: readonly Waiter[]): Violation[] {
  return waiters.flatMap(({ key, created, deleted }) => {
    const own = deleted === undefined ? calls.filter((call) => call.key === key) : [];
    if (own.length === 0 || own.some((call) => call.hasSucceeded || call.isForgotten || call.isHalfOpen)) return [];
    const details = [
      `${key} was created at revision ${created.revision} [${created.at.toFixed(1)}]`,
      `members of its calls: ${own.map(({ memberId }) => memberId.toString(16)).join(", ")}`,
    ];
    return [{ checker: "locks", message: "a failed call left its key in the queue", details }];
  });
}
