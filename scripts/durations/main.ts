/** `npm run durations -- SET LOG MACHINE` copies the durations of a set's steps from the output of `.ci/run` to test/README.md. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { withDurations } from "./table.ts";

const page = "test/README.md";
const args = process.argv.slice(2);
const [set, log, machine] = args;

try {
  if (args.length !== 3) throw new Error('usage: npm run durations -- default|nightly LOG "two idle cores"');
  const rows = execFileSync("bash", [".ci/run", "--list"], { encoding: "utf8" }).trim().split("\n");
  const steps = rows
    .map((row) => row.split(/ +/))
    .filter((row) => row[1] === set)
    .map(([name, , , parts]) => ({ name, parts: Number(parts) }));
  writeFileSync(
    page,
    withDurations(readFileSync(page, "utf8"), { set, steps, output: readFileSync(log, "utf8"), machine }),
  );
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 1;
}
