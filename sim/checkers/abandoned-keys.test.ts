import { expect, test } from "vitest";
import type { LockCall, Waiter } from "../history/lock-history.ts";
import { checkAbandonedKeys } from "./abandoned-keys.ts";

const staying: Waiter = { key: "l/1", created: { revision: 2, at: 20 } };
const failed: LockCall = { key: "l/1", memberId: 1n, hasSucceeded: false, isForgotten: false, isHalfOpen: false };

test.each<[string, LockCall[], number]>([
  ["a failed call", [failed], 1],
  ["two failed calls at one member", [failed, failed], 1],
  ["a failed call, beside another key's success", [failed, { ...failed, key: "l/2", hasSucceeded: true }], 1],
  ["a successful retry", [failed, { ...failed, hasSucceeded: true }], 0],
  ["a failed retry at another member", [failed, { ...failed, memberId: 2n }], 1],
  ["a call that its member has forgotten", [{ ...failed, isForgotten: true }], 0],
  ["a call on a half-open connection", [{ ...failed, isHalfOpen: true }], 0],
])("a key that stays after %s", (_, calls, violations) => {
  expect(checkAbandonedKeys(calls, [staying])).toHaveLength(violations);
  expect(checkAbandonedKeys(calls, [{ ...staying, deleted: { revision: 3, at: 30, cause: "ended call" } }])).toEqual(
    [],
  );
});
