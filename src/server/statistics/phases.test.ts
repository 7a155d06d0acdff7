import { expect, test } from "vitest";
import { Marks, WriteTimeline } from "../contract/write-timeline.ts";
import { failedWritePhases, writePhases } from "./phases.ts";

test("a write's time is divided by when its batch passed each stage", () => {
  const timeline = new WriteTimeline();
  for (const [marks, ...times] of [
    [timeline.submitted, 50, 103, 400],
    [timeline.appended, 60, 110, 410],
    [timeline.synced, 70, 148, 420],
    [timeline.committed, 80, 160, 430],
  ] as const) {
    for (const [batch, time] of times.entries()) marks.reach(10 * (batch + 1), time);
  }
  const phases = writePhases(timeline, { sequence: 11, index: 20 }, { startMs: 100, endMs: 165 });
  expect(phases).toEqual({ queueMs: 3, fsyncMs: 38, replicationMs: 7 + 12, applyMs: 5, sendMs: 0 });
});

test("a write that timed out waited for a leader, for the WAL or for the peers", () => {
  const timeline = new WriteTimeline();
  const span = { startMs: 1_000, endMs: 8_000 };
  timeline.settling = 5;
  expect(failedWritePhases(timeline, span)).toMatchObject({ queueMs: 7_000 });
  timeline.submitted.reach(5, 1_000);
  timeline.appended.reach(9, 1_000);
  expect(failedWritePhases(timeline, span)).toMatchObject({ queueMs: 0, fsyncMs: 7_000 });
  timeline.synced.reach(9, 1_002);
  expect(failedWritePhases(timeline, span)).toMatchObject({ fsyncMs: 0, replicationMs: 7_000 });
});

test("marks drop the oldest batches, and the batches that a new leader overwrote", () => {
  const marks = new Marks();
  for (let index = 1; index <= 10_000; index++) marks.reach(index, index * 10);
  expect([1, 9_000, 10_001].map((index) => marks.timeOf(index))).toEqual([59_050, 90_000, Infinity]);
  marks.reach(9_000, 200_000);
  expect([8_999, 9_000, 9_001].map((index) => marks.timeOf(index))).toEqual([89_990, 200_000, Infinity]);
});
