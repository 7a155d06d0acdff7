import { expect, test } from "vitest";
import { hex16 } from "./hex.ts";

test.each([
  [255, "00000000000000ff"],
  [2n ** 64n - 1n, "ffffffffffffffff"],
  [-10n, "-00000000000000a"],
  [-(2n ** 63n), "-8000000000000000"],
])("hex16 formats %s as %s", (value, text) => {
  expect(hex16(value)).toBe(text);
});
