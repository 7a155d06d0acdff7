import { expect, test } from "vitest";
import type { Operation } from "../history/history.ts";
import { checkHistory } from "./check-history.ts";

/** All puts are concurrent. Without a revision, the outcome is unknown. */
function put(value: string, pipeline: number | undefined, revision?: number): Operation {
  const sent = { client: 1, request: { kind: "put", key: "a", value }, call: 0, pipeline } as const;
  if (revision === undefined) return { ...sent, return: null, outcome: { kind: "unknown", message: "timeout" } };
  return { ...sent, return: 1, outcome: { kind: "ok", result: { kind: "put", revision } } };
}

const checkersOf = (...operations: Operation[]): string[] =>
  checkHistory({ operations, watches: [] }).violations.map(({ checker }) => checker);

test("the puts of one pipeline take effect in order, and some may be lost", () => {
  expect(checkersOf(put("1", 1, 2), put("2", 1), put("3", 1, 3))).toEqual([]);
  expect(checkersOf(put("1", 1, 3), put("2", 1), put("3", 1, 2))).toEqual(["write order"]);
});

test("other concurrent puts may take effect in any order", () => {
  expect(checkersOf(put("1", 1, 3), put("2", 2, 2))).toEqual([]);
  expect(checkersOf(put("1", undefined, 3), put("2", undefined, 2))).toEqual([]);
});

test("a put with an unknown outcome must not take effect after a later one", () => {
  expect(checkersOf(put("1", 1), put("2", 1, 2), put("3", 2, 4))).toEqual(["write order"]);
});

test("only the pair that was seen to change places is exempt", () => {
  const rules = { hasOvertaken: (later: string, earlier: string) => later === "2" && earlier === "1" };
  const check = (...operations: Operation[]) => checkHistory({ operations, watches: [] }, rules).violations;
  expect(check(put("1", 1, 3), put("2", 1, 2), put("3", 1, 4))).toEqual([]);
  expect(check(put("1", 1, 4), put("2", 1, 2), put("3", 1, 3))).toMatchObject([{ checker: "write order" }]);
});
