/** Passwords are read from a terminal (provided by util-linux's `script`) and from pipes as upstream etcdctl reads them. */
import { spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  type RunResult,
  defaultTimeoutMs,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const hasScript = spawnSync("script", ["--version"]).error === undefined;

describe.skipIf(!hasScript)("passwords on a terminal (skipped without util-linux' script)", () => {
  let folder: string;
  let server: ServerProcess;

  beforeAll(async () => {
    folder = temporaryFolder();
    server = await ServerProcess.start({ dataDir: join(folder, "data"), args: ["--bcrypt-cost=4"] });
  }, defaultTimeoutMs);

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  const etcdctl = (args: string): string => `'${program("etcdctl")}' --endpoints=${server.endpoint} ${args}`;

  /**
   * Runs a shell command on a new terminal, and types each input when its prompt appears.
   *
   * @returns the terminal's output.
   */
  function runOnTerminal(line: string, inputs: readonly (readonly [prompt: string, input: string])[]): Promise<string> {
    const child = spawn("script", ["-qec", line, "/dev/null"], { stdio: ["pipe", "pipe", "inherit"] });
    let output = "";
    let from = 0;
    let next = 0;
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output += text;
      const input = inputs[next];
      if (input === undefined || !output.includes(input[0], from)) return;
      from = output.length;
      next++;
      child.stdin.write(input[1]);
    });
    return new Promise((resolve) => {
      child.on("close", () => resolve(output.replaceAll("\r", "")));
    });
  }

  test("are prompted for twice and not echoed", { timeout: defaultTimeoutMs }, async () => {
    const output = await runOnTerminal(etcdctl("user add ann"), [
      ["Password of ann: ", "secret\n"],
      ["again for confirmation: ", "secret\n"],
    ]);
    expect(output).toContain("User ann created");
    expect(output).not.toContain("secret");
  });

  test("are hidden without a shell, as on Windows", { timeout: defaultTimeoutMs }, async () => {
    const output = await runOnTerminal(`PATH=${folder} '${process.execPath}' ${etcdctl("user add dan")}`, [
      ["Password of dan: ", "secrex\u007ft\r"],
      ["again for confirmation: ", "secret\r"],
    ]);
    expect(output).toContain("User dan created");
    expect(output).not.toContain("secre");
  });

  test("are read up to the newline with --interactive=false", { timeout: defaultTimeoutMs }, async () => {
    const output = await runOnTerminal(`echo go; ${etcdctl("user add ben --interactive=false")}`, [["go", "secret\n"]]);
    expect(output).toContain("User ben created");
  });

  test("restore the terminal's echo when Ctrl-C interrupts the prompt", { timeout: defaultTimeoutMs }, async () => {
    const line = `trap : INT; ${etcdctl("user add cat")}; until stty -a | grep -q ' echo '; do sleep 0.1; done; echo echoes`;
    const output = await runOnTerminal(line, [["Password of cat: ", "\u0003"]]);
    expect(output).toContain("echoes");
    expect(output).not.toContain("created");
  });

  test(
    "snapshot save without valid credentials fails with upstream's exit code and message",
    { timeout: defaultTimeoutMs },
    () => {
      const run = (...args: string[]): RunResult =>
        runSync(program("etcdctl"), [`--endpoints=${server.endpoint}`, ...args], { cwd: folder });
      for (const line of ["user add root:pw", "user grant-role root root", "auth enable"]) {
        expect(run(...line.split(" ")).code).toBe(0);
      }
      const noUser = "Error: rpc error: code = InvalidArgument desc = etcdserver: user name is empty\n";
      const wrongPassword = "Error: etcdserver: authentication failed, invalid user ID or password\n";
      const save = ["snapshot", "save", "refused.db"];
      expect(run(...save)).toMatchObject({ code: 5, stderr: expect.stringContaining(`\n${noUser}`) as string });
      expect(run("--user=root:bad", ...save)).toMatchObject({
        code: 5,
        stderr: expect.stringContaining(wrongPassword) as string,
      });
      expect(existsSync(join(folder, "refused.db.part"))).toBe(false);
    },
  );
});
