import { expect, test } from "vitest";
import { isTooFarBehind } from "./apply-gap.ts";

test("with PriorityRequest, LeaseRevoke is still accepted when other writes are rejected", () => {
  const rejected = (unapplied: number, hasPriorities: boolean): string[] =>
    (["put", "leaseGrant", "leaseRevoke"] as const).filter((kind) => isTooFarBehind(unapplied, kind, hasPriorities));
  expect(rejected(5_000, false)).toEqual([]);
  expect(rejected(5_001, false)).toEqual(["put", "leaseGrant", "leaseRevoke"]);
  expect(rejected(5_001, true)).toEqual(["put", "leaseGrant"]);
  expect(rejected(10_001, true)).toEqual(["put", "leaseGrant", "leaseRevoke"]);
});
