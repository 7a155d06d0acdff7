import { expect, test } from "vitest";
import { drawLoadPlan, isLoadSeed } from "./draw-load.ts";

const seeds = Array.from({ length: 200 }, (_, seed) => seed);

test("about one seed in four has a load, and none below 3,000", () => {
  expect(seeds.filter((seed) => isLoadSeed(2_800 + seed))).toEqual([]);
  expect(seeds.filter((seed) => isLoadSeed(3_000 + seed)).length / seeds.length).toBeCloseTo(0.25, 1);
});

test("every operation and bottleneck occurs with and without apply-ahead, and plans can be saved", () => {
  const plans = seeds.map((seed) => drawLoadPlan({ seed, minutes: 0.3, members: undefined }));
  for (const appliesAhead of [false, true]) {
    const loads = plans.flatMap(({ applyAhead, load }) => (applyAhead?.[0] === appliesAhead ? [load!] : []));
    const kinds = new Set(loads.flatMap(({ operations }) => operations.map(({ kind }) => kind)));
    expect([...kinds].sort().join(" ")).toBe(
      "backup compaction defragmentation join lockCleanUp restart snapshot stall verification",
    );
    const limits = new Set(loads.flatMap(({ bottlenecks }) => bottlenecks.flatMap((each) => Object.keys(each))));
    expect([...limits].sort().join(" ")).toBe("diskBytesPerMs linkBytesPerMs machine syncMs");
    expect(loads.filter(({ bulkWriterAt }) => bulkWriterAt !== undefined).length).toBeGreaterThan(5);
  }
  expect(JSON.parse(JSON.stringify(plans))).toEqual(plans);
});
