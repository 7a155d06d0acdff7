/** Compares the output of `go test -v` with the expected failures. */
import type { ExpectedFailure } from "./expected-failures.ts";

export interface Verdict {
  readonly outcome: "passed" | "failed as expected" | "failed";
  readonly problems: readonly string[];
}

export interface FinishedRun {
  readonly test: string;
  readonly output: string;
  readonly exitedCleanly: boolean;
}

export function verdictOf(run: FinishedRun, expected: readonly ExpectedFailure[]): Verdict {
  const lines = run.output.matchAll(/--- (PASS|FAIL|SKIP): (\S+) \(/g);
  const results = new Map(Array.from(lines, ([, result, name]) => [name, result]));
  const failures = failuresOf(run, results);
  const problems = failures.flatMap((name) => {
    const entry = expected.find(({ tests }) => tests.includes(name));
    if (entry === undefined) return `${name} ${results.has(name) ? "failed" : "timed out or did not run"}`;
    return entry.evidence.test(run.output) ? [] : `${name} failed, but its output lacks ${entry.evidence}`;
  });
  for (const name of expected.flatMap(({ tests, mayPass }) => (mayPass === true ? [] : tests))) {
    if (results.get(name) === "PASS") problems.push(`${name} passed, but is listed as an expected failure`);
  }
  for (const [name, result] of results) if (result === "SKIP") problems.push(`${name} was skipped`);
  if (problems.length > 0) return { outcome: "failed", problems };
  if (failures.length > 0) return { outcome: "failed as expected", problems };
  return { outcome: "passed", problems };
}

/**
 * Whether nothing failed, but a race in the framework caused a skip: it skips a test if the goroutine that read the output of an earlier
 * process, such as `etcd --version`, takes more than 10 ms to end.
 */
export function wasSkippedByRace(output: string): boolean {
  return output.includes("Found leaked goroutined BEFORE test") && !output.includes("--- FAIL: ");
}

/** The innermost tests that failed: a parent fails with each of its subtests. */
function failuresOf({ test, exitedCleanly }: FinishedRun, results: ReadonlyMap<string, string>): string[] {
  const failed = [...results.keys()].filter((name) => results.get(name) === "FAIL");
  if (!results.has(test) || (failed.length === 0 && !exitedCleanly)) return [test];
  return failed.filter((name) => !failed.some((other) => other.startsWith(`${name}/`)));
}
