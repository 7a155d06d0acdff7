import { expect, test } from "vitest";
import { WorkMeter } from "./steps.ts";

function unitsOfStep(meter: WorkMeter, unit: () => void): number {
  let units = 0;
  do unit();
  while (++units < 10_000 && !meter.spend());
  return units;
}

test("a step ends after its units, or earlier if they are slow", () => {
  let nowMs = 0;
  const meter = new WorkMeter(512, () => nowMs);
  expect(unitsOfStep(meter, () => (nowMs += 0.001))).toBe(512);
  expect(unitsOfStep(meter, () => (nowMs += 1))).toBe(64);
  nowMs += 1000;
  expect(unitsOfStep(meter, () => (nowMs += 0.001))).toBe(512);
});
