import { expect, test } from "vitest";
import { bootStrayMachine, strayKinds } from "./stray-machines.ts";

const first = Number(process.env["QUORATE_SEED"] ?? 0) * 1_000;
const isSample = process.env["QUORATE_SAMPLE"] === "1";
const kinds = isSample ? strayKinds.filter((_, at) => at % 2 === 0) : strayKinds;
const count = Number(process.env["QUORATE_RUNS"] ?? (isSample ? 1 : 4));

test.each(kinds)("a healthy cluster keeps serving beside %s", { timeout: 3_600_000 }, async (kind) => {
  for (let seed = first + 1; seed <= first + count; seed++) {
    expect.soft(await bootStrayMachine(kind, seed), `seed ${seed}`).toEqual([]);
  }
});
