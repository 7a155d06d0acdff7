import { expect, test, vi } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { CoalescingClock } from "./coalescing-clock.ts";

/** Time can pass without timers running, as during a stall. */
class StallingClock extends ManualClock {
  stalledMs = 0;
  override monotonic(): number {
    return super.monotonic() + this.stalledMs;
  }
}

function setUp() {
  const base = new StallingClock();
  const clock = new CoalescingClock(base);
  const ticksOf = (periodMs: number): number[] => {
    const times: number[] = [];
    clock.setTicker(() => times.push(clock.monotonic()), periodMs);
    return times;
  };
  return { base, clock, ticksOf };
}

test("tickers that started at different times share wake-ups, and none fires before its period", () => {
  const { base, ticksOf } = setUp();
  const setTimer = vi.spyOn(base, "setTimer");
  const fast = ticksOf(100);
  base.advance(30);
  const slow = ticksOf(200);
  base.advance(500);
  expect({ fast, slow }).toEqual({ fast: [100, 200, 300, 400, 500], slow: [300, 500] });
  // One for each slot from 100 to 700.
  expect(setTimer).toHaveBeenCalledTimes(7);
});

test("other periods are kept exactly", () => {
  const { base, ticksOf } = setUp();
  base.advance(30);
  const times = ticksOf(250);
  base.advance(500);
  expect(times).toEqual([280, 530]);
});

test("a stall drops the ticks that it covers, and later ones keep their schedule", () => {
  const { base, ticksOf } = setUp();
  const times = ticksOf(100);
  base.stalledMs = 330;
  base.advance(300);
  expect(times).toEqual([430, 500, 600]);
});

test("a callback can cancel itself and a ticker that is due with it, which leaves no timer", () => {
  const { base, clock } = setUp();
  const cancelBoth = vi.fn(() => timers.forEach((timer) => timer.cancel()));
  const timers = [clock.setTicker(cancelBoth, 100), clock.setTicker(cancelBoth, 100)];
  base.advance(1000);
  expect(cancelBoth).toHaveBeenCalledTimes(1);
  clock.setTicker(cancelBoth, 600_000).cancel();
  expect(base.pendingTimers).toBe(0);
});
