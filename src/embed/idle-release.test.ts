import { setImmediate as nextIteration } from "node:timers/promises";
import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { releaseWhenIdle } from "./idle-release.ts";

test("memory is released after load ends, never during it, and rarely when nothing is gained", async () => {
  const clock = new ManualClock();
  const state = { cpuMs: 0, live: 10e6, garbage: 0, releases: 0 };
  const release = (): Promise<void> => {
    state.garbage = 0;
    state.releases++;
    return Promise.resolve();
  };
  releaseWhenIdle({ clock, cpuMs: () => state.cpuMs, heldBytes: () => state.live + state.garbage, release });
  const pass = async (seconds: number, cpuShare: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      state.cpuMs += 1000 * cpuShare;
      clock.advance(1000);
      await nextIteration();
    }
  };
  await pass(60, 0.01);
  Object.assign(state, { live: 100e6, garbage: 100e6 });
  await pass(60, 0.5);
  expect(state.releases).toBe(0);
  await pass(5, 0.01);
  expect(state.garbage).toBe(0);
  await pass(100, 0.01);
  expect(state.releases).toBe(2);
});
