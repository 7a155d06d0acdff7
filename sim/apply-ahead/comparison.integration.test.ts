/** Plans that fail without one of the rules of src/server/consensus/response-pacer.ts. */
import { expect, test } from "vitest";
import { everyNth } from "../../test/support/counts.ts";
import { compareWithWaiting } from "./comparison.ts";
import type { DiskPhase, SlowDiskPlan, Writers } from "./plan.ts";
import { runSlowDiskPlan, type Waits } from "./run.ts";

const slow = (bytesPerMs: number, forMs = 20_000): DiskPhase => ({ bytesPerMs, forMs });
const hang = (forMs: number): DiskPhase => ({ bytesPerMs: 0, forMs });
const bulk = (valueBytes: number, at: Writers["at"] = "slow"): Writers => ({ count: 1, valueBytes, pauseMs: 0, at });
/** About 1 MB/s, as from a large Kubernetes cluster. */
const steady: Writers = { count: 5, valueBytes: 10_000, pauseMs: 48, at: "slow" };
const base = { role: "follower", syncMs: 1 } as const;
const longestOf = ({ put, get, peerPut, writer }: Waits): number => Math.max(put, get, peerPut, writer);

/** Each with a limit for every client's wait. */
const cases: Record<string, [SlowDiskPlan, number]> = {
  "large values at 2 MB/s, and a crash": [
    { ...base, phases: [slow(2_000)], writers: bulk(1e6), crashAtMs: 12_000 },
    2_000,
  ],
  "large values at a leader with 1 MB/s": [
    { ...base, role: "leader", phases: [slow(1_000)], writers: bulk(1e6) },
    4_000,
  ],
  "a crash during the first slow write": [
    { ...base, phases: [slow(200)], writers: bulk(1e5), crashAtMs: 2_900 },
    7_000,
  ],
  "a steady load above the disk's speed": [
    { ...base, phases: [slow(500, 40_000)], writers: steady, crashAtMs: 30_000 },
    4_000,
  ],
  "many small writes above the disk's speed": [
    { ...base, phases: [slow(500, 30_000)], writers: { ...steady, count: 20, valueBytes: 2_500 }, crashAtMs: 20_000 },
    4_000,
  ],
  "a hang followed by a slow disk": [{ ...base, phases: [hang(10_000), slow(500, 40_000)], writers: steady }, 5_000],
  "a writer with every endpoint": [{ ...base, syncMs: 100, phases: [slow(2_500)], writers: bulk(1e4, "all") }, 1_600],
};

test.each(everyNth(2, Object.keys(cases)))("applying ahead is no worse than waiting: %s", async (name) => {
  const [plan, limitMs] = cases[name];
  const { waiting, ahead, problems } = await compareWithWaiting(plan);
  expect(problems).toEqual([]);
  expect(longestOf(ahead)).toBeLessThan(limitMs);
  expect(waiting.get).toBeGreaterThan(200);
  expect(ahead.get).toBeLessThan(20);
});

const late = (syncMs: number, forMs: number): DiskPhase => ({ ...slow(200_000, forMs), syncMs });
const healthy = late(1, 1_000);
const spread: Writers = { ...steady, pauseMs: 100, at: "all" };
const gains: Record<string, SlowDiskPlan> = {
  "a hang after one slow fsync": { ...base, phases: [healthy, late(700, 800), hang(20_000)], writers: spread },
  "fsyncs that begin to take 600 ms": { ...base, phases: [healthy, late(600, 20_000)], writers: steady },
  "fsyncs that begin to take 2 s": { ...base, phases: [healthy, late(2_000, 20_000)], writers: spread },
  "fsyncs that vary from 2 to 5 s": {
    ...base,
    phases: [healthy, late(2_000, 5_000), late(5_000, 10_000), late(2_000, 5_000)],
    writers: { ...spread, pauseMs: 300 },
  },
  "a hang of 25 s": { ...base, phases: [hang(25_000)], writers: steady },
  "a hang of a leader": { ...base, role: "leader", phases: [hang(10_000)], writers: steady },
  "repeated hangs": { ...base, phases: [hang(3_000), slow(200_000, 500), hang(3_000)], writers: steady },
  "fsyncs of 100 ms": { ...base, syncMs: 100, phases: [slow(200_000, 5_000)], writers: steady },
  "fsyncs of 1 s": { ...base, syncMs: 1_000, phases: [slow(200_000, 10_000)], writers: { ...steady, pauseMs: 500 } },
};

test.each(everyNth(2, Object.keys(gains)))("no client of a moderate load waits during %s", async (name) => {
  expect(longestOf(await runSlowDiskPlan(gains[name], true))).toBeLessThan(20);
});
