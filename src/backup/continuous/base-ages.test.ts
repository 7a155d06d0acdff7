import { expect, test } from "vitest";
import type { Clock } from "../../platform/clock.ts";
import type { Base } from "../repository/keys.ts";
import { BaseAges } from "./base-ages.ts";

const hour = 3_600_000;
const interval = 6 * hour;

function start(wallHours: number, baseHours: readonly number[]) {
  const time = { wall: wallHours * hour, monotonic: 0 };
  const clock = { now: () => time.wall, monotonic: () => time.monotonic } as Clock;
  const baseAt = (timeMs: number, index: number): Base => ({
    key: String(index),
    size: 0,
    isEncrypted: false,
    index,
    revision: index,
    timeMs,
  });
  const bases = baseHours.map((hours, at) => baseAt(hours * hour, at));
  const ages = new BaseAges(clock, interval);
  ages.observe(bases);
  return {
    ages,
    bases,
    time,
    hours: () => ages.lowerBounds(bases).map((ms) => ms / hour),
    takeBaseAfter: (hours: number): void => {
      time.wall += hours * hour;
      time.monotonic += hours * hour;
      bases.push(baseAt(time.wall, bases.length));
      ages.observe(bases);
    },
  };
}

test.each([200, -200])("a jump of %i hours does not change the ages of bases that the process saw appear", (jump) => {
  const { time, takeBaseAfter, hours, ages, bases } = start(0, []);
  takeBaseAfter(0);
  takeBaseAfter(6);
  time.wall += jump * hour;
  takeBaseAfter(6);
  expect(hours()).toEqual([12, 6, 0]);
  expect(ages.estimate(bases[1])).toBe(interval);
});

test("after a restart, ages come from the time stamps, less one interval", () => {
  expect(start(20, [0, 6, 12, 18]).hours()).toEqual([14, 8, 2, 0]);
});

test("a jump during a restart makes no base look older than it is", () => {
  const trueAges = [19, 13, 7, 1];
  expect(start(19 + 200, [0, 6, 12, 18]).hours()).toEqual(trueAges.map((age) => age - 1));
});

test("bases from a fast clock expire with the uptime, and do not delay the next base", () => {
  const { time, hours, ages, bases } = start(0, [500, 506]);
  time.monotonic = time.wall = 10 * hour;
  expect(hours()).toEqual([10, 10]);
  expect(ages.estimate(bases[1])).toBeGreaterThan(interval);
});
