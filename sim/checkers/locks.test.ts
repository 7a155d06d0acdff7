import { expect, test } from "vitest";
import type { DeletionCause, Hold, Waiter } from "../history/lock-history.ts";
import { checkLocks } from "./locks.ts";

/** Revision `r` is applied at time `10 * r`. */
function waiter(key: string, created: number, deleted?: number, cause: DeletionCause = "live call"): Waiter {
  return {
    key,
    created: { revision: created, at: 10 * created },
    deleted: deleted === undefined ? undefined : { revision: deleted, at: 10 * deleted, cause },
  };
}

const first: Hold = { client: 1, key: "l/1", revision: 2, call: 15, return: 25, release: 65 };
const second: Hold = { client: 2, key: "l/2", revision: 4, call: 25, return: 45, release: 90 };
const messagesOf = (holds: Hold[], ...waiters: Waiter[]): string[] =>
  checkLocks({ holds, waiters }).map(({ message }) => message);

test("clients may hold one lock in turn, and different locks concurrently", () => {
  const holds = [
    { ...first, release: 35 },
    second,
    { client: 3, key: "m/3", revision: 5, call: 45, return: 55, release: 90 },
  ];
  expect(messagesOf(holds, waiter("l/1", 2, 4, "ended call"), waiter("l/2", 3), waiter("m/3", 5))).toEqual([]);
});

test("a holder's key may be deleted with its lease or by a proposal of a live call, but not of an ended call", () => {
  const messagesFor = (cause: DeletionCause, holds = [first, second]): string[] =>
    messagesOf(holds, waiter("l/1", 2, 4, cause), waiter("l/2", 3));
  expect(messagesFor("lease")).toEqual([]);
  expect(messagesFor("live call")).toEqual([]);
  expect(messagesFor("ended call")).toEqual([
    "two clients hold one lock: a call that had ended deleted the holder's key",
  ]);
  expect(messagesFor("ended call", [first])).toEqual(["a call that had ended deleted the holder's key"]);
});

test("a client must not acquire while an older key is in the queue", () => {
  const early = "a client acquired before an older waiter had left";
  expect(messagesOf([first, second], waiter("l/1", 2, 7), waiter("l/2", 3))).toEqual([
    `two clients hold one lock: ${early}`,
  ]);
  // The client's own key was deleted first.
  expect(messagesOf([{ ...second, revision: 3, return: 55 }], waiter("l/1", 2, 5), waiter("l/2", 3, 4))).toEqual([
    early,
  ]);
});

test("a client must not acquire with a key that never existed or was already deleted", () => {
  const missing = ["a client acquired without a key in the queue"];
  expect(messagesOf([second], waiter("l/1", 2, 3))).toEqual(missing);
  expect(messagesOf([second], waiter("l/2", 3, 4))).toEqual(missing);
  expect(messagesOf([{ ...second, call: 55, return: 60 }], waiter("l/2", 3, 5))).toEqual(missing);
});
