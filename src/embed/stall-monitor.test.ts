import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { Histogram } from "../base/histogram.ts";
import { createStderrLogger } from "../platform/node/stderr-logger.ts";
import { StallMonitor } from "./stall-monitor.ts";

/** Time can pass without timers running, as during a stall. */
class StallingClock extends ManualClock {
  stalledMs = 0;
  override monotonic(): number {
    return super.monotonic() + this.stalledMs;
  }
}

function startMonitor() {
  const clock = new StallingClock();
  const lines: object[] = [];
  const log = createStderrLogger("info", (line) => lines.push(JSON.parse(line) as object));
  const histogram = new Histogram([0.01, 1]);
  let cpuMs = 0;
  const monitor = new StallMonitor({ clock, log, histogram, cpuMs: () => cpuMs });
  monitor.start();
  const compute = (ms: number): void => {
    clock.stalledMs += ms;
    cpuMs += ms;
  };
  return { clock, lines, histogram, monitor, compute };
}

test("a short delay is counted and not logged", () => {
  const { clock, lines, histogram, compute } = startMonitor();
  compute(90);
  clock.advance(120);
  expect([...histogram.counts]).toEqual([1, 1]);
  expect(lines).toEqual([]);
});

test("an idle process is sampled less often than a busy one", () => {
  const { clock, histogram, monitor } = startMonitor();
  clock.advance(1000);
  expect(histogram.counts[0]).toBe(11);
  for (let elapsedMs = 0; elapsedMs < 1100; elapsedMs += 10) {
    monitor.recordStep("apply", 0);
    clock.advance(10);
  }
  expect(histogram.counts[0]).toBe(11 + 1 + 50);
});

test("a stall is logged once with the slow operation, which is not blamed for the next stall", () => {
  const { clock, lines, monitor, compute } = startMonitor();
  compute(150);
  monitor.recordStep("range", 2);
  monitor.recordStep("apply", 148);
  clock.advance(100);
  clock.stalledMs += 300;
  clock.advance(200);
  expect(lines).toMatchObject([
    { level: "warn", msg: "event loop stalled", took: "150ms", operation: "apply" },
    { took: "300ms", operation: "waiting for CPU or I/O" },
  ]);
});

test("a collection that is reported late is blamed instead of the step that it interrupted", () => {
  const { clock, lines, monitor, compute } = startMonitor();
  compute(200);
  monitor.recordStep("range", 200);
  clock.advance(20);
  monitor.recordCollection(1, 198);
  clock.advance(20);
  expect(lines).toMatchObject([{ operation: "garbage collection" }]);
});

test("unsliced work is attributed to the call that began and ended within the stall", () => {
  const { clock, lines, monitor, compute } = startMonitor();
  compute(200);
  monitor.recordCall("/etcdserverpb.Watch/Watch", 60_000);
  monitor.recordCall("/etcdserverpb.Lease/LeaseLeases", 199);
  clock.advance(40);
  expect(lines).toMatchObject([{ operation: "/etcdserverpb.Lease/LeaseLeases" }]);
});
