import { expect, test } from "vitest";
import { scenarios, simulateStrayMachine } from "./stray-machines.ts";

const first = Number(process.env["QUORATE_SEED"] ?? 0) * 1_000;
const count = Number(process.env["QUORATE_RUNS"] ?? scenarios.length * (process.env["QUORATE_SAMPLE"] === "1" ? 1 : 8));

test("a healthy cluster keeps serving beside a stale, cloned or restored machine", async () => {
  for (let seed = first + 1; seed <= first + count; seed++) {
    expect.soft(await simulateStrayMachine(seed), `seed ${seed}`).toEqual([]);
  }
}, 3_600_000);
