import { expect, test } from "vitest";
import { Backoff, backoffMs } from "./backoff.ts";

const range = { first: 100, max: 500 };

test("the delay doubles up to the maximum, and starts over after a reset", () => {
  const backoff = new Backoff(range);
  expect(Array.from({ length: 5 }, () => backoff.nextMs())).toEqual([100, 200, 400, 500, 500]);
  backoff.reset();
  expect(backoff.nextMs()).toBe(100);
});

test.each([31, 32, 1024])("the delay does not overflow after %i failures", (failures) => {
  expect(backoffMs(range, failures)).toBe(500);
});
