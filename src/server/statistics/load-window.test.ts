import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import { labelOf } from "./label.ts";
import { Load } from "./load-table.ts";
import { intervalMs, LoadWindow } from "./load-window.ts";

const put = labelOf("Put");
const request = Object.assign(new Load(), { requests: 1, receivedBytes: 100, timeMs: 2, maxMs: 2 });

test("a heavy client and a heavy prefix that start late are found among 10,000 clients and prefixes", () => {
  const window = new LoadWindow(new ManualClock(), new WorkMeter());
  for (let index = 0; index < 100_000; index++) {
    const [client, prefix] = [labelOf(`client ${index % 10_000}`), labelOf(`/${index}/`)];
    window.add(client, put, prefix, request);
    if (index < 50_000 || index % 50 !== 0) continue;
    // Neither is heavy in any one combination.
    window.add(labelOf("heavy"), put, prefix, request);
    window.add(client, put, labelOf("/heavy/"), request);
  }
  window.closeInterval();
  const { total, clients, prefixes, methods } = runToCompletion(window.since(60_000));
  expect(total.requests).toBe(102_000);
  expect(methods).toMatchObject([{ load: { requests: 102_000, timeMs: 204_000, maxMs: 2 } }]);
  for (const row of [
    clients.find(({ client }) => client.key === "heavy"),
    prefixes.find(({ prefix }) => prefix.key === "/heavy/"),
  ]) {
    expect(row?.load.requests).toBeGreaterThan(950);
    expect(row?.load.requests).toBeLessThanOrEqual(1_000);
  }
});

test("a window sums enough buckets to cover its duration, and only one hour is retained", () => {
  const clock = new ManualClock();
  const window = new LoadWindow(clock, new WorkMeter());
  for (let interval = 0; interval < 1_000; interval++) {
    window.add(labelOf(`client ${interval}`), put, labelOf("/a/"), request);
    clock.advance(intervalMs);
    window.closeInterval();
  }
  const since = (ms: number): number[] => {
    const { durationMs, total, clients, prefixes } = runToCompletion(window.since(ms));
    return [durationMs / intervalMs, total.requests, clients.length, prefixes[0].load.requests];
  };
  expect(since(10_000)).toEqual([2, 2, 2, 2]);
  expect(since(60_000)).toEqual([12, 12, 12, 12]);
  // The current minute has four intervals.
  expect(since(120_000)).toEqual([28, 28, 28, 28]);
  expect(since(Infinity)).toEqual([712, 712, 712, 712]);
});
