import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type ReplayFacts, replayBytesMax } from "./replay-limit.ts";

const base: ReplayFacts = {
  database: { size: 1200, sizeNeeded: 1000 },
  quotaBytes: 2000,
  report: undefined,
  isReceiver: false,
  isKeptByEtcd: false,
  shortLagBytes: 100,
};

test.each<[string, Partial<ReplayFacts>, number]>([
  ["an unknown quota allows only a short lag", { quotaBytes: Infinity }, 100],
  ["a full database allows less than a short lag", { quotaBytes: 1120 }, 30],
  ["a reported quota allows a quarter of its free space", { report: { inUse: 900, limit: 3000 } }, 500],
  ["the follower's smaller quota counts", { report: { inUse: 900, limit: 1200 } }, 50],
  ["the follower's larger database counts", { report: { inUse: 2200, limit: 3000 } }, 200],
  ["a snapshot is cheaper than a lag beyond the database's size", { report: { inUse: 0, limit: undefined } }, 1200],
  ["a receiver without a report has the leader's quota", { isReceiver: true }, 250],
  ["a slow follower that etcd would serve may use all the free space", { isKeptByEtcd: true }, 1000],
])("%s", (_, change, expected) => {
  expect(replayBytesMax({ ...base, ...change })).toBe(expected);
});

test("a permitted replay never exceeds the free space of a quota that the follower reported", async () => {
  const bytes = fc.nat(10_000);
  await fc.assert(
    fc.property(
      bytes,
      bytes,
      bytes,
      bytes,
      fc.record({ isReceiver: fc.boolean(), isKeptByEtcd: fc.boolean() }),
      (size, inUse, free, shortLagBytes, phase) => {
        const limit = Math.max(size, inUse) + free;
        const facts = { database: { size, sizeNeeded: size }, report: { inUse, limit }, shortLagBytes, ...phase };
        expect(replayBytesMax({ ...facts, quotaBytes: Infinity })).toBeLessThanOrEqual(free);
      },
    ),
  );
});
