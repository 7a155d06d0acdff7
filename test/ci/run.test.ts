/** Runs `.ci/run` with steps of the test's own. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";

const steps = `
prepare() { [ ! -e broken ]; }
passes_folder() { echo passes; }
# At idle priority, a step could starve beside the other tests.
chrt() { export PRIORITY=$1; }
step default always 1m 'until [ -e started ]; do sleep 0.01; done; echo output of always'
step default component 10m 'touch started; echo output of component; [ ! -e fault ] || source ./fault'
skippable component
lane one-core always component
step nightly split 1m 'echo $QUORATE_PART >>ran; [ $QUORATE_PART != 2/3 ] || cat fixed' 3
step other hangs 1s '(trap "" TERM; exec sleep 600) & wait'
step other waits 10m 'sleep 600 & touch started; wait'
`;

describe.runIf(process.platform === "linux" && spawnSync("git", ["--version"]).status === 0)(".ci/run", () => {
  let folder: string;
  const read = (name: string): string => readFileSync(join(folder, name), "utf8");
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
  const git = (...args: string[]): unknown =>
    execFileSync("git", args, { cwd: folder, env: { PATH: process.env["PATH"] }, stdio: "pipe" });

  beforeEach(() => {
    folder = temporaryFolder();
    mkdirSync(join(folder, ".ci"));
    copyFileSync(join(root, ".ci/run"), join(folder, ".ci/run"));
    write(".ci/commands", "");
    write(".ci/steps", steps);
    write(".gitignore", ["passes", "started", "fault", "fixed", "ran"].join("\n"));
    write("source", "one");
    git("init");
    git("add", ".");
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

  test("runs two one-core steps concurrently, and then skips only a skippable step", async () => {
    const first = await start().ended;
    expect(first).toMatchObject({ code: 0, last: "2 passed, 0 failed" });
    expect(first.output).toMatch(/^output of component/m);
    const second = await start().ended;
    expect(second).toMatchObject({ code: 0, last: "1 passed, 0 failed" });
    expect(second.output).toContain("== component: skipped");
    expect(second.output.match(/^output of .*/gm)).toEqual(["output of always"]);
    write("source", "two");
    expect((await start().ended).last).toBe("2 passed, 0 failed");
  });

  test("runs a named step although it has passed, and forgets the pass if it fails", async () => {
    await start().ended;
    write("fault", "false");
    expect((await start("component").ended).last).toBe("0 passed, 1 failed");
    expect(await start().ended).toMatchObject({ code: 1, last: "1 passed, 1 failed" });
  });

  test("skips a skippable step of a set when it resumes in another folder", async () => {
    await start("--resume", "passes/first", "default").ended;
    expect((await start("--resume", "passes/second", "default").ended).output).toContain("== component: skipped");
  });

  test("runs each part once, the idle lane beside the others, and an alone step after all of them", async () => {
    write(
      ".ci/steps",
      `${steps}
      step order timed 1m 'echo timed >>ran'
      step order wide 1m 'echo wide >>ran; touch started; until [ -e fixed ]; do sleep 0.01; done'
      step order narrow 1m 'echo narrow >>ran' 3
      step order seeds 1m 'until [ -e started ]; do sleep 0.01; done; touch fixed; sleep 0.7; echo $PRIORITY >>ran'
      lane one-core narrow
      lane idle seeds
      lane alone timed`,
    );
    expect((await start("order").ended).last).toBe("6 passed, 0 failed");
    expect(read("ran")).toBe("narrow\nnarrow\nnarrow\nwide\n--idle\ntimed\n");
  });

  test("begins the timeout of an idle part when the other parts have ended", async () => {
    write(
      ".ci/steps",
      `${steps}
      step starved wide 1m 'until [ -e started ]; do sleep 0.01; done'
      step starved seeds 0.3s 'sleep 0.6; touch started; sleep 600'
      lane idle seeds`,
    );
    expect(await start("starved").ended).toMatchObject({ code: 1, last: "1 passed, 1 failed" });
  });

  test("omits a sample only if it is not named and all parts of its full step run", async () => {
    write(".ci/steps", `${steps}step samples brief 1m 'echo brief >>ran'\nsample brief split\nlane one-core split`);
    for (const [names, runs] of [
      [["samples", "split"], false],
      [["samples", "split.1", "split.3"], true],
      [["brief", "split"], true],
    ] as const) {
      write("ran", "");
      await start(...names).ended;
      expect(read("ran").includes("brief")).toBe(runs);
    }
  });

  test("tabulates the results, and neither counts nor records a step that skips itself", async () => {
    write(".ci/steps", `${steps}step nightly offline 1m 'echo offline >>ran; skip "it is offline"'`);
    expect((await start("--resume", "results", "offline").ended).last).toBe("0 passed, 0 failed");
    await start("--resume", "results", "default", "nightly").ended;
    expect(read("ran").match(/offline/g)).toHaveLength(2);
    expect(
      read("results/results.md")
        .replaceAll(/\d\.\d/g, "N")
        .split("\n")
        .slice(3),
    ).toEqual([
      "| `component` | Passed | N |",
      "| `split` | 1 of 3 parts failed | N |",
      "| `offline` | Skipped, because it is offline | N |",
      "",
    ]);
  });

  test("does not record a pass whose inputs changed while it ran", async () => {
    write("fault", "echo two >source");
    expect((await start().ended).output).toMatch(/component: passed .*; not reusable/);
    write("source", "one");
    expect((await start().ended).last).toBe("2 passed, 0 failed");
  });

  test("does not resume after any change of the inputs, or if they are unknown", async () => {
    const changes = [
      () => undefined,
      () => write("source", "two"),
      () => chmodSync(join(folder, "source"), 0o755),
      () => rmSync(join(folder, "source")),
      () => write("neue Größe", ""),
      () => removeFolder(join(folder, ".git")),
      () => undefined,
    ];
    for (const [index, change] of changes.entries()) {
      change();
      await start("--resume", "results", "split.1").ended;
      expect(read("ran")).toBe("1/3\n".repeat(index + 1));
    }
  });

  test("ends a lane's step on a signal", async () => {
    // The inherited descriptor keeps the output open while the step runs.
    write(".ci/steps", `${steps}prepare() { exec 7>&1; }`);
    write("fault", "sleep 600");
    const { child, ended } = start();
    await eventually("the step has started", () => existsSync(join(folder, "started")));
    child.kill("SIGTERM");
    expect((await ended).code).not.toBe(0);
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

  test("signals no process of a finished step, because its ID may have been reused", async () => {
    write(".ci/steps", `${steps}xargs() { cat >>signaled; }\nstep other runs 1m '/bin/true' 3`);
    expect((await start("runs").ended).last).toBe("3 passed, 0 failed");
    expect(read("signaled")).toBe("");
  });

  test("runs nothing after an unknown name or a failed build", async () => {
    for (const name of ["split.4", "", "*"]) expect((await start("split", name).ended).code).toBe(2);
    writeFileSync(join(folder, "broken"), "");
    expect(await start("split").ended).toMatchObject({ code: 1, last: "0 passed, 1 failed" });
    expect(existsSync(join(folder, "ran"))).toBe(false);
  });
});
