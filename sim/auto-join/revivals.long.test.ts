import { expect, test } from "vitest";
import { reviveCluster } from "./revivals.ts";

const first = Number(process.env["QUORATE_SEED"] ?? 0) * 1_000;
const count = Number(process.env["QUORATE_RUNS"] ?? (process.env["QUORATE_SAMPLE"] === "1" ? 4 : 48));

test("old volumes acknowledge no write while the cluster that replaced them runs", async () => {
  for (let seed = first + 1; seed <= first + count; seed++) {
    expect.soft(await reviveCluster(seed), `seed ${seed}`).toEqual([]);
  }
}, 3_600_000);
