import { expect, test } from "vitest";
import { currentPartOf } from "./parts.ts";

test("each item belongs to exactly one part", () => {
  expect(["1/3", "2/3", "3/3"].map((part) => currentPartOf([1, 2, 3, 4], part))).toEqual([[1, 4], [2], [3]]);
});

test.each(["", "2", "0/3", "4/3", "1/0"])("the part %j is rejected", (part) => {
  expect(() => currentPartOf([1], part)).toThrow("QUORATE_PART must be");
});
