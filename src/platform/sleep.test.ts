import { getEventListeners } from "node:events";
import { expect, test } from "vitest";
import { NodeClock } from "./node/clock.ts";
import { sleep } from "./sleep.ts";

const clock = new NodeClock();
const hourMs = 3_600_000;

test("ends when the signal is aborted, and leaves no listener", async () => {
  const controller = new AbortController();
  await sleep(clock, 1, controller.signal);
  expect(getEventListeners(controller.signal, "abort")).toEqual([]);
  const sleeping = sleep(clock, hourMs, controller.signal);
  controller.abort();
  await sleeping;
  await sleep(clock, hourMs, controller.signal);
});
