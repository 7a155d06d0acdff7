import { expect, test } from "vitest";
import { countIterationWork } from "../../test/support/iteration-work.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import type { Steps } from "../base/steps.ts";
import { sendingOperation, Share, slicerOf } from "./slicer.ts";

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

function contendedShare(): Share {
  return Object.assign(new Share(), { isContended: true });
}

test.each([
  [true, 1],
  [false, 8],
])("a share whose isContended is %s runs %i steps per iteration, however many jobs it has", (isContended, steps) => {
  const { clock, slicer, work } = setUp();
  const share = Object.assign(new Share(), { isContended });
  const counts = countIterationWork(clock);
  for (let job = 0; job < 100; job++) slicer.start("range", work(5_120), () => undefined, undefined, share);
  clock.advance(0);
  expect([counts.max, counts.total]).toEqual([steps * slicer.meter.unitsPerStep, 512_000]);
});

test("shares get equal work, whatever the number and size of their jobs", () => {
  const { clock, slicer, work } = setUp();
  const [many, one] = [contendedShare(), contendedShare()];
  let smallJobs = 0;
  let smallJobsAtEnd = 0;
  for (let job = 0; job < 2_000; job++) slicer.defer("range", work(64), () => smallJobs++, undefined, many);
  slicer.defer("range", work(64_000), () => (smallJobsAtEnd = smallJobs), undefined, one);
  clock.advance(0);
  expect(Math.abs(smallJobsAtEnd - 1_000)).toBeLessThanOrEqual(16);
  expect(smallJobs).toBe(2_000);
});

test("a small job runs immediately while another share is backlogged", () => {
  const { slicer, work } = setUp();
  const greedy = contendedShare();
  for (let job = 0; job < 100; job++) slicer.start("range", work(5_000), () => undefined, undefined, greedy);
  let isDone = false;
  slicer.start("range", work(10), () => (isDone = true), undefined, contendedShare());
  expect(isDone).toBe(true);
});

test.each([1, 8])("an apply and a hundred shares alternate, with %i steps per iteration", (stepsPerIteration) => {
  const { clock, slicer, work } = setUp();
  slicer.stepsPerIteration = stepsPerIteration;
  const order: string[] = [];
  slicer.onStep = (operation) => order.push(operation);
  for (let job = 0; job < 100; job++) slicer.defer("range", work(5_000), () => undefined, undefined, contendedShare());
  slicer.defer("apply", work(5_120), () => undefined);
  clock.advance(0);
  expect(order.slice(0, 20)).toEqual(Array.from({ length: 10 }, () => ["range", "apply"]).flat());
  expect(clock.pendingTimers).toBe(0);
});

test("a share sends its responses before it builds more, and neither starves", () => {
  const { clock, slicer, work } = setUp();
  const share = contendedShare();
  const queued = { now: 0, max: 0 };
  const send = (): void => {
    queued.max = Math.max(queued.max, ++queued.now);
    slicer.defer(sendingOperation, work(4 * 512), () => queued.now--, undefined, share);
  };
  for (let job = 0; job < 100; job++) slicer.defer("range", work(511), send, undefined, share);
  clock.advance(0);
  expect(queued.now).toBe(0);
  expect(queued.max).toBeLessThan(4);
  const order: string[] = [];
  slicer.defer(sendingOperation, work(100 * 512), () => order.push("sent"), undefined, share);
  slicer.defer("range", work(511), () => order.push("built"), undefined, share);
  clock.advance(0);
  expect(order).toEqual(["built", "sent"]);
});

test.each([
  [0, 2],
  [20, 10],
  [1000, 20],
])("after %i ms of other work, waiting jobs get %i ms", (otherMs, expectedMs) => {
  const { clock, slicer } = setUp();
  const iterations: (() => void)[] = [];
  slicer.requestIteration = (run) => void iterations.push(run);
  function* steps(): Steps<void> {
    for (;;) {
      clock.advance(1);
      slicer.meter.charge(1);
      yield;
    }
  }
  slicer.defer("hash", steps(), () => undefined);
  clock.advance(otherMs);
  const startMs = clock.monotonic();
  iterations[0]();
  expect(clock.monotonic() - startMs).toBe(expectedMs);
});
