import { expect, test } from "vitest";
import { fullOr } from "../support/counts.ts";
import { type FuzzOutcome, fuzzConnection } from "./http2-fuzzer.ts";

const count = fullOr(400, 100);

test(`${count} fuzzed connections leak nothing, and include both surviving and closed connections`, async () => {
  const outcomes: FuzzOutcome[] = [];
  for (let seed = 1; seed <= count; seed++) outcomes.push(await fuzzConnection(seed));
  expect(outcomes.filter(({ alive }) => alive).length).toBeGreaterThan(count / 20);
  expect(outcomes.filter(({ alive }) => !alive).length).toBeGreaterThan(count / 20);
  expect(outcomes.reduce((sum, { calls }) => sum + calls, 0)).toBeGreaterThan(count / 4);
});
