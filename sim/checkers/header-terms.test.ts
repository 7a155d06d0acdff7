import { expect, test } from "vitest";
import type { Operation } from "../history/history.ts";
import { checkHeaderTerms } from "./header-terms.ts";

function read(endpoint: string, call: number, header: { revision: number; term: number }, isSerializable = true) {
  return {
    client: 1,
    endpoint,
    request: { kind: "range", key: "a", isSerializable },
    call,
    return: call + 1,
    outcome: { kind: "ok", result: { kind: "range", pairs: [], count: 0, ...header } },
  } satisfies Operation;
}

const messagesOf = (...operations: Operation[]): string[] => checkHeaderTerms(operations).map(({ message }) => message);
const current = read("m1", 0, { revision: 9, term: 2 });

test("a lagging member may report an old revision with its old term, but not with a newer term", () => {
  const lagging = (term: number): Operation[] => [10, 20].map((call) => read("m2", call, { revision: 5, term }));
  expect(messagesOf(current, ...lagging(1))).toEqual([]);
  expect(messagesOf(current, ...lagging(2))).toEqual([]);
  expect(messagesOf(current, ...lagging(3))).toEqual([
    "a response has an older revision and a newer term than another response",
  ]);
});

test("a slow read may report a term that its member applied while it ran", () => {
  const slow = { ...read("m2", 0, { revision: 5, term: 3 }), return: 30 };
  expect(messagesOf(current, slow, read("m2", 20, { revision: 9, term: 3 }))).toEqual([]);
});

test("the term of linearizable responses does not decrease", () => {
  const older = { revision: 9, term: 1 };
  expect(messagesOf(current, read("m2", 0.5, older, false))).toEqual([]);
  expect(messagesOf(current, read("m2", 10, older, false))).toEqual([
    "a linearizable response has an older term than another response",
  ]);
});
