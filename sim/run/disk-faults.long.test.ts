/** A run also passes if its faults have no effect, so these plans show that each disk fault reaches a member. */
import { expect, test } from "vitest";
import { runPlan } from "../cli/run-seed.ts";
import { drawPlan } from "../plan/draw.ts";
import type { Fault } from "../plan/plan.ts";

const common = { atMs: 3_000, forMs: 2_500, target: "leader" } as const;

test.each<Fault & { effect: string }>([
  { ...common, kind: "badReads", delayMs: 1, atRead: 1, outcome: "fails", effect: "EIO: i/o error, read" },
  { ...common, kind: "failedSync", count: 1, effect: "EIO: i/o error, fdatasync" },
  { ...common, kind: "fullDisk", spareBytes: 0, effect: "ENOSPC" },
  { ...common, kind: "bitFlip", where: 0.5, effect: "the WAL of this member is corrupt" },
  { ...common, kind: "stalledDisk", effect: "slow fdatasync" },
  { ...common, kind: "slowDisk", syncMs: 1_500, effect: "slow fdatasync" },
])("$kind makes a member report $effect", async ({ effect, ...fault }) => {
  const plan = drawPlan({ seed: 6, minutes: 0.1, members: 3, backup: false });
  const memory = { pageCacheBytes: 16 << 10 };
  const { violations, eventLog, logs } = await runPlan({ ...plan, memory, faults: [fault] }, undefined);
  expect(violations).toEqual([]);
  expect([eventLog, ...logs.values()].flat().join("\n")).toContain(effect);
});
