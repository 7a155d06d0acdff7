/** Runs the command from which each hosted workflow gets its matrix. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";

interface Workflow {
  readonly jobs: {
    readonly list: { readonly steps: readonly { readonly run?: string }[] };
    readonly test: { readonly "timeout-minutes": number; readonly strategy: { readonly matrix: unknown } };
  };
}

/** For the container, the checkout, the build and the upload of logs. */
const setupMinutes = 15;
/** The action names its cache after the parts, and GitHub limits a cache key to 512 characters. */
const namesLengthMax = 400;

function timeoutsOfParts(set: string): Map<string, number> {
  const rows = execFileSync("bash", [".ci/run", "--list"], { cwd: root, encoding: "utf8" }).trim().split("\n");
  const steps = rows.map((row) => row.split(/ +/)).filter((step) => step[1] === set);
  return new Map(
    steps.flatMap(([name, , timeout, parts]) =>
      Array.from({ length: Number(parts) }, (_, index): [string, number] => [
        parts === "1" ? name : `${name}.${index + 1}`,
        Number(/^(\d+)m$/.exec(timeout)?.[1]),
      ]),
    ),
  );
}

describe.runIf(process.platform === "linux")(".ci/jobs", () => {
  test.each([
    ["nightly.yml", "nightly"],
    ["pull-request.yml", "default"],
  ])("%s runs each part of the %s set once, in a job that outlasts its timeouts", (file, set) => {
    const { jobs } = parse(readFileSync(join(root, ".github/workflows", file), "utf8")) as Workflow;
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const env = { ...process.env, GITHUB_OUTPUT: join(folder, "output") };
    execFileSync("bash", ["-ec", jobs.list.steps.at(-1)?.run ?? "false"], { cwd: root, env });
    const matrix = JSON.parse(readFileSync(env.GITHUB_OUTPUT, "utf8").replace(/^parts=/, "")) as string[];
    expect(jobs.test.strategy.matrix).toEqual({ parts: "${{ fromJSON(needs.list.outputs.parts) }}" });

    const timeouts = timeoutsOfParts(set);
    expect(matrix.flatMap((job) => job.split(" "))).toEqual([...timeouts.keys()]);
    for (const job of matrix) {
      const minutes = job.split(" ").reduce((sum, part) => sum + timeouts.get(part)!, setupMinutes);
      expect(minutes, job).toBeLessThanOrEqual(jobs.test["timeout-minutes"]);
      expect(job.length).toBeLessThan(namesLengthMax);
    }
  });

  test("rejects a limit that one part exceeds", () => {
    const result = spawnSync("bash", [".ci/jobs", "nightly", "60"], { cwd: root, encoding: "utf8" });
    expect(result).toMatchObject({ status: 1, stdout: "", stderr: expect.stringContaining("at most 60m") as string });
  });
});
