import { expect, test } from "vitest";
import { Growth } from "./growth.ts";
import type { PrefixUsage, UsageReport } from "../../mvcc/usage/usage.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));

function reportOf(sizes: Readonly<Record<string, number>>, historyBytes = 0): UsageReport {
  const usage = (liveBytes: number) => ({ keys: 1, liveBytes, historyRows: 0, historyBytes });
  const prefixes = Object.entries(sizes).map(([name, size]): PrefixUsage => ({
    prefix: bytes(name),
    isKey: false,
    ...usage(size),
  }));
  return { total: usage(Object.values(sizes).reduce((sum, size) => sum + size, 0)), prefixes };
}

const minuteMs = 60_000;

test("a growth rate is available after 30 seconds, and old samples expire", () => {
  const growth = new Growth();
  const rateOf = (name: string) => growth.prefixRate({ prefix: bytes(name), isKey: false });
  growth.record(0, reportOf({ "/a/": 1000, "/b/": 500 }));
  growth.record(20_000, reportOf({ "/a/": 1000, "/b/": 500 }));
  expect(growth.totalRate()).toBeUndefined();
  growth.record(minuteMs, reportOf({ "/a/": 1600, "/b/": 500 }));
  expect(rateOf("/a/")).toBeGreaterThan(500);
  expect(rateOf("/b/")).toBe(0);
  expect(rateOf("/c/")).toBeUndefined();
  for (let sample = 0; sample < 90; sample++) {
    growth.record(2 * minuteMs + sample * 10_000, reportOf({ "/a/": 5000 - sample * 10 }));
  }
  expect(rateOf("/a/")).toBeCloseTo(-60);
  expect(growth.totalRate()).toBeCloseTo(-60);
  expect(rateOf("/b/")).toBeUndefined();
});

test("compactions every five minutes do not look like growth", () => {
  const growth = new Growth();
  for (let sample = 0; sample < 200; sample++) {
    growth.record(sample * 10_000, reportOf({ "/a/": 100e6 }, (sample % 30) * 1e6));
    if (sample < 100) continue;
    expect(Math.abs(growth.totalRate() ?? NaN)).toBeLessThan(6e6 / 5); // the workload writes 6 MB a minute
  }
});

test("new growth is reported at its full rate after five minutes", () => {
  const growth = new Growth();
  for (let sample = 0; sample < 100; sample++) {
    growth.record(sample * 10_000, reportOf({ "/a/": 100e6 + Math.max(0, sample - 69) * 1e6 }));
  }
  expect(growth.totalRate()).toBeCloseTo(6e6, -6);
});

test.each([
  ["everything was deleted and compacted", [0, 0, 0, 50e6, 0, 0]],
  ["a part was left", [0, 0, 0, 50e6, 5e6]],
  ["small writes continue", [0, 0, 0, 50e6, 5e6, 5e6 + 100, 5e6 + 200]],
  ["a burst ended a minute ago", [0, 0, 0, 50e6, 50e6, 50e6, 50e6, 50e6, 50e6, 50e6]],
])("past growth is not reported after %s", (_, sizes) => {
  const growth = new Growth();
  for (const [sample, size] of sizes.entries()) growth.record(sample * 10_000, reportOf({ "/a/": size }));
  expect(growth.totalRate()).toBeLessThan(1000);
  expect(growth.prefixRate({ prefix: bytes("/a/"), isKey: false })).toBeLessThan(1000);
});

test("the number of tracked prefixes stays bounded under churn", () => {
  const growth = new Growth();
  for (let sample = 0; sample < 60; sample++) {
    const sizes = Object.fromEntries(Array.from({ length: 150 }, (_, at) => [`/${sample}/${at}/`, 1]));
    growth.record(sample * 10_000, reportOf({ ...sizes, "/stays/": 600 * sample }));
  }
  expect(growth.trackedCount).toBeLessThanOrEqual(256);
  expect(growth.prefixRate({ prefix: bytes("/stays/"), isKey: false })).toBeCloseTo(3600);
});
