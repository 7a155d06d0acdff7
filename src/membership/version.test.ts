import { expect, test } from "vitest";
import { formatMinor, isV37OrLater, parseVersion, releaseFor } from "./version.ts";

test.each([
  ["unknown", false],
  ["3.5.37", false],
  ["3.6.99", false],
  ["3.7.0", true],
  ["3.8.0-alpha.0", true],
])("isV37OrLater(%s) is %s, whatever the default release", (text, expected) => {
  expect(isV37OrLater(parseVersion(text))).toBe(expected);
});

test.each([
  [["unknown", "3.5.37"], "3.6"],
  [["3.6.99"], "3.6"],
  [["3.6.0", "3.7.0"], "3.7"],
  [["3.6.0", "3.99.0"], "3.7"],
])("a member that must support %j reports %s", (texts, expected) => {
  expect(formatMinor(releaseFor(texts.map(parseVersion)))).toBe(expected);
});
