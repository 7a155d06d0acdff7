import { expect, test } from "vitest";
import { runPlan } from "../cli/run-seed.ts";
import { drawPlan } from "../plan/draw.ts";

const plan = drawPlan({ seed: 1, minutes: 0.1, members: 3, faults: ["kill", "moveLeader"], backup: true });

function ageBelow(boundary: number, by: number) {
  const first = boundary - by;
  return {
    revision: first,
    index: first,
    requestSequence: first,
    monotonicMs: boundary - 100 * by,
    streamId: 2 ** 31 - 1 - by,
  };
}

test.each([31, 32])(
  "a cluster that starts just below 2^%i crosses every boundary without a violation",
  async (bits) => {
    const result = await runPlan({ ...plan, age: ageBelow(2 ** bits, 30) }, undefined);
    expect(result).toMatchObject({ violations: [], isUndecided: false, uncrossed: [] });
  },
  120_000,
);

test("a revision that is truncated to 32 bits is detected only if the run crosses 2^32", async () => {
  const run = (by: number) => runPlan({ ...plan, age: ageBelow(2 ** 32, by) }, "revision-in-32-bits");
  expect((await run(30)).violations).not.toEqual([]);
  const { violations, uncrossed } = await run(1e6);
  expect(violations).toEqual([]);
  expect(uncrossed).toEqual(["revision", "index", "monotonicMs", "requestSequence", "streamId"]);
}, 120_000);
