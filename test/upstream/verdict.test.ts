import { expect, test } from "vitest";
import { verdictOf, wasSkippedByRace } from "./verdict.ts";

const expected = [{ tests: ["TestA/known"], reason: "by design", evidence: /status 200/ }];
const known = "--- FAIL: TestA (1s)\n    --- FAIL: TestA/known (1s)\n";

test.each([
  ["a pass", "passed", "--- PASS: TestA (1s)", true],
  ["a skip", "failed", "--- SKIP: TestA (0s)", true],
  ["a skipped subtest", "failed", "--- PASS: TestA (1s)\n    --- SKIP: TestA/other (0s)", true],
  ["a listed subtest with its evidence", "failed as expected", `status 200\n${known}`, false],
  ["a listed subtest that fails differently", "failed", `status 500\n${known}`, false],
  ["a sibling of a listed subtest", "failed", `status 200\n${known}    --- FAIL: TestA/other (1s)`, false],
  ["a listed subtest that passes", "failed", "--- PASS: TestA (1s)\n    --- PASS: TestA/known (1s)", true],
  ["a timeout", "failed", "status 200\npanic: test timed out after 5m0s", false],
  ["a name that matches no test", "failed", "testing: warning: no tests to run\nPASS", true],
  ["an error exit after a pass", "failed", "--- PASS: TestA (1s)", false],
])("%s counts as %s", (_title, outcome, output, exitedCleanly) => {
  expect(verdictOf({ test: "TestA", output, exitedCleanly }, expected).outcome).toBe(outcome);
});

test("a run is repeated only if the framework's goroutine check skipped it and nothing failed", () => {
  const skip = "--- SKIP: TestA (0s)\n";
  const race = `leak.go:103: Found leaked goroutined BEFORE test appears to have leaked\n${skip}`;
  expect([race, skip, race + known].map(wasSkippedByRace)).toEqual([true, false, false]);
});
