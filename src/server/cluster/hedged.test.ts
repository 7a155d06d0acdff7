import { expect, test } from "vitest";
import { sleep } from "../../platform/sleep.ts";
import { VirtualClock } from "../../platform/virtual/clock.ts";
import { Scheduler } from "../../platform/virtual/scheduler.ts";
import { EtcdError } from "../../wire/errors.ts";
import { hedged } from "./hedged.ts";

const reset = new Error("reset");

test.each<[string, number, number[], Error[]]>([
  ["a quick response", 10, [10], []],
  ["a slow peer", 2_200, [2_200, 2_200, 2_200], []],
  ["two hung connections", 1_510, [7_000, 7_000, 10], []],
  ["a failure of the only attempt", 10, [10], [reset]],
  ["a failure beside another attempt", 1_200, [1_000, 700], [reset]],
  ["an error response beside another attempt", 1_000, [1_000, 700], [new EtcdError("leaseNotFound")]],
])("%s settles after %i ms", async (_, expectedMs, durationsMs, errors) => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  let attempts = 0;
  const outcome = hedged(clock, [500, 1_500], async () => {
    const error = errors.at(attempts);
    await sleep(clock, durationsMs[attempts++]);
    if (error !== undefined) throw error;
  });
  await scheduler.run(Promise.allSettled([outcome]));
  expect(Math.round(scheduler.nowMs)).toBe(expectedMs);
  await scheduler.runFor(2_000);
  expect(attempts).toBe(durationsMs.length);
});
