import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type GoResults, readGoResults } from "./go-results.ts";
import { removeFolder, temporaryFolder } from "./process.ts";

function resultsOf(output: string, exitCode: number): Promise<GoResults> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "log"), output);
  return readGoResults(join(folder, "log"), exitCode).finally(() => removeFolder(folder));
}

test("lists tests and subtests by result", async () => {
  const output = "--- FAIL: TestA (1.00s)\n    --- PASS: TestA/b (0.50s)\n--- SKIP: TestC (0.00s)\nFAIL\n";
  expect(await resultsOf(output, 1)).toEqual({
    passed: ["TestA/b"],
    failed: ["TestA"],
    skipped: ["TestC"],
    isComplete: true,
  });
});

test.each([
  ["a panic", "--- FAIL: TestA (1.00s)\npanic: nil map\n", 2],
  ["a failure after the tests", "--- PASS: TestA (1.00s)\nPASS\nfound unexpected goroutines\n", 1],
  ["no tests", "testing: warning: no tests to run\nPASS\n", 0],
])("a run with %s is incomplete", async (_, output, exitCode) => {
  expect((await resultsOf(output, exitCode)).isComplete).toBe(false);
});
