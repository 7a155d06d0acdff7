import { expect, test } from "vitest";
import { countIterationWork } from "../../test/support/iteration-work.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import type { Steps } from "../base/steps.ts";
import { slicerOf } from "./slicer.ts";

function setUp() {
  const clock = new ManualClock();
  const slicer = slicerOf(clock);
  function* work(units: number): Steps<void> {
    for (let unit = 0; unit < units; unit++) if (slicer.meter.spend()) yield;
  }
  return { clock, slicer, work };
}

test.each([
  [1, 200_000],
  [100, 2_000],
  [2_000, 100],
])("%i jobs of %i units share one budget", (jobs, units) => {
  const { clock, slicer, work } = setUp();
  const counts = countIterationWork(clock);
  let finished = 0;
  for (let job = 0; job < jobs; job++) slicer.start("range", work(units), () => finished++);
  clock.advance(0);
  expect([finished, counts.total]).toEqual([jobs, 200_000]);
  expect(counts.max).toBeLessThan((slicer.stepsPerIteration + 1) * slicer.meter.unitsPerStep);
});

test("a small job finishes before start returns", () => {
  const { slicer, work } = setUp();
  let isDone = false;
  slicer.start("range", work(10), () => (isDone = true));
  expect(isDone).toBe(true);
});

test("many jobs of one operation do not starve another operation", () => {
  const { clock, slicer, work } = setUp();
  const order: string[] = [];
  slicer.onStep = (operation) => order.push(operation);
  for (let job = 0; job < 100; job++) slicer.defer("range", work(5_000), () => undefined);
  slicer.defer("apply", work(5_000), () => undefined);
  clock.advance(0);
  expect(order.slice(0, 4)).toEqual(["range", "apply", "range", "apply"]);
});

test.each(["outside", "inside"])("a job cancelled from %s a step cleans up and does not call back", (where) => {
  const { clock, slicer } = setUp();
  const seen: string[] = [];
  function* steps(): Steps<void> {
    try {
      yield;
      job.cancel();
      yield;
      seen.push("continued");
    } finally {
      seen.push("cleaned up");
    }
  }
  const job = slicer.start("range", steps(), () => seen.push("done"));
  if (where === "outside") job.cancel();
  clock.advance(0);
  expect(seen).toEqual(["cleaned up"]);
});

test("a failing job does not affect other jobs", async () => {
  const { clock, slicer, work } = setUp();
  function* failing(): Steps<void> {
    yield* work(2_000);
    throw new Error("failed");
  }
  const results = Promise.allSettled([slicer.run("range", failing()), slicer.run("range", work(50_000))]);
  clock.advance(0);
  expect((await results).map(({ status }) => status)).toEqual(["rejected", "fulfilled"]);
});
