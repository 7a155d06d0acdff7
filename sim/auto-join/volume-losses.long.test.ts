import { expect, test } from "vitest";
import { loseVolumes } from "./volume-losses.ts";

const first = Number(process.env["QUORATE_SEED"] ?? 0) * 1_000;
const count = Number(process.env["QUORATE_RUNS"] ?? (process.env["QUORATE_SAMPLE"] === "1" ? 8 : 60));

test("no order of volume losses and crashes creates a second cluster or loses a write", async () => {
  const runs = [];
  for (let seed = first + 1; seed <= first + count; seed++) {
    const run = await loseVolumes(seed);
    expect.soft(run.problems, `seed ${seed}`).toEqual([]);
    runs.push(run);
  }
  expect(runs.filter(({ mustRecover, wipes, writes }) => mustRecover && wipes > 0 && writes > 0)).not.toEqual([]);
  expect(runs.filter(({ mustRecover }) => !mustRecover)).not.toEqual([]);
}, 3_600_000);
