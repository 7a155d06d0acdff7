import { expect, test } from "vitest";
import { VerificationSchedule } from "./verification-schedule.ts";

const member = { id: 1n, name: "a", isLearner: false };
const inputs = { compactRevision: 5, cachedRevision: 5, mayScan: false };

function afterComparison(): VerificationSchedule {
  const schedule = new VerificationSchedule();
  schedule.observe([member], inputs, false);
  schedule.noteComparison(0);
  return schedule;
}

test("comparisons and scans back off separately", () => {
  const schedule = afterComparison();
  schedule.observe([{ ...member }], { ...inputs }, true);
  expect([schedule.isDue(1_999), schedule.isDue(2_000), schedule.allowsScan(0)]).toEqual([false, true, true]);
  schedule.noteScan(0);
  schedule.makeDue();
  expect([schedule.isDue(0), schedule.allowsScan(29_999), schedule.allowsScan(30_000)]).toEqual([true, false, true]);
});

test.each([{ id: 2n }, { name: "b" }, { isLearner: true }])("a changed member makes a comparison due: %o", (change) => {
  const schedule = afterComparison();
  schedule.observe([{ ...member, ...change }], inputs, false);
  expect(schedule.isDue(0)).toBe(true);
});

test.each([{ compactRevision: 6 }, { cachedRevision: 6 }, { mayScan: true }])(
  "changed inputs make only a deferred comparison due: %o",
  (change) => {
    for (const isDeferred of [false, true]) {
      const schedule = afterComparison();
      schedule.observe([member], { ...inputs, ...change }, isDeferred);
      expect(schedule.isDue(0)).toBe(isDeferred);
    }
  },
);
