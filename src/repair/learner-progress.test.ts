import { expect, test } from "vitest";
import { LearnerProgress, caughtUpMs } from "./learner-progress.ts";

test("a learner is caught up if it always has what the leader had at the previous poll", () => {
  const learner = new LearnerProgress();
  let leader = 1_000;
  // A busy cluster: the learner never reaches the leader's current index.
  for (let now = 0; now < caughtUpMs; now += 1_000, leader += 500) {
    expect(learner.record({ applied: leader - 200, leader }, now)).toBe(false);
  }
  expect(learner.describe(caughtUpMs)).toBe("has been caught up for 9s");
  expect(learner.record({ applied: leader - 200, leader }, caughtUpMs + 1_000)).toBe(true);
});

test("the timer restarts if the learner lags or does not respond", () => {
  const learner = new LearnerProgress();
  learner.record({ applied: 10, leader: 10 }, 0);
  learner.record({ applied: 10, leader: 500 }, 5_000);
  learner.record({ applied: 100, leader: 600 }, 9_000);
  expect(learner.describe(9_000)).toBe("is 400 entries behind");
  expect(learner.record({ applied: 600, leader: 600 }, 10_000)).toBe(false);
  learner.record(undefined, 15_000);
  expect(learner.record({ applied: 600, leader: 600 }, 20_000)).toBe(false);
  expect(learner.record({ applied: 600, leader: 600 }, 30_000)).toBe(true);
});
