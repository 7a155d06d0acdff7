import { expect, onTestFinished, test } from "vitest";
import { repairMutations } from "../mutations/repair-mutations.ts";
import { simulateBitFlip } from "./bit-flips.ts";

const firstSeed = 10 * Number(process.env["QUORATE_SEED"] ?? 0);

test.each(Array.from({ length: 10 }, (_, at) => firstSeed + at))(
  "a flipped bit does not spread: seed %i",
  async (seed) => {
    expect(await simulateBitFlip(seed)).toEqual([]);
  },
);

test.each([10, 11])(
  "a repaired member that also needs a snapshot rejects the corrupt leader's: seed %i",
  async (seed) => {
    expect(await simulateBitFlip(seed)).toEqual([]);
  },
);

test.each([
  ["unverified-copy", 0],
  ["unverified-copy", 4],
  ["unverified-snapshot", 3],
] as const)("the mutation %s is caught by seed %i", async (name, seed) => {
  onTestFinished(repairMutations[name].install());
  expect(await simulateBitFlip(seed)).toContainEqual(expect.stringContaining("serves a wrong value"));
});
