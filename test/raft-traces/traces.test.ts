import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { describeMismatch, rewriteTrace, runTrace } from "./runner.ts";
import { parseScript } from "./script.ts";

const testdata = fileURLToPath(new URL("testdata", import.meta.url));

function traceFiles(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".txt"));
}

function problems(text: string): string {
  return runTrace(text).map(describeMismatch).join("\n\n");
}

describe("quorate's own traces", () => {
  test.each(traceFiles(testdata))("%s", (name) => {
    expect(problems(readFileSync(join(testdata, name), "utf8"))).toBe("");
  });
});

test("wrong output is reported as a diff, and the rest of the file still runs", () => {
  const trace = "vote cfg=(1,2) votes=(y,n)\n----\nVoteWon\n\nvote cfg=(1) votes=(y)\n----\nVoteWon\n";
  expect(problems(trace)).toBe("line 1: vote cfg=1,2 votes=y,n\n    - VoteWon\n    + VoteLost");
});

test("rewriting replaces the expected output and keeps everything else", () => {
  const trace = "# A comment.\nvote cfg=(1,2) votes=(y,n)\n----\nVoteWon\n\nvote cfg=(1) votes=(y)\n----\nok\n";
  const rewritten = rewriteTrace(trace);
  expect(rewritten).toBe(
    "# A comment.\nvote cfg=(1,2) votes=(y,n)\n----\nVoteLost\n\nvote cfg=(1) votes=(y)\n----\nVoteWon\n",
  );
  expect(problems(rewritten)).toBe("");
});

test("the parser accepts continued commands, nested values, and blank lines in input and output", () => {
  const [step, next] = parseScript(
    "# comment\nfirst a \\\n  b= c=(1, (2, 3), 4)\nin\n\nput\n----\n----\nout\n\nput\n----\n----\n\nnext\n----\nok",
  );
  expect(step).toEqual({
    line: 2,
    command: "first",
    args: [
      { key: "a", values: [] },
      { key: "b", values: [""] },
      { key: "c", values: ["1", "(2, 3)", "4"] },
    ],
    input: "in\n\nput",
    expected: "out\n\nput",
  });
  expect(next).toMatchObject({ command: "next", expected: "ok" });
});
