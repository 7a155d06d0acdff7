/** Reads the output of a Go test executable that ran with `-test.v`. */
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";

/** The lists hold the full names of tests and subtests. */
export interface GoResults {
  readonly passed: readonly string[];
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
  /** False if the lists do not explain the run: after a panic, a timeout or a failure outside any test, or if no test ran. */
  readonly isComplete: boolean;
}

export async function readGoResults(file: string, exitCode: number | null): Promise<GoResults> {
  const names: Record<string, string[]> = { PASS: [], FAIL: [], SKIP: [] };
  let hasSummary = false;
  for await (const line of createInterface({ input: createReadStream(file) })) {
    const result = /^ *--- (PASS|FAIL|SKIP): (\S+) \(/.exec(line);
    if (result !== null) names[result[1]].push(result[2]);
    hasSummary ||= line === "PASS" || line === "FAIL";
  }
  const { PASS: passed, FAIL: failed, SKIP: skipped } = names;
  const isComplete = hasSummary && (exitCode === 0 ? passed : failed).length > 0;
  return { passed, failed, skipped, isComplete };
}

export function withoutSubtests(names: readonly string[]): string[] {
  return names.filter((name) => !name.includes("/"));
}
