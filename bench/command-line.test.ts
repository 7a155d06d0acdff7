import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parseCommandLine } from "./command-line.ts";
import { scenarios } from "./scenarios.ts";

const parse = (line: string) => parseCommandLine(line.split(" ").filter(Boolean));

test.each([
  ["", "kubernetes", { megabytes: 350, rounds: 3 }],
  ["--quick --rounds 2", "kubernetes", { megabytes: 35, rounds: 2 }],
  ["--megabytes=3500 --json out", "kubernetes", { megabytes: 3500, json: "out" }],
  ["--json out", "production", { generator: "quorate", json: "out" }],
  ["--generator etcd --contender go", "production", { generator: "etcd", contender: "etcd" }],
  ["--only put-1,watch --quick", "production", { only: ["put-1", "watch"], rounds: 1 }],
  [
    "--tls --only put --connections each --warm-up 0",
    "matrix",
    { tls: true, split: false, connections: Infinity, "warm-up": 0 },
  ],
  ["--stalls --sizes 1e6 --only= --tls", "stalls", { sizes: [1_000_000], only: [] }],
  ["bursts --seeds 7,2-4", "bursts", { seeds: [[7], [2, 3, 4]] }],
  ["start --bin a --bin b", "start", { bin: ["a", "b"], rounds: 20 }],
  ["tenants a --members 5 b", "tenants", { etcd: ["a", "b"], members: 5 }],
])("%j selects %s", (line, name, options) => {
  expect(parse(line)).toMatchObject({ name, options });
});

test.each([
  ["--rounds 1.5", '--rounds must be a positive integer, not "1.5"'],
  ["--megabytes 3.5GB", "--megabytes must be a positive number"],
  ["--matrix --streams 1,x", "--streams must be a comma-separated list"],
  ["--contender both", "--contender must be quorate or etcd"],
  ["soak --heap-limit=", "--heap-limit must be a number"],
  ["limits --rounds 1", "Unknown option '--rounds'"],
  ["bursts --seeds 4-2", "--seeds must be"],
  ["limits 3", "Unexpected argument '3'"],
  ["lease", 'unknown scenario "lease"'],
])("%j is rejected", (line, message) => {
  expect(() => parse(line)).toThrow(message);
});

test("each npm script runs the scenario of its name", () => {
  const manifest = readFileSync(new URL("../package.json", import.meta.url), "utf8");
  const { scripts } = JSON.parse(manifest) as { scripts: Record<string, string> };
  for (const name of ["soak", ...Object.keys(scripts).filter((each) => each.startsWith("bench:"))]) {
    expect(parse(scripts[name].replace("node scripts/bench.ts", "")).name).toBe(name.replace("bench:", ""));
  }
});

test("CI runs every scenario, with valid options", () => {
  const steps = readFileSync(new URL("../.ci/steps", import.meta.url), "utf8").replaceAll(/^\s*#.*/gm, "");
  const lines = steps.match(/(?<=(?:script |")bench |script (?=soak ))[^"'&]+/g) ?? [];
  expect(new Set(lines.map((line) => parse(line).name))).toEqual(new Set(Object.keys(scenarios)));
});
