import { expect, test } from "vitest";
import { subtractMinutes } from "./own-requests.ts";

test.each([
  { values: [5, 9], own: [1, 2, 0], rest: [4, 7] },
  { values: [12, 0], own: [2, 7, 0], rest: [3, 0] },
  { values: [4, 10], own: [0, 3, 6], rest: [4, 1] },
  { values: [9, 1, 1], own: [0, 0, 50, 0], rest: [9, 0, 0] },
])("own requests $own leave $rest of $values, and reach back one minute at most", ({ values, own, rest }) => {
  expect(subtractMinutes(values, own)).toEqual(rest);
});
