import { expect, test } from "vitest";
import { memoryBudget } from "./memory-budget.ts";

const MiB = 1 << 20;

test.each([
  [64, 24_000, 32],
  [256, 24_000, 96],
  [1024, 24_000, 480],
  [2048, 24_000, 512],
  [4096, 24_000, 1024],
  [4096, 0, 1024],
  [65_536, 24_000, 6000],
  [undefined, 24_000, 6000],
  [undefined, 1024, 512],
  [undefined, 0, 512],
])("a limit of %s MiB on a machine of %i MiB gives clients and proposals %i MiB", (limit, machine, expected) => {
  const { clientBytes, proposalBytes } = memoryBudget(limit && limit * MiB, machine * MiB);
  expect([clientBytes / MiB, proposalBytes / MiB]).toEqual([expected, expected]);
});
