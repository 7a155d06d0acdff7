import { expect, test } from "vitest";
import type { TimelineParent } from "../../backup/repository/timeline.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";
import { selectTimeline } from "./select-timeline.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";

const repository = { store: { url: "backups" } as ObjectStore, identities: [] };

/** Times, and revisions, are `[first, last]`. */
function timeline(
  id: string,
  clusterId: string,
  times: number[],
  revisions: number[],
  reason?: TimelineParent["reason"],
): TimelineSummary {
  const [first, last] = [0, 1].map((at) => ({ index: revisions[at], revision: revisions[at], timeMs: times[at] }));
  const parent = reason === undefined ? null : { timeline: "1", index: 0, revision: 0, reason };
  const bases = [{ ...first, key: "", size: 0, isEncrypted: false }];
  return {
    timeline: { id, clusterId, createdAt: new Date(times[0]).toISOString(), parent },
    bases,
    lostBases: [],
    notes: [],
    head: undefined,
    last,
  };
}

/** Records that timeline 1 ended at `index` when `newer` began. */
function superseding(newer: TimelineSummary, index: number): TimelineSummary {
  return { ...newer, timeline: { ...newer.timeline, supersedes: { 1: index }, otherHistories: [] } };
}

const old = timeline("1", "a", [0, 100], [1, 50]);

test.each([
  ["a restored cluster", timeline("2", "b", [200, 300], [1e9, 1e9], "restore")],
  ["a recovered cluster", superseding(timeline("2", "b", [200, 300], [1e9, 1e9]), 50)],
  ["the timeline to which the members moved", timeline("2", "a", [90, 110], [45, 60], "gap")],
])("the latest state is that of %s", async (_, newer) => {
  expect((await selectTimeline(repository, [old, newer], { kind: "latest" })).summary).toBe(newer);
  expect((await selectTimeline(repository, [old, newer], { kind: "time", timeMs: 50 })).summary).toBe(old);
});

test.each([
  ["an unrelated cluster", timeline("2", "b", [200, 300], [1, 5])],
  ["an unrelated cluster with a higher revision", timeline("2", "b", [200, 300], [70, 80])],
  ["a copy whose original went on", superseding(timeline("2", "b", [200, 300], [1e9, 1e9], "restore"), 40)],
  ["an empty cluster with the old ID", timeline("2", "a", [200, 300], [1, 5])],
  ["a copy that ran concurrently with the original", timeline("2", "b", [50, 300], [1e9, 1e9], "restore")],
  ["a timeline that the older one outlived", timeline("2", "a", [50, 60], [20, 30])],
])("the latest state is ambiguous with %s", async (_, newer) => {
  await expect(selectTimeline(repository, [old, newer], { kind: "latest" })).rejects.toThrow(
    "select one with --timeline",
  );
});

const clocks: [string, number[]][] = [
  ["correct", [200, 300]],
  ["slightly slow", [90, 110]],
  ["slow", [50, 60]],
  ["very slow", [-300, -200]],
];

test.each(clocks)("timelines of one cluster are ordered by Raft position if the clock is %s", async (_, times) => {
  const latest = (newer: TimelineSummary) => selectTimeline(repository, [old, newer], { kind: "latest" });
  for (const reason of ["gap", undefined] as const) {
    const later = timeline("2", "a", times, [70, 80], reason);
    expect((await latest(later)).summary).toBe(later);
    await expect(latest(timeline("2", "a", times, [20, 30], reason))).rejects.toThrow("select one with --timeline");
  }
  // An empty cluster with the old ID that has overtaken the old one.
  await expect(latest(timeline("2", "a", times, [1, 80]))).rejects.toThrow("select one with --timeline");
});

test.each(clocks)("a restored cluster replaces its parent if its clock is %s", async (_, times) => {
  const restored = superseding(timeline("2", "b", times, [1e9, 1e9], "restore"), 50);
  expect((await selectTimeline(repository, [old, restored], { kind: "latest" })).summary).toBe(restored);
});
