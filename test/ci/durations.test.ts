/** `npm run durations`. */
import { expect, test } from "vitest";
import { withDurations } from "../../scripts/durations/table.ts";

const page = (source: string, steps: string): string =>
  `- Durations of the default steps: ${source}.\n| a | b | c | \`s3\` | ${steps} | |\n| a | b | c | d | \`s3\` | |\n`;
const old = page("not measured", "`s3-full` (9.0), `s3` (1.0), `split`, `partial` (2.0)");
const run = {
  set: "default",
  machine: "two cores",
  steps: [
    { name: "s3", parts: 1 },
    { name: "split", parts: 2 },
    { name: "partial", parts: 2 },
  ],
};

test("sums the parts of a step once, and drops the duration of an incomplete step", () => {
  const output = [
    "== split.1: passed in 60 s at abc",
    "== s3: skipped, because the same inputs passed in 30 s at def",
    "== s3-full: passed in 600 s at abc",
    "== split.1: passed in 60 s at abc",
    "== split.2: FAILED in 90 s at abc",
    "== partial.1: passed in 5 s at abc",
  ].join("\n");
  expect(withDurations(old, { ...run, output })).toBe(
    page("measured at def, abc on two cores", "`s3-full` (9.0), `s3` (0.5), `split` (2.5), `partial`"),
  );
});

test("rejects an output without results", () => {
  expect(() => withDurations(old, { ...run, output: "== the build FAILED" })).toThrow("no complete step");
});
