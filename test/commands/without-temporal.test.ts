/** Some builds of Node.js lack Temporal. A restore to a point in time must not depend on it. */
import { expect, onTestFinished, test } from "vitest";
import { program, removeFolder, runSync, temporaryFolder } from "../support/process.ts";

const flag = "--no-harmony-temporal";

test("a local time that occurs twice is recognized without the built-in Temporal", () => {
  expect(runSync(process.execPath, [flag, "--print", "typeof Temporal"]).stdout).toBe("undefined\n");
  const cwd = temporaryFolder();
  onTestFinished(() => removeFolder(cwd));
  const args = [flag, program("quorate"), "restore", `--from=${cwd}`, "--data-dir=data", "--to-time=2026-10-25 02:30"];
  const { stderr } = runSync(process.execPath, args, { cwd, env: { TZ: "Europe/Berlin" } });
  expect(stderr).toContain("occurs twice in the local time zone, because the clocks change: add +02:00 or +01:00");
});
