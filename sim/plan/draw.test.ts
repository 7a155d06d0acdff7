import { expect, test } from "vitest";
import { failpointNames } from "../../src/base/failpoints.ts";
import { deriveMemberId } from "../../src/server/consensus/ids.ts";
import { World } from "../world/world.ts";
import { drawPlan, version37Flag } from "./draw.ts";
import { describeFault, type Fault } from "./plan.ts";

const plans = Array.from({ length: 60 }, (_, seed) => drawPlan({ seed, minutes: 2, members: undefined }));
const faults: readonly Fault[] = plans.flatMap((plan) => plan.faults);

test("the same seed gives the same plan, and different seeds give different plans", () => {
  expect(drawPlan({ seed: 7, minutes: 2, members: undefined })).toEqual(plans[7]);
  expect(new Set(plans.map((plan) => JSON.stringify(plan))).size).toBe(plans.length);
});

test("every kind of fault occurs, and faults are sorted by time and within the run", () => {
  const kinds = new Set(faults.map(({ kind }) => kind));
  const expected =
    "badNetwork badReads bitFlip blackout clockJump compact compareHashes cut defragment downgrade drift failedSync failpoint fullDisk fullWriteBuffer grow " +
    "isolate kill lostDisk lostFile lostVolume moveLeader overQuota pause powerFailure powerFailureAtWrite proxyRestart replace reset shrink sleepAlone slicedApply slow slowDisk " +
    "snapshot stalledDisk stop storeFault";
  expect([...kinds].sort()).toEqual(expected.split(" "));
  for (const plan of plans) {
    const times = plan.faults.map(({ atMs }) => atMs);
    expect(times).toEqual([...times].sort((a, b) => a - b));
    expect(Math.max(0, ...times)).toBeLessThanOrEqual(plan.durationMs);
  }
});

test("plans use only existing failpoints, and every fault has a readable description", () => {
  for (const fault of faults) {
    if (fault.kind === "failpoint") expect(failpointNames).toContain(fault.name);
    expect(describeFault(fault)).not.toMatch(/undefined|NaN|\[object/);
  }
});

test("some plans use version 3.7, and in some the IDs of the first two members collide", () => {
  expect(plans.filter(({ flags }) => flags.includes(version37Flag)).length).toBeGreaterThan(5);
  const [{ flags }] = plans.filter(({ collisions }) => collisions !== undefined);
  const token = flags.find((flag) => flag.startsWith("--initial-cluster-token="))?.split("=")[1] ?? "";
  const world = new World({ seed: 1, onEnd: () => undefined });
  const [first, second] = ["m1", "m2"].map((name) => deriveMemberId([world.addMachine(name).peerUrl], token));
  expect(first & 0xffffn).toBe(second & 0xffffn);
});

test("only seeds from 1,000 on start old, and that changes nothing else in their plans", () => {
  expect(plans.filter(({ age }) => age !== undefined)).toEqual([]);
  const options = Array.from({ length: 6 }, (_, offset) => ({
    seed: 1_000 + offset,
    minutes: 0.3,
    members: undefined,
  }));
  expect(options.filter((each) => drawPlan(each).age !== undefined).length).toBeGreaterThan(2);
  for (const each of options) expect({ ...drawPlan(each), age: undefined }).toEqual(drawPlan({ ...each, old: false }));
});
