import { expect, test } from "vitest";
import { figuresOf } from "./figures.ts";

const outcomes = [
  { key: "a", isWrite: true, member: 0, startMs: 0, endMs: 10, error: undefined },
  { key: "b", isWrite: true, member: 1, startMs: 20, endMs: 7_020, error: "request timed out" },
  { key: "c", isWrite: false, member: 2, startMs: 500, endMs: 505, error: undefined },
];

function figuresWith(...stored: Record<string, number>[]) {
  return figuresOf({
    outcomes,
    faulted: 0,
    elections: 0,
    versions: stored.map((each) => new Map(Object.entries(each))),
  });
}

test("a failed write may be missing, and an outage at the end counts as a gap", () => {
  expect(figuresWith({ a: 1 })).toMatchObject({
    "ms between writes": 490,
    "failed at the faulted member": 0,
    "failed at other members": 1,
    "writes lost": 0,
    "applied twice": 0,
  });
});

test("a write that any member lost or applied twice is counted", () => {
  expect(figuresWith({ a: 1, b: 1 }, { b: 2 })).toMatchObject({ "writes lost": 1, "applied twice": 1 });
});
