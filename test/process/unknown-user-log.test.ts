import { expect, onTestFinished, test } from "vitest";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";

test("the server log never has the name of an unknown user, even if every request is logged as slow", async () => {
  const dataDir = temporaryFolder();
  const args = [
    "--log-level=debug",
    "--bcrypt-cost=4",
    "--warning-apply-duration=1ns",
    "--warning-unary-request-duration=1ns",
  ];
  const server = await ServerProcess.start({ dataDir, args });
  onTestFinished(() => server.kill().then(() => removeFolder(dataDir)));
  const etcdctl = async (line: string): Promise<string> =>
    (await runAsync(program("etcdctl"), [`--endpoints=${server.endpoint}`, "--dial-timeout=30s", ...line.split(" ")]))
      .stderr;
  await etcdctl("--user=hunter2:root user add root:pw");
  await etcdctl("auth enable");
  expect(await etcdctl("--user=hunter2:root get k")).toContain("authentication failed");
  expect(await etcdctl("--user=root:pw user grant-role hunter2 root")).toContain("user name not found");
  const body = JSON.stringify({ name: "hunter2", password: "root" });
  expect(await (await fetch(`${server.endpoint}/v3/auth/authenticate`, { method: "POST", body })).text()).toContain(
    "authentication failed",
  );
  await etcdctl("--user=root:wrong get k");
  expect(await server.waitForLine('"user":"root"')).toBe(true);
  expect(server.lines.join("\n")).toContain("unknown user");
  expect(server.lines.filter((line) => line.includes("hunter2"))).toEqual([]);
});
