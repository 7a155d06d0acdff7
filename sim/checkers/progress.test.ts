import { expect, test } from "vitest";
import type { LoadHistory, OperationRecord } from "../history/load-history.ts";
import { checkProgress } from "./progress.ts";

const join: OperationRecord = {
  kind: "join",
  member: "m4",
  startMs: 1_000,
  endMs: 20_000,
  hasTransfer: false,
  errors: [],
};
const compaction: OperationRecord = { ...join, kind: "compaction" };
const valid: LoadHistory = {
  endMs: 30_000,
  offeredBytes: 900,
  writtenBytes: 800,
  operations: [join],
  waits: [{ member: "m1", startMs: 1_000, endMs: 6_000 }],
  snapshots: [{ receiver: "m4", atMs: 2_000 }],
  space: [],
};

function messagesOf(change: Partial<LoadHistory>): string[] {
  return checkProgress({ ...valid, ...change }).map(({ message }) => message);
}

test("a join with one snapshot passes", () => {
  expect(messagesOf({})).toEqual([]);
});

test.each([undefined, 30_001])("an operation fails if it ends at %s, after the load", (endMs) => {
  expect(messagesOf({ operations: [{ ...join, endMs }] })).toEqual(["a join at m4 does not finish under load"]);
});

test("an operation may start over once", () => {
  expect(messagesOf({ operations: [{ ...join, errors: ["timeout"] }] })).toEqual([]);
  expect(messagesOf({ operations: [{ ...join, errors: ["timeout", "timeout"] }] })).toEqual([
    "a join at m4 starts over 2 times",
  ]);
});

test("only a join or restart of its receiver explains a snapshot, and only one for each leader", () => {
  const again = (atMs: number) => ({ snapshots: [...valid.snapshots, { receiver: "m4", atMs }] });
  const restart: OperationRecord = { ...join, kind: "restart", startMs: 21_000, endMs: 29_000 };
  const second = ["m4 is sent 2 snapshots, 1 more than it should need"];
  expect(messagesOf(again(3_000))).toEqual(second);
  expect(messagesOf({ ...again(3_000), operations: [{ ...join, hasTransfer: true }] })).toEqual([]);
  expect(messagesOf(again(25_000))).toEqual(second);
  expect(messagesOf({ ...again(3_000), operations: [join, restart] })).toEqual(second);
  expect(messagesOf({ ...again(25_000), operations: [join, restart] })).toEqual([]);
  expect(messagesOf({ operations: [compaction] })).toHaveLength(1);
  expect(messagesOf({ operations: [{ ...join, member: "m5" }] })).toHaveLength(1);
});

test("a wait is bounded, apart from the time in which its member joins or restarts", () => {
  const waiting = (member: string, endMs: number) => ({ waits: [{ member, startMs: 2_000, endMs }] });
  expect(messagesOf(waiting("m1", 7_100))).toEqual(["no put succeeds at m1 for 5.1 s"]);
  expect(messagesOf(waiting("m4", 25_000))).toEqual([]);
  expect(messagesOf(waiting("m4", 25_100))).toHaveLength(1);
  expect(messagesOf({ ...waiting("m4", 7_100), operations: [compaction], snapshots: [] })).toHaveLength(1);
});

test("only a snapshot's receiver may exceed its quota, while it catches up, and without an alarm", () => {
  const exceeding = (atMs: number, hasAlarm = false) => ({ space: [{ member: "m4", atMs, share: 1.2, hasAlarm }] });
  expect(messagesOf(exceeding(3_000))).toEqual([]);
  expect(messagesOf(exceeding(3_000, true))).toEqual(["m4 raises NOSPACE"]);
  for (const change of [exceeding(1_500), exceeding(20_001), { ...exceeding(3_000), snapshots: [] }])
    expect(messagesOf(change)).toEqual(["m4 exceeds its quota"]);
});

test("an operation does not pass because the writes have failed", () => {
  expect(messagesOf({ writtenBytes: 599 })).toEqual(["the cluster does not sustain the load"]);
});
