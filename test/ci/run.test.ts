/** Runs `.ci/run` with steps of the test's own. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";

const steps = `
prepare() { [ ! -e broken ]; }
before() { start_early early; }
step default early 1m 'echo output of early'
step nightly split 1m 'echo $QUORATE_PART >>ran; [ $QUORATE_PART != 2/3 ] || cat fixed' 3
step other hangs 1s '(trap "" TERM; exec sleep 600) & wait'
step other waits 10m 'sleep 600 & touch started; wait'
`;

describe.runIf(process.platform === "linux")(".ci/run", () => {
  let folder: string;
  const read = (name: string): string => readFileSync(join(folder, name), "utf8");

  beforeEach(() => {
    folder = temporaryFolder();
    mkdirSync(join(folder, ".ci"));
    copyFileSync(join(root, ".ci/run"), join(folder, ".ci/run"));
    writeFileSync(join(folder, ".ci/steps"), steps);
  });
  afterEach(() => removeFolder(folder));

  /** `ended` waits for the output to close, and so for every process of the steps. */
  function start(...args: string[]) {
    const child = spawn("bash", [".ci/run", ...args], { cwd: folder });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (output += String(chunk)));
    const ended = once(child, "close").then(() => ({
      code: child.exitCode,
      output,
      last: output.trim().split("\n").at(-1),
    }));
    return { child, ended };
  }

  test("runs only the default steps unless others are named", async () => {
    const result = await start().ended;
    expect(result).toMatchObject({ code: 0, last: "1 passed, 0 failed" });
    expect(result.output).toContain("output of early");
  });

  test("resumes with the parts that have not passed, and keeps the output of a failure", async () => {
    expect(await start("--resume", "my results", "nightly").ended).toMatchObject({
      code: 1,
      last: "2 passed, 1 failed",
    });
    writeFileSync(join(folder, "fixed"), "");
    expect(await start("--resume", "my results", "split", "split.2").ended).toMatchObject({
      code: 0,
      last: "3 passed, 0 failed",
    });
    expect(read("ran")).toBe("1/3\n2/3\n3/3\n2/3\n");
    expect(read("my results/split.2.earlier.log")).toContain("fixed");
  });

  test("ends the processes of a step at its timeout, and continues", async () => {
    expect(await start("hangs", "split.3").ended).toMatchObject({ code: 1, last: "1 passed, 1 failed" });
  });

  test.each(["SIGINT", "SIGTERM"] as const)("ends the running step on %s, without a result", async (signal) => {
    const { child, ended } = start("--resume", "results", "waits", "split");
    await eventually("the step has started", () => existsSync(join(folder, "started")));
    child.kill(signal);
    expect((await ended).code).not.toBe(0);
    expect(["results/waits.result", "ran"].filter((name) => existsSync(join(folder, name)))).toEqual([]);
  });

  test("runs nothing after an unknown name or a failed build", async () => {
    for (const name of ["split.4", "", "*"]) expect((await start("split", name).ended).code).toBe(2);
    writeFileSync(join(folder, "broken"), "");
    expect(await start("split").ended).toMatchObject({ code: 1, last: "0 passed, 1 failed" });
    expect(existsSync(join(folder, "ran"))).toBe(false);
  });
});
